package columnar

import (
	"bytes"
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/expect"
)

func optionalColumn(name string, typ schema.Type) schema.Field {
	return schema.Field{Name: name, Type: typ, Nullable: true}
}

// generated is a column with the values of its rows.
type generated struct {
	schema.Field
	value func(row int64) connectors.Value
}

// generatedFile returns a file with some columns, and its schema.
func generatedFile(t *testing.T, count int64, o WriterOptions, columns ...generated) ([]byte, schema.Schema) {
	var s schema.Schema
	values := make([][]connectors.Value, count)
	for _, c := range columns {
		s.Fields = append(s.Fields, c.Field)
		for row := range count {
			values[row] = append(values[row], c.value(row))
		}
	}

	data, _ := writeAll(t, s, fill(t, s, values, 100), o)
	return data, s
}

func footerOf(data []byte) *parquet.Meta {
	return expect.Must(parquet.ReadMeta(bytes.NewReader(data), int64(len(data))))
}

// scrambled returns a random number of either sign, with at most nine digits.
func scrambled(row int64) int64 { return int64(rand.NewPCG(uint64(row), 1).Uint64()) >> 35 }

// noiseColumn returns a column whose values have a size and cannot be compressed.
func noiseColumn(size int) generated {
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
	return generated{optionalColumn("noise", schema.Of(schema.Binary)), func(int64) connectors.Value {
		expect.Must(random.Read(value))
		return connectors.Bytes(string(value))
	}}
}

// numberColumn returns a column of a primitive type whose values stand for some numbers.
func numberColumn(name, typeName string, number func(row int64) int64) generated {
	typ := expect.Must(schema.ParsePrimitive(typeName))
	return generated{optionalColumn(name, typ), func(row int64) connectors.Value {
		switch typ.Kind {
		case schema.String, schema.Binary:
			return connectors.Value{State: connectors.Present, Kind: typ.Kind, Str: fmt.Sprintf("%012d", number(row))}
		case schema.Decimal:
			return connectors.Dec(twos(big.NewInt(number(row))), typ.Scale)
		}
		return connectors.Int(typ.Kind, number(row))
	}}
}

func TestEachOptionOfAWriterShowsInTheFile(t *testing.T) {
	t.Parallel()

	footer := func(o WriterOptions) *parquet.Meta {
		data, _ := generatedFile(t, 300, o, noiseColumn(100), numberColumn("kind", "string", func(row int64) int64 { return row % 3 }))
		return footerOf(data)
	}
	chunks := func(o WriterOptions) []parquet.ColumnChunk { return footer(o).RowGroups[0].Columns }

	usual := chunks(WriterOptions{})
	expect.Equal(t, usual[0].Uncompressed/1000, 31, "each value has four bytes of length")
	expect.Equal(t, usual[1].Uses(parquet.PlainDictionary), true)
	expect.Equal(t, chunks(WriterOptions{NoDictionary: true})[1].Uses(parquet.PlainDictionary), false)
	expect.Equal(t, footer(WriterOptions{Metadata: map[string]string{"a": "b"}}).KeyValue["a"], "b")
	expect.Equal(t, len(footer(WriterOptions{RowGroupBytes: 5000, PageRows: 50, NoDictionary: true}).RowGroups), 3)

	for _, o := range []WriterOptions{{PageRows: 50}, {PageBytes: 1000}} {
		o.NoDictionary = true
		expect.Equal(t, chunks(o)[0].Uncompressed > usual[0].Uncompressed, true, "more pages have more headers", o)
	}
}

func TestPartitionColumnsDoNotCountAmongThoseWithStatistics(t *testing.T) {
	t.Parallel()

	p := optionalColumn("p", schema.Of(schema.Long))
	s := schema.Schema{Fields: []schema.Field{p, optionalColumn("s", schema.StructOf(p)), optionalColumn("last", p.Type)}}
	seven := connectors.Int(schema.Long, 7)
	row := []connectors.Value{seven, connectors.Nested(schema.Struct, []connectors.Value{seven}), seven}

	_, stats := writeAll(t, s, fill(t, s, [][]connectors.Value{row}, 1), WriterOptions{StatsNever: []string{"P"}, StatsColumns: 1})
	expect.Equal(t, stats.JSON(false), `{"numRecords":1,"minValues":{"s":{"p":7}},"maxValues":{"s":{"p":7}},"nullCount":{"s":{"p":0}}}`)
}
