package foreign

import (
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/engines"
)

// The tables of this file have ten row groups.
const lookupRows, lookupGroupRows = 3000, 300

// lookupColumns follow the id. Each is a part of the key, and the first three get Bloom filters.
var lookupColumns = []schema.Field{
	col("txt", of(schema.String)), col("bin", of(schema.Binary)), col("i64", of(schema.Long)), col("i32", of(schema.Integer)),
	col("d9", schema.DecimalOf(9, 2)), col("d18", schema.DecimalOf(18, 0)), col("d20", schema.DecimalOf(20, 0)),
	col("d30", schema.DecimalOf(30, 4)),
}

// keyOf turns a number of up to nine digits into a value of a type.
func keyOf(t schema.Type, n int64) connectors.Value {
	switch t.Kind {
	case schema.String:
		return connectors.Text(fmt.Sprintf("é%010d", n+1e9))
	case schema.Binary:
		key := fmt.Append(nil, n)
		for b := range 256 { // Engines treat some bytes specially.
			key = append(key, byte(b))
		}
		return connectors.Bytes(string(key))
	case schema.Decimal:
		factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.Precision-9)), nil)
		return connectors.Dec(unscaled(factor.Mul(factor, big.NewInt(n))), t.Scale)
	case schema.Float, schema.Double:
		v := connectors.Float(float64(n) / 4)
		v.Kind = t.Kind
		return v
	case schema.Date:
		return connectors.Int(t.Kind, 1e6+n/1000)
	case schema.Integer:
		return connectors.Int(t.Kind, n)
	}

	return connectors.Int(t.Kind, n*1_000_003)
}

func randomKey(t schema.Type, i int) connectors.Value {
	if i%1000 == 999 {
		return connectors.NullValue()
	}
	return keyOf(t, rand.New(rand.NewPCG(uint64(i), 1)).Int64N(18e8)-9e8)
}

// lookupTable writes a table in which column c has the value key(type, id+c).
func lookupTable(t *testing.T, b objstore.Bucket, mapping string, columns []schema.Field,
	key func(schema.Type, int) connectors.Value) *kit {
	conf := map[string]string{}
	if mapping != "" {
		conf[delta.PropColumnMappingMode] = mapping
	}
	fields := append(slices.Clone(columns), must("padding", of(schema.Binary)))

	var names []string
	for i, f := range columns {
		names = append(names, `"`+f.Name+`"`)
		fields[i].Metadata = map[string]json.RawMessage{"sluice.name": json.RawMessage(names[i])}
	}
	conf["sluice.keys"] = "[" + strings.Join(names, ",") + "]"

	k := newKit(t, b, "t", schema.Schema{Fields: fields}, nil, conf)
	noise := rand.NewChaCha8([32]byte{})
	k.values = func(t schema.Type, nullable bool, i int) connectors.Value {
		if nullable {
			return key(t, i)
		}
		padding := make([]byte, 500)
		_, err := noise.Read(padding)
		k.must(err)
		return connectors.Bytes(string(padding))
	}

	c := k.tab.NewCommit(k.s)
	c.Append(k.write(lookupRows, 0, rows.WriteOptions{RowGroupRows: lookupGroupRows}))
	k.do(c, "WRITE")
	return k
}

// widenKeys changes the types of columns without rewriting their files.
func (k *kit) widenKeys(to map[string]schema.Type) {
	k.metadata(func(m *delta.Metadata, sc *schema.Schema) {
		m.Configuration["delta.enableTypeWidening"] = "true"
		for name, t := range to {
			f := &sc.Fields[sc.Index(name)]
			f.Metadata = map[string]json.RawMessage{"delta.typeChanges": fmt.Appendf(nil, `[{"fromType":"%s","toType":"%s"}]`, f.Type, t)}
			f.Type = t
		}
	}, "typeWidening")
}

// widerKeys are the changes that silver makes to a key without rewriting its files.
var widerKeys = map[string]schema.Type{
	"i32": of(schema.Long),
	"d9":  schema.DecimalOf(20, 5),
	"d18": schema.DecimalOf(19, 0),
	"d30": schema.DecimalOf(38, 6),
}

// meteredBucket counts the bytes of the ranges that are read.
type meteredBucket struct {
	objstore.Bucket
	bytes atomic.Int64
}

func (b *meteredBucket) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	b.bytes.Add(length)
	return b.Bucket.ReadRange(ctx, key, offset, length)
}

// count returns the number of rows that match.
func (k *kit) count(where rows.Predicate) (n int64) {
	for b, err := range rows.Scan(k.ctx, k.s, rows.Options{Where: where}) {
		k.must(err)
		n += b.Record.NumRows()
	}
	return n
}

// wantSkipping looks up a row of each row group by each column. That must read a small part of the table.
func (k *kit) wantSkipping(b *meteredBucket, columns []schema.Field, key func(schema.Type, int) connectors.Value) {
	k.Helper()
	for _, f := range columns {
		b.bytes.Store(0)
		for i := 20; i < lookupRows; i += lookupGroupRows {
			v := key(f.Type, i)
			if n := k.count(rows.In(f.Name, v)); n != 1 {
				k.Errorf("%s: %d rows have value %d, want 1", f.Name, n, i)
			}
		}

		if mean := b.bytes.Load() * lookupGroupRows / lookupRows; mean > k.s.SizeBytes()/5 {
			k.Errorf("%s: a lookup reads %d of %d bytes", f.Name, mean, k.s.SizeBytes())
		}
	}
}

func decimalText(v connectors.Value) string {
	if v.Kind != schema.Decimal {
		return fmt.Sprint(v.Int)
	}
	divisor := new(big.Int).Exp(big.NewInt(10), big.NewInt(v.Int), nil)
	return new(big.Rat).SetFrac(connectors.Unscaled(v.Str), divisor).FloatString(int(v.Int))
}

func TestLookupsUseBloomFilters(t *testing.T) {
	for _, mapping := range []string{"", "name", "id"} {
		b := &meteredBucket{Bucket: mem.New("lake")}
		k := lookupTable(t, b, mapping, lookupColumns, randomKey)
		k.wantSkipping(b, lookupColumns[:3], randomKey)
	}
}

func TestLookupsUseSortedRanges(t *testing.T) {
	columns := append(slices.Delete(slices.Clone(lookupColumns), 1, 2), col("f32", of(schema.Float)), col("f64", of(schema.Double)),
		col("dt", of(schema.Date)), col("ts", of(schema.Timestamp)))
	rising := func(t schema.Type, i int) connectors.Value { return keyOf(t, int64(i-lookupRows/2)*1000) }
	b := &meteredBucket{Bucket: mem.New("lake")}
	lookupTable(t, b, "", columns, rising).wantSkipping(b, columns, rising)
}

func TestBloomFiltersHideNoRow(t *testing.T) {
	k := lookupTable(t, mem.New("lake"), "", lookupColumns, randomKey)
	k.widenKeys(map[string]schema.Type{"i32": of(schema.Double)})
	text := func(i int) connectors.Value { return randomKey(of(schema.String), i) }
	present, absent, null := text(20), text(-1), connectors.NullValue()

	many := []connectors.Value{present, text(2020)}
	for i := range 30 {
		many = append(many, text(-i-1))
	}

	const nulls = 3
	for name, c := range map[string]struct {
		where rows.Predicate
		want  int64
	}{
		"absent":            {rows.In("txt", absent), 0},
		"not absent":        {rows.Not{Of: rows.In("txt", absent)}, lookupRows - nulls},
		"unequal":           {rows.Term{Column: "txt", Op: rows.Ne, Value: absent}, lookupRows - nulls},
		"absent or null":    {rows.Or{rows.In("txt", absent), rows.Term{Column: "txt", Op: rows.IsNull}}, nulls},
		"short list":        {rows.In("txt", absent, null, present), 1},
		"long list":         {rows.In("txt", many...), 2},
		"not in long list":  {rows.Not{Of: rows.In("txt", many...)}, lookupRows - nulls - 2},
		"two columns":       {rows.And{rows.In("txt", present), rows.In("bin", randomKey(of(schema.Binary), 21))}, 1},
		"integer as double": {rows.In("i32", connectors.Float(float64(randomKey(of(schema.Integer), 20).Int))), 1},
	} {
		if got := k.count(c.where); got != c.want {
			t.Errorf("%s: %d rows, want %d", name, got, c.want)
		}
	}
}

// keyLiteral returns a value in the SQL of an engine.
func keyLiteral(engine string, v connectors.Value, t schema.Type) string {
	switch t.Kind {
	case schema.String:
		return "'" + v.Str + "'"
	case schema.Binary:
		if engine == "duckdb" {
			return fmt.Sprintf("unhex('%x')", v.Str)
		}
		return fmt.Sprintf("X'%x'", v.Str)
	case schema.Decimal:
		return fmt.Sprintf("CAST('%s' AS %s)", decimalText(v), t)
	}

	return fmt.Sprint(v.Int)
}

func TestDuckDBFindsRandomKeys(t *testing.T)  { findRandomKeys(t, engines.Start(t, "duckdb")) }
func TestDeltaRsFindsRandomKeys(t *testing.T) { findRandomKeys(t, engines.Start(t, "delta-rs")) }
func TestSparkFindsRandomKeys(t *testing.T)   { findRandomKeys(t, engines.Start(t, "spark")) }

func TestOlderReadersFindRandomKeys(t *testing.T) {
	for _, name := range []string{"duckdb", "delta-rs"} {
		t.Run(name, func(t *testing.T) { findRandomKeys(t, engines.StartOlder(t, name)) })
	}
}

// findRandomKeys has an engine look up keys of each type in a table with Bloom filters, also after the type has been widened.
func findRandomKeys(t *testing.T, engine *engines.Engine) {
	name, dir := engine.Name, t.TempDir()
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}

	k := lookupTable(t, b, "", lookupColumns, randomKey)
	want := func(where string, n int) {
		found, err := engine.Ask(engines.Request{Do: "read", Path: filepath.Join(dir, "t"), Where: where})
		if len(found) != n {
			t.Errorf("version %d, %s: %d rows, want %d (error: %v)", k.s.Version, where, len(found), n, err)
		}
	}

	// One key is negative, and one is positive.
	lookUp := func(f schema.Field, as schema.Type) {
		for _, negative := range []bool{false, true} {
			i := 20
			for (randomKey(of(schema.Long), i).Int < 0) != negative {
				i++
			}
			want(f.Name+" = "+keyLiteral(name, randomKey(f.Type, i), as), 1)
		}
	}

	want("txt IS NULL", 3)
	for _, f := range lookupColumns {
		lookUp(f, f.Type)
	}
	if name == "delta-rs" { // It refuses tables with widened types.
		return
	}

	k.widenKeys(widerKeys)
	for _, f := range lookupColumns {
		if wider, ok := widerKeys[f.Name]; ok {
			lookUp(f, wider)
		}
	}
}
