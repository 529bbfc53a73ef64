package node

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/schematest"
	"sluice.io/sluice/internal/testkit/parquetpages"
)

// filesWith returns the files of the lake that have a text: in their paths, their bytes, or the pages or values of Parquet.
func (n *testNode) filesWith(text string) (found []string) {
	n.tb.Helper()
	err := filepath.WalkDir(n.lake, func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(path)
		}
		if os.IsNotExist(err) {
			return nil
		}
		if err == nil && strings.HasSuffix(path, ".parquet") && !strings.HasPrefix(d.Name(), ".") {
			data, err = n.unpacked(data)
		}

		path = strings.TrimPrefix(path, n.lake+"/")
		if bytes.Contains(data, []byte(text)) || strings.Contains(path, text) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		n.tb.Fatal(err)
	}
	return found
}

// unpacked returns a Parquet file followed by its pages and its values.
func (n *testNode) unpacked(data []byte) ([]byte, error) {
	out, err := parquetpages.Unpack(data)
	if err != nil {
		return nil, err
	}

	f, err := columnar.OpenFile(n.tb.Context(), bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}

	var add func(v connectors.Value)
	add = func(v connectors.Value) {
		out = append(out, v.Str...)
		for _, kid := range v.Kids() {
			add(kid)
		}
	}

	for b, err := range f.Read(n.tb.Context(), columnar.ReadOptions{}) {
		if err != nil {
			return nil, err
		}
		var fields schema.Schema
		fields, err = schematest.FromArrowSchema(b.Record.Schema())
		if err != nil {
			return nil, err
		}

		for col, field := range fields.Fields {
			for row := range int(b.Record.NumRows()) {
				add(columnar.ValueAt(b.Record.Column(col), field.Type, row))
			}
		}
	}

	return out, nil
}
