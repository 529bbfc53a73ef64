package columnar_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// TestWriteWithEqualsRepeating: texts that are given once result in the file that arrays of them result in.
func TestWriteWithEqualsRepeating(t *testing.T) {
	t.Parallel()
	s := schema.Schema{Fields: []schema.Field{
		{Name: "id", Type: schema.Of(schema.Long), Nullable: true}, {Name: "text", Type: schema.Of(schema.String), Nullable: true},
	}}
	write := func(o columnar.WriterOptions, once bool) []byte {
		var file bytes.Buffer
		w, err := columnar.NewWriter(&file, s, o)
		if err != nil {
			t.Fatal(err)
		}

		for _, text := range []string{"b", "", "a", strings.Repeat("c", 20), "b"} {
			b, same := columnar.NewBuilder(s), map[int]string{}
			for i := range 250 {
				b.AppendInt(0, int64(i))
				if once || text == "" {
					b.AppendNull(1)
				} else {
					b.AppendString(1, text)
				}
			}

			if once && text != "" {
				same[1] = text
			}
			if err := w.WriteWith(b.NewRecord(), same); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return file.Bytes()
	}

	for _, o := range []columnar.WriterOptions{{}, {PageRows: 1}, {PageRows: 100}, {PageRows: 250, RowGroupRows: 333}, {NoDictionary: true}} {
		if !bytes.Equal(write(o, true), write(o, false)) {
			t.Errorf("the files differ with %+v", o)
		}
	}

	w, err := columnar.NewWriter(&bytes.Buffer{}, s, columnar.WriterOptions{})
	if err != nil {
		t.Fatal(err)
	}

	b := columnar.NewBuilder(s)
	b.AppendNull(0)
	b.AppendNull(1)
	if err := w.WriteWith(b.NewRecord(), map[int]string{0: "x"}); !errors.Is(err, columnar.ErrType) {
		t.Errorf("a text for a column of numbers: %v", err)
	}
}
