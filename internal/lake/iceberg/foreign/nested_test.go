package foreign

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/testkit/expect"
)

// wideTable has an earlier and a later schema beside its own, nested columns, and the partition fields of a spec.
func wideTable(spec string) *Table {
	return expect.Must(Parse([]byte(`{"format-version":2,"last-column-id":20,"current-schema-id":1,"schemas":[{"schema-id":0},
		{"schema-id":1,"fields":[{"id":1,"name":"at","type":"timestamptz"},{"id":2,"name":"kind","type":"string"},
			{"id":3,"name":"n","type":"long"},{"id":4,"name":"u","type":"uuid"},{"id":5,"name":"raw","type":"binary"},
			{"id":6,"name":"list","type":{"type":"list","element-id":7,"element":"long"}},
			{"id":8,"name":"map","type":{"type":"map","key-id":9,"key":"string","value-id":10,"value":"time"}},
			{"id":11,"name":"s","type":{"type":"struct","fields":[{"id":12,"name":"a","type":"long"},
				{"id":13,"name":"b","type":{"type":"struct","fields":[{"id":14,"name":"c","type":"long"}]}}]}}]},
		{"schema-id":2}],"partition-specs":[{"fields":[`+spec+`]}]}`), true))
}

const byKindAndYear = `{"source-id":2,"transform":"identity"},{"source-id":1,"transform":"year"}`

func entryWith(partition ...any) record {
	return recordOf("file_format", "PARQUET", "record_count", int64(3), "partition", record{values: partition})
}

func TestNestedColumnsKeepTheirIDsUnlessTheirTypesChange(t *testing.T) {
	t.Parallel()

	table := wideTable(`{"source-id":19,"transform":"identity"},{"source-id":5,"transform":"identity"},` + byKindAndYear)
	expect.Prints(t, table.PartitionBy, "[kind year(at)]")
	expect.Prints(t, table.leafIDs, "[1 2 3 4 5 12 14]")

	list, byName := table.Stored.Fields[5], table.Stored.Fields[6]
	expect.Equal(t, string(list.Metadata[columnar.KeyNestedIDs]), `{"list.element":7}`)
	expect.Equal(t, string(byName.Metadata[columnar.KeyNestedIDs]), `{"map.key":9,"map.value":22}`)
	expect.Equal(t, fileNames{}.typeOf(table.parts[5], list.Type), list.Type)
	expect.Equal(t, fileNames{}.typeOf(table.parts[6], byName.Type), schema.MapOf(schema.Of(schema.String), schema.Of(schema.Long)))

	names := fileNames{}
	names.addByMapping([]schema.Field{list, byName}, table.mapping)
	expect.Prints(t, names, "map[6:list 7:element 8:map 9:key 10:value]")
	expect.Equal(t, nameInFiles("1a2-"), "_1a2_x2D")
}

func TestValuesAreConvertedAtAnyDepth(t *testing.T) {
	t.Parallel()

	table, text := wideTable(""), connectors.Text
	seconds := func(n int64) connectors.Value { return connectors.Int(schema.Long, n*1e6) }

	times := connectors.Nested(schema.Map, []connectors.Value{text("a"), seconds(1), text("b"), seconds(61)})
	expect.Equal(t, table.parts[6].convert(times).Kids(), []connectors.Value{text("a"), text("00:00:01"), text("b"), text("00:01:01")})

	const id = "11111111-1111-1111-1111-111111111111"
	for _, stored := range []string{id, strings.Repeat("\x11", 16)} {
		expect.Equal(t, table.parts[3].convert(connectors.Bytes(stored)), text(id))
	}

	inner := connectors.Nested(schema.Struct, []connectors.Value{seconds(2)})
	expect.Equal(t, Leaves(table.Stored.Fields)[6].In(connectors.Nested(schema.Struct, []connectors.Value{seconds(1), inner})), seconds(2))
}

func TestAFileHasOnePartitionOnlyIfItsSpecHasEveryField(t *testing.T) {
	t.Parallel()

	table := wideTable(byKindAndYear)
	kind, n := specField{"", 2, identity}, specField{"", 3, identity}
	year, month := specField{"", 1, "year"}, specField{"", 1, "month"}

	f := expect.Must(table.fileOf(entryWith(int64(7), int64(54), "a"), []specField{n, year, kind}))
	expect.Equal(t, f.Partition,
		delta.NewPartition(delta.PartitionValue{Name: "kind", Value: "a"}, delta.PartitionValue{Name: "at_year", Value: "2024"}))
	expect.Equal(t, f.constants, map[int]connectors.Value{1: connectors.Text("a"), 2: connectors.Int(schema.Long, 7)})
	expect.Equal(t, expect.Must(table.fileOf(entryWith("a", int64(54)), []specField{kind, month})).spansPartitions, true)

	_, err := table.fileOf(entryWith(int64(7), "", int64(54)), []specField{n, kind, month})
	expect.Error(t, err, "kind")

	byUUID := wideTable(`{"source-id":4,"transform":"identity"}`)
	expect.Equal(t, expect.Must(byUUID.fileOf(entryWith("0123456789abcdef"), byUUID.spec(0))).spansPartitions, true)
}

func TestOnlyTheColumnsThatAFileLacksComeFromItsPartition(t *testing.T) {
	t.Parallel()

	table := wideTable(byKindAndYear)
	kind, n := connectors.Text("a"), connectors.Int(schema.Long, 7)

	for _, c := range []struct {
		columns      []int
		constants    map[int]connectors.Value
		needsRewrite bool
	}{
		{[]int{0, 1, 2, 5}, map[int]connectors.Value{}, false},
		{[]int{0, 2}, map[int]connectors.Value{1: kind}, false},
		{[]int{0}, map[int]connectors.Value{1: kind, 2: n}, true},
	} {
		var stored schema.Schema
		for _, i := range c.columns {
			stored.Fields = append(stored.Fields, table.Stored.Fields[i])
		}

		content := emptyFile(t, stored, columnar.WriterOptions{Mapping: columnar.MapName})
		r := expect.Must(table.Read(&File{constants: map[int]connectors.Value{1: kind, 2: n}}, content))
		expect.Equal(t, r.constants, c.constants, c.columns)
		expect.Equal(t, r.NeedsRewrite, c.needsRewrite, c.columns)
	}
}

func TestBoundsAndPartitionValuesOfEachType(t *testing.T) {
	t.Parallel()

	var none connectors.Value
	for _, c := range []struct {
		typ              string
		stored           any
		bound, partition connectors.Value
	}{
		{"string", nil, none, connectors.NullValue()},
		{"decimal(5,2)", nil, none, connectors.NullValue()},
		{"long", nil, none, connectors.NullValue()},
		{"decimal(5,2)", "\x07", connectors.Dec("\x07", 2), connectors.Dec("\x07", 2)},
		{"binary", "1234", none, connectors.Bytes("1234")},
		{"binary", "12345678", none, connectors.Bytes("12345678")},
		{"string", "eu", connectors.Text("eu"), connectors.Text("eu")},
		{"boolean", true, none, connectors.Bool(true)},
		{"double", 1.5, none, connectors.Float(1.5)},
	} {
		typ := expect.Must(schema.ParsePrimitive(c.typ))
		expect.Equal(t, boundOf(c.stored, typ), c.bound, c)
		expect.Equal(t, partitionValue(identity, c.stored, typ), c.partition, c)
	}
}

func TestEachTypeOfAvroIsRead(t *testing.T) {
	t.Parallel()

	var described any
	expect.NoError(t, json.Unmarshal([]byte(`{"type":"record","name":"r","fields":[{"type":"float"},{"type":"double"},
		{"type":{"type":"fixed","name":"f","size":2}},{"type":"f"},{"type":{"type":"enum","name":"e"}},{"type":"e"},
		{"type":{"type":"map","values":"int"}},{"type":["null","int"]}]}`), &described))
	const start = "\x00\x00\xc0\x3f" + "\x00\x00\x00\x00\x00\x00\x04\x40" + "abcd" + "\x02\x04" + "\x04\x02k\x06\x02l\x08\x00"

	got := expect.Must(newDecoder(described, avroread.NewReader([]byte(start+"\x02\x0a"))).next())
	expect.Prints(t, got.values, "[1.5 2.5 ab cd 1 2 {[k l] [3 4]} 5]")

	expect.Equal(t, expect.Must(newDecoder(described, avroread.NewReader([]byte(start+"\x00"))).next()).values[7], nil)

	for _, branch := range []string{"\x01", "\x04"} {
		_, err := newDecoder(described, avroread.NewReader([]byte(start+branch))).next()
		expect.Error(t, err, avroread.ErrDamaged.Error())
	}
}

func TestDeletedEntriesOfAManifestAreNoFiles(t *testing.T) {
	t.Parallel()

	number := func(n int) string { return string(binary.AppendVarint(nil, int64(n))) }
	text := func(s string) string { return number(len(s)) + s }
	container := func(fields string, records ...string) []byte {
		const marker = "0123456789abcdef"
		header := number(1) + text("avro.schema") + text(`{"type":"record","fields":[`+fields+`]}`) + number(0)
		return []byte("Obj\x01" + header + marker + number(len(records)) + text(strings.Join(records, "")) + marker)
	}

	const entryFields = `{"name":"status","type":"int"},{"name":"data_file","type":{"type":"record","fields":[
		{"name":"file_path","type":"string"},{"name":"file_format","type":"string"}]}}`
	entry := func(status int, url string) string { return number(status) + text(url) + text("PARQUET") }
	objects := map[string][]byte{
		"list": container(`{"name":"manifest_path","type":"string"}`, text("m1"), text("m2")),
		"m1":   container(entryFields, entry(0, "kept"), entry(2, "deleted"), entry(1, "added")),
		"m2":   container(entryFields, entry(1, "other")),
	}

	table := wideTable("")
	table.SnapshotID = 1
	table.Snapshots = []Snapshot{{ID: 1, ManifestList: "list"}}

	read := func(_ context.Context, url string) ([]byte, error) { return objects[url], nil }

	var urls []string
	for _, f := range expect.Must(table.Files(t.Context(), read)) {
		urls = append(urls, f.URL)
	}
	expect.Prints(t, urls, "[kept added other]")
}

func TestAColumnHasItsNameInFilesAndExplainsAnotherType(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		typ, transform        string
		isMapped              bool
		metadata, differences string
	}{
		{"long", "void", false, `id":2,"delta.columnMapping.physicalName":"a_b-c"}`, "[]"},
		{"long", "bucket[4]", true, `"a_b_x2Dc"}`, "[The partition bucket[4](at) is left out, because Delta cannot express it.]"},
		{"uuid", identity, false, `"a_b-c"}`, "[The type uuid in the column a_b-c becomes string, because Delta lacks it.]"},
		{"time", "void", false, `"sluice.time-of-day":true}`, "written like 09:30:00.5"},
	} {
		table := expect.Must(Parse(metadata("a_b-c", strconv.Quote(c.typ), c.transform), c.isMapped))
		expect.Equal(t, len(table.Columns.Fields), 2, c)
		expect.Contains(t, string(expect.Must(json.Marshal(table.Columns.Fields[1].Metadata))), c.metadata, c)
		expect.Contains(t, fmt.Sprint(table.Differences), c.differences, c)
	}
}

func TestEveryColumnMayBeNull(t *testing.T) {
	t.Parallel()

	table, null := wideTable(byKindAndYear), connectors.NullValue()
	for _, f := range table.Columns.Fields {
		expect.Equal(t, f.Nullable, true, f.Name)
	}

	member := Leaves(table.Stored.Fields)[6]
	expect.Prints(t, member.Physical, "[s b c]")
	expect.Equal(t, member.In(null), null)
	expect.Equal(t, table.parts[3].convert(null), null)
	expect.Equal(t, table.parts[7].id, 11)
}

func TestAFileKeepsTheMetricsOfEachColumn(t *testing.T) {
	t.Parallel()

	counts := func(pairs ...int64) (metric []any) {
		for pair := range slices.Chunk(pairs, 2) {
			metric = append(metric, recordOf("key", pair[0], "value", pair[1]))
		}
		return metric
	}

	entry := recordOf("file_format", "PARQUET", "file_size_in_bytes", int64(700), "record_count", int64(9),
		"partition", record{values: []any{"a", int64(54), int64(5)}},
		"value_counts", counts(12, 6, 14, 6), "null_value_counts", counts(2, 0, 3, 1, 6, 3, 12, 2, 14, -1),
		"lower_bounds", []any{recordOf("key", int64(3), "value", "\x00\x00\x00\x00\x01\x00\x00\x00")})

	table := wideTable(byKindAndYear)
	f := expect.Must(table.fileOf(entry, append(table.spec(0), specField{"", 1, identity})))
	expect.Equal(t, f.Size, 700)
	expect.Equal(t, f.Values, []int64{Uncounted, 9, 8, Uncounted, Uncounted, 4, Uncounted})
	expect.Contains(t, f.Stats, `"minValues":{"n":4294967296}`)
	expect.Contains(t, f.Stats, `"nullCount":{"n":1}`)
	expect.Equal(t, f.constants[0], connectors.Int(schema.Timestamp, 5))
	expect.Equal(t, partitionValue(identity, 1.5, schema.Of(schema.Float)).Kind, schema.Float)

	byYearFirst := wideTable(`{"source-id":1,"transform":"year"},{"source-id":2,"transform":"identity"}`)
	_, err := byYearFirst.fileOf(entryWith(""), []specField{{"", 2, identity}})
	expect.Error(t, err, "an empty kind")
}

func TestOnlyASortOrderOfPlainColumnsIsKept(t *testing.T) {
	t.Parallel()

	const first = `{"source-id":1,"transform":"identity","direction":"asc","null-order":"nulls-last"}`
	for second, want := range map[string]string{
		`{"source-id":14,"transform":"identity","direction":"desc","null-order":"nulls-last"}`: "at nulls last,s.b.c desc",
		`{"source-id":3,"transform":"bucket[4]"}`:                                              "",
		`{"source-id":19,"transform":"identity"}`:                                              "",
	} {
		table := wideTable("")
		expect.Equal(t, table.SortBy(), nil)
		expect.NoError(t, json.Unmarshal([]byte(`[{"fields":[`+first+","+second+`]}]`), &table.SortOrders))
		expect.Equal(t, strings.Join(table.SortBy(), ","), want)
	}
}

func TestATableWithoutASnapshotHasNoFiles(t *testing.T) {
	t.Parallel()

	table := expect.Must(Parse([]byte(`{"format-version":2,"current-snapshot-id":-1}`), false))
	expect.Equal(t, table.SnapshotID, 0)
	expect.Equal(t, expect.Must(table.Files(t.Context(), nil)), nil)
}
