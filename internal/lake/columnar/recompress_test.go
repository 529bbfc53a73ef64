package columnar

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/expect"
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
		"no dictionaries":      {oneText.Fields, WriterOptions{Compression: "zstd", NoDictionary: true}, ours},
		"a required column":    {[]schema.Field{text, {Name: "b", Type: long.Type}}, zstd, ours},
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

func TestOnlyThePagesOfTheSameColumnAreRecompressed(t *testing.T) {
	t.Parallel()

	text := oneText.Fields[0]
	columns := []schema.Field{optionalColumn("b", text.Type), {Name: "a", Type: text.Type}}
	const types = "string binary byte short float double timestamp timestamp_ntz decimal(5,2) decimal(6,2) decimal(5,1)"
	for name := range strings.FieldsSeq(types) {
		columns = append(columns, optionalColumn("a", expect.Must(schema.ParsePrimitive(name))))
	}
	columns = append(columns, optionalColumn("a", schema.StructOf(columns[0])), optionalColumn("a", schema.StructOf(text)))

	zstd := WriterOptions{Compression: "zstd", StatsNames: []string{}}
	suits := func(old, now schema.Field) bool {
		options := func(f schema.Field) WriterOptions {
			o := zstd
			if f.Metadata != nil {
				o.Mapping = MapName
			}
			return o
		}

		file, _ := writeAll(t, schema.Schema{Fields: []schema.Field{old}}, nil, options(old))
		data, _, err := recompressed(schema.Schema{Fields: []schema.Field{now}}, options(now), file)
		expect.NoError(t, err)
		return data != nil
	}

	for i, old := range columns {
		for k, now := range columns {
			expect.Equal(t, suits(old, now), i == k, old, now)
		}
	}

	first, second := text, text
	first.Metadata = map[string]json.RawMessage{KeyColumnID: []byte("1")}
	second.Metadata = map[string]json.RawMessage{KeyColumnID: []byte("2")}
	expect.Equal(t, []bool{suits(first, first), suits(first, text), suits(text, first), suits(first, second)}, []bool{true, true, true, false})
}

func TestARecompressedFooterDescribesTheSameValues(t *testing.T) {
	t.Parallel()

	sparse := generated{Field: optionalColumn("sparse", schema.Of(schema.String))}
	sparse.value = func(row int64) connectors.Value {
		if row%5 == 0 {
			return connectors.NullValue()
		}
		return connectors.Text(fmt.Sprintf("%x", uint32(scrambled(row))))
	}

	// The first four columns keep their pages.
	original, s := generatedFile(t, 5000, WriterOptions{PageRows: 2000, RowGroupRows: 4000},
		numberColumn("packed", "integer", func(row int64) int64 { return row - 5 }),
		numberColumn("plain", "long", func(row int64) int64 { return int64(rand.NewPCG(uint64(row), 2).Uint64()) }),
		numberColumn("listed", "string", func(row int64) int64 { return row % 3 }),
		numberColumn("prefixed", "string", func(row int64) int64 { return row }),
		sparse)

	data, _, err := recompressed(s, WriterOptions{Compression: "zstd"}, original)
	expect.NoError(t, err)
	mustEqual(t, readRows(t, original, s, ReadOptions{}), readRows(t, data, s, ReadOptions{}))

	facts := func(file []byte) (all []string) {
		footer := footerOf(file)
		for i, c := range footer.RowGroups[0].Columns {
			all = append(all, fmt.Sprint(c.Min, c.Max, c.NullCount))
			if i < 4 {
				all[i] += fmt.Sprint(c.Uses(parquet.Plain), c.Uses(parquet.PlainDictionary),
					c.Uses(parquet.DeltaBinaryPacked), c.Uses(parquet.DeltaBytes))
			}
			if i == 2 || i == 3 {
				all[i] += fmt.Sprint(" ", c.DecodedSize(footer.Leaves[i])/1000)
			}
		}

		return all
	}

	expect.Equal(t, facts(data), facts(original))
	expect.Equal(t, footerOf(data).RowGroups[0].Columns[4].NullCount, 800)
}

func TestRecompressionClaimsNoBoundsOfFloats(t *testing.T) {
	t.Parallel()

	for _, kind := range []schema.Kind{schema.Float, schema.Double} {
		value := func(row int64) connectors.Value { return connectors.Int(kind, connectors.Float(float64(row)-2).Int) }
		original, s := generatedFile(t, 2, WriterOptions{}, generated{optionalColumn("a", schema.Of(kind)), value})

		_, stats, err := recompressed(s, WriterOptions{Compression: "zstd"}, original)
		expect.NoError(t, err)
		expect.Equal(t, stats.JSON(false), `{"numRecords":2,"minValues":{},"maxValues":{},"nullCount":{"a":0}}`)
	}
}

func TestRecompressionJoinsPlainPagesUpToTheLimitsOfAPage(t *testing.T) {
	t.Parallel()

	original, s := generatedFile(t, 40, WriterOptions{PageRows: 10, NoDictionary: true}, noiseColumn(100))
	size := func(o WriterOptions) int64 {
		o.Compression = "zstd"
		data, _, err := recompressed(s, o, original)
		expect.NoError(t, err)
		return footerOf(data).RowGroups[0].Columns[0].Uncompressed
	}

	// Each page has a header.
	one, two, four := size(WriterOptions{}), size(WriterOptions{PageRows: 20}), size(WriterOptions{PageRows: 10})
	expect.Equal(t, one < two && two < four, true, one, two, four)
	expect.Equal(t, size(WriterOptions{PageBytes: 1500}), two)
}
