package rows

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/lake/parquet/bloom"
	"sluice.io/sluice/internal/testkit/expect"
)

// groupRows is the size of the row groups of damagedTable, which is enough for Bloom filters. soughtRow is in its intact one.
const groupRows, soughtRow = 1100, 1500

// damagedTable returns a table with the key k, whose file has three row groups. The first and the last are damaged, so that a scan fails
// unless it skips them. writer is the name in the footer, with six letters.
func damagedTable(t *testing.T, typ schema.Type, writer string, key func(row int64) connectors.Value) *delta.Snapshot {
	columns := schema.Schema{Fields: []schema.Field{{Name: "noise", Type: schema.Of(schema.Binary)}, {Name: "k", Type: typ}}}
	b := columnar.NewBuilder(columns)
	random, noise := rand.NewChaCha8([32]byte{}), make([]byte, 100)
	for row := range int64(3 * groupRows) {
		expect.Must(random.Read(noise))
		expect.NoError(t, errors.Join(b.Append(0, connectors.Bytes(string(noise))), b.Append(1, key(row))))
	}

	table := create(t, columns, nil, map[string]string{propKeys: `["k"]`})
	file := expect.Must(WriteFile(t.Context(), table.Cached(), "f", columns, one(b.NewRecord()), WriteOptions{RowGroupRows: groupRows}))

	data := bytes.Replace(expect.Must(table.Bucket().Get(t.Context(), "t/f")), []byte("sluice version"), []byte(writer+" version"), 1)
	groups := expect.Must(parquet.ReadMeta(bytes.NewReader(data), file.Size)).RowGroups
	for _, chunk := range []parquet.ColumnChunk{groups[0].Columns[1], groups[2].Columns[1]} {
		clear(data[chunk.Offset:][:chunk.Compressed])
	}
	expect.NoError(t, table.Bucket().Put(t.Context(), "t/f", data))

	c := table.NewCommit(table.Cached())
	c.Append(file)
	return commit(t, c)
}

// notSkipped is the result of matches if the scan has read a damaged row group.
const notSkipped = -1

// matches returns the number of rows for which a predicate is true.
func matches(t *testing.T, s *delta.Snapshot, where Predicate) (count int64) {
	for batch, err := range Scan(t.Context(), s, Options{Where: where}) {
		if errors.Is(err, parquet.ErrCorrupt) {
			return notSkipped
		}
		expect.NoError(t, err)
		count += batch.Record.NumRows()
	}
	return count
}

func decimalWith(unscaled int64, scale int) connectors.Value {
	return connectors.Dec(string(connectors.AppendUnscaled(nil, big.NewInt(unscaled))), scale)
}

// valueOfType returns a value that rises with n, unless it is a text or bytes.
func valueOfType(typ schema.Type, n int64) connectors.Value {
	switch typ.Kind {
	case schema.String, schema.Binary:
		return connectors.Value{State: connectors.Present, Kind: typ.Kind, Str: fmt.Sprint(n)}
	case schema.Decimal:
		return decimalWith(n, typ.Scale)
	case schema.Float, schema.Double:
		return connectors.Value{State: connectors.Present, Kind: typ.Kind, Int: connectors.Float(float64(n)).Int}
	}
	return connectors.Int(typ.Kind, n)
}

// scattered returns a random number of either sign, with at most nine digits.
func scattered(row int64) int64 { return int64(rand.NewPCG(uint64(row), 1).Uint64()) >> 35 }

func TestALookupSkipsTheRowGroupsWhoseFiltersLackItsKey(t *testing.T) {
	t.Parallel()

	for name := range strings.FieldsSeq("long string binary") {
		typ := expect.Must(schema.ParsePrimitive(name))
		key := func(row int64) connectors.Value { return valueOfType(typ, scattered(row)) }
		s := damagedTable(t, typ, "sluice", key)

		for row := int64(soughtRow); row < soughtRow+4; row++ {
			expect.Equal(t, matches(t, s, Term{"k", Eq, key(row)}), 1, name, row)
		}
	}
}

func TestFiltersOnlyDecideEqualities(t *testing.T) {
	t.Parallel()

	key := func(row int64) connectors.Value { return connectors.Int(schema.Long, scattered(row)) }
	list := []connectors.Value{key(soughtRow)}
	for row := range int64(20) {
		list = append(list, key(-1-row))
	}

	s := damagedTable(t, schema.Of(schema.Long), "sluice", key)
	sought := Term{"k", Eq, key(soughtRow)}
	for name, c := range map[string]struct {
		where Predicate
		want  int64
	}{
		"an absent key":          {Term{"k", Eq, key(-1)}, 0},
		"a list":                 {In("k", list...), 1},
		"a key of another group": {Or{sought, Term{"k", Eq, key(0)}}, notSkipped},
		"a negation":             {Not{sought}, notSkipped},
		"a range":                {Term{"k", Ge, key(soughtRow)}, notSkipped},
		"no filter":              {Or{sought, Term{"noise", Eq, connectors.Bytes("a")}}, notSkipped},
	} {
		expect.Equal(t, matches(t, s, c.where), c.want, name)
	}

	expect.Equal(t, matches(t, damagedTable(t, schema.Of(schema.Long), "others", key), sought), notSkipped, "another writer")

	wider := s.Metadata.Clone()
	added := schema.Field{Name: "added", Type: schema.Of(schema.Long), Nullable: true}
	wider.SchemaString = schema.Schema{Fields: append(slices.Clone(s.Schema().Fields), added)}.String()
	c := s.Table().NewCommit(s)
	c.SetMetadata(wider)
	expect.Equal(t, matches(t, commit(t, c), And{Term{"added", Eq, key(0)}, sought}), 0, "a column that the file lacks")
}

func TestTheFilterOfAFileWithANarrowerTypeIsIgnored(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		value connectors.Value
		leaf  parquet.Node
		want  string // empty if no filter can rule the value out
	}{
		"a long among longs":      {connectors.Int(schema.Long, 7), parquet.Node{Type: parquet.Int64}, "0700000000000000"},
		"a long among integers":   {connectors.Int(schema.Long, 7), parquet.Node{Type: parquet.Int32}, ""},
		"a decimal among longs":   {decimalWith(700, 2), parquet.Node{Type: parquet.Int64}, ""},
		"a double among integers": {connectors.Float(7), parquet.Node{Type: parquet.Int32}, ""},
	} {
		filter, sought := bloom.New(1), []connectors.Value{c.value}
		expect.Equal(t, rulesOut(filter, sought, schema.Of(c.value.Kind), &c.leaf), c.want != "", name)

		filter.Add(expect.Must(hex.DecodeString(c.want)))
		expect.Equal(t, rulesOut(filter, sought, schema.Of(c.value.Kind), &c.leaf), false, name)
	}
}

func TestBoundsOfDecimalsAndFloatsSkipOnlyOurOwnRowGroups(t *testing.T) {
	t.Parallel()

	for name, inOthers := range map[string]int64{
		"long":          1,
		"float":         notSkipped,
		"double":        notSkipped,
		"decimal(9,2)":  notSkipped,
		"decimal(30,2)": notSkipped,
	} {
		typ := expect.Must(schema.ParsePrimitive(name))
		key := func(row int64) connectors.Value { return valueOfType(typ, row-1200) }

		for writer, want := range map[string]int64{"sluice": 1, "others": inOthers} {
			expect.Equal(t, matches(t, damagedTable(t, typ, writer, key), Term{"k", Eq, key(soughtRow)}), want, name, writer)
		}
	}
}

func TestAWidenedColumnHasNoBoundsInAFileOfIntegers(t *testing.T) {
	t.Parallel()

	for _, typ := range []schema.Type{schema.DecimalOf(22, 2), schema.Of(schema.Double)} {
		for size, stored := range map[int]parquet.Type{4: parquet.Int32, 8: parquet.Int64} {
			_, isKnown := ownFooterValue(make([]byte, size), &parquet.Node{Type: stored}, typ)
			expect.Equal(t, isKnown, false, typ, stored)
		}
	}

	_, isKnown := ownFooterValue(nil, &parquet.Node{Type: parquet.Int32, Logical: parquet.LogicalDecimal}, schema.DecimalOf(5, 2))
	expect.Equal(t, isKnown, false, "only NULLs")
}

func TestWhichLeafHasTheBoundsOfAColumn(t *testing.T) {
	t.Parallel()

	footer := &parquet.Meta{Root: &parquet.Node{Children: []*parquet.Node{
		{Name: "unnumbered"},
		{Name: "k", HasFieldID: true, FieldID: 1},
		{Name: "former", HasFieldID: true, FieldID: 2},
		{Name: "zero", HasFieldID: true},
		{Name: "repeated", HasFieldID: true, FieldID: 3, MaxRep: 1},
	}}}

	for name, c := range map[string]struct {
		mapping     columnar.Mapping
		id          string
		isPartition bool
		want        string
	}{
		"by name":                 {columnar.MapNone, "2", false, "k"},
		"by ID":                   {columnar.MapID, "2", false, "former"},
		"the ID zero":             {columnar.MapID, "0", false, "zero"},
		"no ID":                   {columnar.MapID, "", false, ""},
		"an ID of a newer column": {columnar.MapID, "9", false, ""},
		"a repeated leaf":         {columnar.MapID, "3", false, ""},
		"a partition column":      {columnar.MapNone, "1", true, ""},
	} {
		field := &schema.Field{Name: "k"}
		if c.id != "" {
			field.Metadata = map[string]json.RawMessage{columnar.KeyColumnID: []byte(c.id)}
		}

		got := ""
		k := newSkipper(nil, nil, &layout{mapping: c.mapping, isPart: []bool{c.isPartition}})
		if leaf := k.leaf(&boundColumn{path: []int{0}, fields: []*schema.Field{field}}, footer); leaf != nil {
			got = leaf.Name
		}
		expect.Equal(t, got, c.want, name)
	}
}
