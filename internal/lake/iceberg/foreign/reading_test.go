package foreign

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheNameMappingCountsBeforeThePresentNames(t *testing.T) {
	t.Parallel()
	long := schema.Of(schema.Long)
	inFile := []schema.Field{{Name: "a", Type: long}, {Name: "b_x2Dc", Type: long}}
	for mapping, want := range map[string]fileNames{
		"":                                     {1: "a", 2: "b_x2Dc"},
		`[{"field-id":2,"names":["b-c","a"]}]`: {2: "a", unknownID: "b_x2Dc"},
	} {
		table := &Table{parts: []part{{id: 1}, {id: 2}}}
		table.Properties = map[string]string{mappingProperty: mapping}
		table.Stored.Fields = []schema.Field{{Name: "a", Type: long}, {Name: "b-c", Type: long}}
		if err := table.readMapping(); err != nil {
			t.Fatal(err)
		}

		got := fileNames{}
		got.addByMapping(inFile, table.mapping)
		if !maps.Equal(got, want) {
			t.Errorf("with the mapping %q, the file has %v, want %v", mapping, got, want)
		}

		read := got.typeOf(part{parts: table.parts}, schema.StructOf(table.Stored.Fields...))
		if read.Fields[0].Name == read.Fields[1].Name {
			t.Errorf("with the mapping %q, both columns are read from %s", mapping, read.Fields[0].Name)
		}
	}
}

func emptyFile(t *testing.T, columns schema.Schema, o columnar.WriterOptions) *columnar.File {
	var out bytes.Buffer
	expect.Must(expect.Must(columnar.NewWriter(&out, columns, o)).Close())
	return expect.Must(columnar.OpenFile(t.Context(), bytes.NewReader(out.Bytes()), int64(out.Len())))
}

func TestAFileIsRewrittenUnlessDeltaWouldReadItLikeIceberg(t *testing.T) {
	t.Parallel()

	const users = `{"type":"list","element-id":3,"element":{"type":"struct","fields":[{"id":4,"name":"n","type":"long"}]}}`
	text := string(metadata("users", users, "day"))
	written := expect.Must(Parse([]byte(text), false)).Stored
	withIDs := emptyFile(t, written, columnar.WriterOptions{Mapping: columnar.MapName})
	withoutIDs := emptyFile(t, written, columnar.WriterOptions{})

	for name, c := range map[string]struct {
		from, to      string
		content       *columnar.File
		needsRewrite  bool
		first, member string
	}{
		"no change":               {"", "", withIDs, false, "at", "n"},
		"no change and no IDs":    {"", "", withoutIDs, false, "at", "n"},
		"a renamed member":        {`"n"`, `"m"`, withIDs, true, "at", "n"},
		"a replaced member":       {`"id":4`, `"id":5`, withIDs, true, "at", "missing field 5"},
		"a type that Delta lacks": {`"long"`, `"time"`, withIDs, true, "at", "n"},
		"an unknown name":         {`"at"`, `"when"`, withoutIDs, true, "missing field 1", "n"},
	} {
		table := expect.Must(Parse([]byte(strings.Replace(text, c.from, c.to, 1)), false))
		r := expect.Must(table.Read(&File{}, c.content))
		expect.Equal(t, r.NeedsRewrite, c.needsRewrite, name)
		expect.Equal(t, r.Target.Fields[0], schema.Field{Name: c.first, Type: schema.Of(schema.Timestamp), Nullable: true}, name)
		expect.Prints(t, r.Target.Fields[1].Type, "array<struct<"+c.member+": long>>", name)
	}

	last := withIDs.Meta().Leaves[1]
	table := expect.Must(Parse([]byte(text), false))
	last.Logical, last.Unit, last.HasFieldID = parquet.LogicalTime, parquet.Micros, false
	expect.Equal(t, expect.Must(table.Read(&File{}, withIDs)).NeedsRewrite, true, "a member without an ID")

	last.Unit = parquet.Millis
	_, err := table.Read(&File{}, withIDs)
	expect.Error(t, err, "are not microseconds")
}

func TestRowsFindTheirPartitionsOnlyIfTheirFileSpansSeveral(t *testing.T) {
	t.Parallel()

	table := wideTable(byKindAndYear)
	stored := schema.Schema{Fields: table.Stored.Fields[:1]}
	b := columnar.NewBuilder(stored)
	b.AppendInt(0, 0)
	b.AppendNull(0)
	batch := columnar.Batch{Record: b.NewRecord()}

	for _, c := range []struct {
		transform string
		row       int
		year      string
	}{{"year", 0, "2024"}, {"bucket[99]", 0, "1970"}, {"bucket[99]", 1, ""}} {
		f := expect.Must(table.fileOf(entryWith("a", int64(54)), []specField{{"", 2, identity}, {"", 1, c.transform}}))
		r := expect.Must(table.Read(&f, emptyFile(t, stored, columnar.WriterOptions{Mapping: columnar.MapName})))
		expect.Equal(t, r.NeedsRewrite, c.transform != "year", c)

		year := delta.PartitionValue{Name: "at_year", Value: c.year, Null: c.year == ""}
		expect.Equal(t, expect.Must(r.Partition(batch, c.row)), delta.NewPartition(delta.PartitionValue{Name: "kind", Value: "a"}, year), c)
	}
}
