package columnar

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/columnar/parquet"
	"sluice.io/sluice/connectors/schema"
)

// recompressed returns the file that Recompress makes of some files, or nil if it declines.
func recompressed(s schema.Schema, o WriterOptions, inputs ...[]byte) ([]byte, FileStats, error) {
	var files []*File
	for _, data := range inputs {
		f, err := OpenFile(context.Background(), bytes.NewReader(data), int64(len(data)))
		if err != nil {
			return nil, FileStats{}, err
		}
		files = append(files, f)
	}

	var out bytes.Buffer
	w, err := NewWriter(&out, s, o)
	if err != nil {
		return nil, FileStats{}, err
	}
	if done, err := w.Recompress(files); done < len(files) {
		return nil, FileStats{}, err
	}

	stats, err := w.Close()
	return out.Bytes(), stats, err
}

func TestRecompressionEqualsWritingTheRows(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := schema.Schema{Fields: append(genFields(t, 2, 3),
			schema.Field{Name: "the_number", Type: schema.Of(schema.Integer), Nullable: true},
			schema.Field{Name: "the_text", Type: schema.Of(schema.String), Nullable: true})}

		var all [][]connectors.Value
		var inputs [][]byte
		for range rapid.IntRange(1, 3).Draw(t, "files") {
			missing := rapid.IntRange(0, 2).Draw(t, "missing columns")
			older := schema.Schema{Fields: s.Fields[:len(s.Fields)-missing]}
			var rows [][]connectors.Value
			for range rapid.IntRange(1, 8).Draw(t, "distinct") {
				var row []connectors.Value
				for _, f := range older.Fields {
					row = append(row, genValue(t, f.Type, f.Nullable))
				}

				for range rapid.SampledFrom([]int{1, 2, 60}).Draw(t, "repeats") {
					rows = append(rows, row)
					all = append(all, slices.Concat(row, slices.Repeat([]connectors.Value{connectors.NullValue()}, missing)))
				}
			}

			data, _ := writeAll(t, older, fill(t, older, rows, 1000), WriterOptions{
				Compression:  rapid.SampledFrom([]string{"snappy", "zstd", "none"}).Draw(t, "codec"),
				PageRows:     rapid.SampledFrom([]int{3, 50, 0}).Draw(t, "page"),
				RowGroupRows: rapid.SampledFrom([]int64{70, 0}).Draw(t, "group"),
				NoDictionary: rapid.Bool().Draw(t, "no dictionary"),
			})
			inputs = append(inputs, data)
		}

		o := WriterOptions{Compression: "zstd", PageRows: 20, StatsNames: []string{"the_number", "the_text"}}
		data, stats, err := recompressed(s, o, inputs...)
		if err != nil {
			t.Fatal(err)
		}
		mustEqual(t, all, readRows(t, data, s, ReadOptions{Target: &s}))
		compareWithArrow(t, data, s, all)

		_, want := writeAll(t, s, fill(t, s, all, 1000), o)
		if text := stats.Columns[1]; text.Min.State != connectors.Present { // A footer has no bounds for empty or long texts.
			want.Columns[1].Min, want.Columns[1].Max = text.Min, text.Max
		}
		if stats.JSON(false) != want.JSON(false) {
			t.Fatalf("the statistics are %s, want %s", stats.JSON(false), want.JSON(false))
		}
	})
}

var oneText = schema.Schema{Fields: []schema.Field{{Name: "a", Type: schema.Of(schema.String), Nullable: true}}}

func fileOfTexts(t *testing.T, texts ...string) []byte {
	var rows [][]connectors.Value
	for _, text := range texts {
		rows = append(rows, []connectors.Value{connectors.Text(text)})
	}
	data, _ := writeAll(t, oneText, fill(t, oneText, rows, 1000), WriterOptions{})
	return data
}

func TestRecompressionClaimsNoBoundsThatAFooterLacks(t *testing.T) {
	t.Parallel()
	_, stats, err := recompressed(oneText, WriterOptions{Compression: "zstd"}, fileOfTexts(t, "m"), fileOfTexts(t, strings.Repeat("z", 300)))
	if want := `{"numRecords":2,"minValues":{},"maxValues":{},"nullCount":{"a":0}}`; stats.JSON(false) != want {
		t.Errorf("the statistics are %s (%v), want %s", stats.JSON(false), err, want)
	}
}

func TestRecompressionDeclines(t *testing.T) {
	t.Parallel()
	ours := fileOfTexts(t, "one", "two")
	zstd := WriterOptions{Compression: "zstd"}
	text, long := oneText.Fields[0], schema.Field{Name: "b", Type: schema.Of(schema.Long), Nullable: true}
	list := schema.Field{Name: "c", Type: schema.ArrayOf(long.Type), Nullable: true}
	fileWith := func(fields ...schema.Field) []byte {
		data, _ := writeAll(t, schema.Schema{Fields: fields}, nil, WriterOptions{})
		return data
	}

	for name, c := range map[string]struct {
		fields  []schema.Field
		options WriterOptions
		file    []byte
	}{
		"another codec":        {oneText.Fields, WriterOptions{Compression: "none"}, ours},
		"plain encodings":      {oneText.Fields, WriterOptions{Compression: "zstd", NoPacking: true}, ours},
		"another writer":       {oneText.Fields, zstd, bytes.Replace(ours, []byte("sluice"), []byte("others"), 1)},
		"a dropped column":     {oneText.Fields, zstd, fileWith(text, long)},
		"another order":        {[]schema.Field{long, text}, zstd, fileWith(text, long)},
		"another type":         {[]schema.Field{{Name: "a", Type: long.Type, Nullable: true}}, zstd, ours},
		"a new list":           {[]schema.Field{text, list}, WriterOptions{Compression: "zstd", StatsColumns: 1}, ours},
		"statistics of a list": {[]schema.Field{list}, zstd, fileWith(list)},
	} {
		data, _, err := recompressed(schema.Schema{Fields: c.fields}, c.options, c.file)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if data != nil {
			t.Errorf("%s: the file was recompressed", name)
		}
	}
}

// Damage must not get a valid checksum.
func TestRecompressionNoticesDamage(t *testing.T) {
	t.Parallel()
	for _, texts := range [][]string{{"first", "second"}, slices.Repeat([]string{"first"}, 500)} {
		damaged := bytes.Replace(fileOfTexts(t, texts...), []byte("first"), []byte("frost"), 1)
		if _, _, err := recompressed(oneText, WriterOptions{Compression: "zstd"}, damaged); !errors.Is(err, parquet.ErrCorrupt) {
			t.Errorf("%d rows: the error is %v", len(texts), err)
		}
	}
}
