package expr

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// decoding returns decode_record or decode_row, which turn a column of bronze and its schema into JSON. The schema may be NULL.
func (b *Binder) decoding(name string, decode func(v connectors.RecordViewer, data, schema string) string) function {
	return function{2, 2, func(args []*Expr) (*Expr, error) {
		if b.NewViewer == nil {
			return nil, fmt.Errorf("%s is for looking at records, so no table can be computed with it: select from the silver table", name)
		}
		for _, a := range args {
			if kind := a.Type.Kind; kind != schema.String && kind != schema.Binary && kind != schema.Void {
				return nil, fmt.Errorf("%s needs text or bytes, not %s", name, a.Type)
			}
		}

		viewer := b.NewViewer()
		return growing(name, text, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
			out := vec.New(text, n)
			for i := range n {
				if !v[0].IsNull(i) {
					out.Strs[i] = strings.ToValidUTF8(decode(viewer, v[0].Strs[i], textAt(v[1], i)), "\uFFFD")
				}
				if out.Strs[i] == "" {
					out.SetNull(i)
				}
				if err := m.take(0, int64(len(out.Strs[i]))); err != nil {
					return nil, err
				}
			}

			return out, nil
		})
	}}
}

// textAt returns "" for NULL.
func textAt(v *vec.Vec, i int) string {
	if v.IsNull(i) {
		return ""
	}
	return v.Strs[i]
}
