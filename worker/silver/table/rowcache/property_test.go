package rowcache

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/testkit/expect"
)

var simpleTypes = []schema.Type{
	schema.Of(schema.Boolean), schema.Of(schema.Byte), schema.Of(schema.Short), schema.Of(schema.Integer), schema.Of(schema.Long),
	schema.Of(schema.Float), schema.Of(schema.Double), schema.Of(schema.String), schema.Of(schema.Binary), schema.Of(schema.Date),
	schema.Of(schema.Timestamp), schema.Of(schema.TimestampNTZ), schema.DecimalOf(9, 2), schema.DecimalOf(18, 0), schema.DecimalOf(38, 10),
}

type generator struct{ *rand.Rand }

func (g generator) fields(depth, most int) (fields []schema.Field) {
	for i := range 1 + g.IntN(most) {
		fields = append(fields, schema.Field{Name: fmt.Sprint("c", i), Type: g.typ(depth), Nullable: g.IntN(4) > 0})
	}
	return fields
}

func (g generator) typ(depth int) schema.Type {
	if depth == 0 || g.IntN(2) == 0 {
		return simpleTypes[g.IntN(len(simpleTypes))]
	}

	key, element := g.typ(0), g.typ(depth-1)
	return []schema.Type{
		{Kind: schema.Array, Elem: &element, ElemNullable: g.IntN(2) == 0},
		{Kind: schema.Map, Key: &key, Elem: &element, ElemNullable: g.IntN(2) == 0},
		{Kind: schema.Struct, Fields: g.fields(depth-1, 3)},
	}[g.IntN(3)]
}

func (g generator) value(t schema.Type, nullable bool) connectors.Value {
	if nullable && g.IntN(4) == 0 {
		return connectors.NullValue()
	}

	number := int64(g.Uint64()) >> g.IntN(65) << g.IntN(2) // of any length, and often 0 or -1
	switch t.Kind {
	case schema.Boolean:
		return connectors.Bool(g.IntN(2) == 0)
	case schema.Byte:
		return connectors.Int(t.Kind, int64(int8(number)))
	case schema.Short, schema.Date:
		return connectors.Int(t.Kind, int64(int16(number)))
	case schema.Integer:
		return connectors.Int(t.Kind, int64(int32(number)))
	case schema.Long:
		return connectors.Int(t.Kind, number)
	case schema.Timestamp, schema.TimestampNTZ:
		return connectors.Int(t.Kind, number>>12)
	case schema.Float, schema.Double:
		v := connectors.Float([]float64{0, math.Copysign(0, -1), math.NaN(), math.Inf(1), float64(float32(number)) / 8}[g.IntN(5)])
		v.Kind = t.Kind
		return v
	case schema.String:
		return connectors.Text(strings.Repeat("é\x00", g.IntN(1<<g.IntN(8))))
	case schema.Binary:
		return connectors.Bytes(strings.Repeat("\xff\x00", g.IntN(3)))
	case schema.Decimal:
		return connectors.Dec(string([]byte{byte(number), byte(number >> 8), byte(number >> 16)}), t.Scale)
	}

	return connectors.Nested(t.Kind, g.parts(t))
}

func (g generator) parts(t schema.Type) (parts []connectors.Value) {
	for _, field := range t.Fields {
		parts = append(parts, g.value(field.Type, field.Nullable))
	}

	for n := g.IntN(4); n > 0 && t.Elem != nil; n-- {
		if t.Key != nil {
			parts = append(parts, g.value(*t.Key, false))
		}
		parts = append(parts, g.value(*t.Elem, t.ElemNullable))
	}
	return parts
}

// positions returns a few ascending rows of a file, some of which are neighbors.
func (g generator) positions(size int) (at []int64) {
	for range 1 + g.IntN(6) {
		row := g.IntN(size)
		at = append(at, int64(row), int64(min(row+g.IntN(70), size-1)))
	}
	slices.Sort(at)
	return slices.Compact(at)
}

// evolve returns columns after a random change, and reports whether the change needs no new copy.
func (g generator) evolve(columns schema.Schema, isMapped bool, step int) (_ schema.Schema, keepsCopy bool) {
	fields := slices.Clone(columns.Fields)
	added := schema.Field{Name: fmt.Sprint("new", step), Type: g.typ(1), Nullable: true}
	i := g.IntN(len(fields))
	field := &fields[i]
	keepsCopy = true

	switch change := g.IntN(5); {
	case change == 0 && isMapped:
		other := &fields[g.IntN(len(fields))]
		field.Name, other.Name = other.Name, field.Name
	case change == 1 && isMapped: // It is dropped, and added again.
		*field = schema.Field{Name: field.Name, Type: field.Type, Nullable: true}
	case change == 2:
		fields[0], fields[i] = fields[i], fields[0]
	case change == 3:
		field.Type = widened(field.Type, added)
		keepsCopy = false
	default:
		fields = slices.Insert(fields, i, added)
	}

	columns = schema.Schema{Fields: fields}
	if isMapped {
		columns, _ = rows.MapColumns(columns, 1000*(step+1), physicalName)
	}
	return columns, keepsCopy
}

func physicalName(_ *schema.Field, id int) string { return fmt.Sprint("col-", id) }

// widened returns a type that can be read from the same files.
func widened(t schema.Type, member schema.Field) schema.Type {
	switch t.Kind {
	case schema.Byte, schema.Short, schema.Integer:
		return schema.Of(schema.Long)
	case schema.Float:
		return schema.Of(schema.Double)
	case schema.Date:
		return schema.Of(schema.TimestampNTZ)
	case schema.Decimal:
		return schema.DecimalOf(38, t.Scale+1)
	case schema.Struct:
		t.Fields = append([]schema.Field{member}, t.Fields...)
	case schema.Array, schema.Map:
		element := widened(*t.Elem, member)
		t.Elem = &element
	}

	return t
}

func TestACopyHasTheRowsOfItsFileForAllTypesAndChangesOfColumns(t *testing.T) {
	for seed := range uint64(150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { compareBothWays(t, generator{rand.New(rand.NewPCG(seed, 1))}) })
		})
	}
}

func compareBothWays(t *testing.T, g generator) {
	mode := []string{"none", "name", "id"}[g.IntN(3)]
	o := delta.CreateOptions{Schema: schema.Schema{Fields: g.fields(3, 6)}}
	o.Configuration = map[string]string{delta.PropColumnMappingMode: mode}
	if mode != "none" {
		o.Schema, _ = rows.MapColumns(o.Schema, 0, physicalName)
		o.Configuration["delta.columnMapping.maxColumnId"] = "999"
	}

	tab := newNode(t, nil).newTable(o)
	size := 1 + g.IntN(700)
	tab.addFile("f", size, func(column, _ int) connectors.Value {
		return g.value(o.Schema.Fields[column].Type, o.Schema.Fields[column].Nullable)
	})
	expect.Equal(t, tab.warm("f"), true)

	options, mustHit := tab.allColumns(), true
	for step := range 6 {
		for _, columns := range [][]string{nil, {options.Target.Fields[g.IntN(len(options.Target.Fields))].Name}} {
			options.Columns = columns
			isHit := tab.read(ForSamples(t.Context()), "f", options, g.positions(size)...)
			expect.Equal(t, isHit || !mustHit, true, step, options.Target.String())
		}

		columns, keepsCopy := g.evolve(*options.Target, mode != "none", step)
		options.Target = &columns
		mustHit = mustHit && keepsCopy
	}
}
