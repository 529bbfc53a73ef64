package silver_test

import (
	"context"
	"math"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// typed makes a change whose source declares the types of its columns.
func typed(op connectors.Op, off, id int64, v connectors.Value, t schema.Type) connectors.Change {
	c := rec(op, off, id, "v", v)
	c.After.Shape.Types = []schema.Type{schema.Of(schema.Long), t}
	return c
}

// With silver.compatibility=full, columns grow by Delta's type widening, without rewriting files. Changes that it does not
// cover, and all changes under widest, rewrite them.
func TestTypesGrow(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	dec := func(p, s int) schema.Type { return schema.DecimalOf(p, s) }
	for _, c := range []struct {
		name     string
		from, to schema.Type
		old, is  connectors.Value
		rewrites bool
		rows     []string
	}{
		{"int to long", schema.Of(schema.Integer), schema.Of(schema.Long), connectors.Int(schema.Integer, -7), long(1 << 40), false,
			[]string{`{"id":1,"v":-7}`, `{"id":2,"v":1099511627776}`}},
		{"float to double", schema.Of(schema.Float), schema.Of(schema.Double), connectors.Float(0.5), connectors.Float(1e300), false,
			[]string{`{"id":1,"v":0.5}`, `{"id":2,"v":1e+300}`}},
		{"int to double", schema.Of(schema.Integer), schema.Of(schema.Double), connectors.Int(schema.Integer, 3), connectors.Float(1.5), false,
			[]string{`{"id":1,"v":3}`, `{"id":2,"v":1.5}`}},
		{"decimal", dec(5, 1), dec(12, 2), connectors.Dec("\x0f", 1), connectors.Dec("\x7f", 2), false,
			[]string{`{"id":1,"v":"1.50"}`, `{"id":2,"v":"1.27"}`}},
		{"date to local time", schema.Of(schema.Date), schema.Of(schema.TimestampNTZ), connectors.Int(schema.Date, 20443),
			connectors.Int(schema.TimestampNTZ, 1766300000123456), false,
			[]string{`{"id":1,"v":"2025-12-21T00:00:00.000000"}`, `{"id":2,"v":"2025-12-21T06:53:20.123456"}`}},
		{"date to moment", schema.Of(schema.Date), schema.Of(schema.Timestamp), connectors.Int(schema.Date, 20443),
			connectors.Int(schema.Timestamp, 1766300000123456), true,
			[]string{`{"id":1,"v":"2025-12-21T00:00:00.000000Z"}`, `{"id":2,"v":"2025-12-21T06:53:20.123456Z"}`}},
		{"long to double", schema.Of(schema.Long), schema.Of(schema.Double), long(3), connectors.Float(1.5), true,
			[]string{`{"id":1,"v":3}`, `{"id":2,"v":1.5}`}},
	} {
		for _, compatibility := range []string{"widest", "full"} {
			t.Run(c.name+" "+compatibility, func(t *testing.T) {
				set := func(k *config.Sink) { k.SilverCompatibility = compatibility }
				x := newBench(t, set)
				x.merge(typed(cOp, 1, 1, c.old, c.from))
				before := x.files()
				x.merge(typed(cOp, 2, 2, c.is, c.to))
				x.want(c.rows...)
				stays := strings.Contains(x.files(), before)
				tab, err := delta.Open(ctx, x.b, "silver/t")
				if err != nil {
					t.Fatal(err)
				}

				s, err := tab.Snapshot(ctx)
				if err != nil {
					t.Fatal(err)
				}
				widened := compatibility == "full" && !c.rewrites
				if stays != widened || s.Protocol.Has(delta.FeatureTypeWidening) != widened || s.PropertyIs(delta.PropEnableTypeWidening) != widened {
					t.Fatalf("the first file stays: %t; protocol %+v", stays, s.Protocol)
				}

				f := s.Schema().Fields[s.Schema().Index("v")]
				if got := string(f.Metadata["delta.typeChanges"]); (got != "") != widened || (widened &&
					!strings.Contains(got, `"fromType":"`+c.from.String())) {
					t.Fatalf("type changes %s", got)
				}

				// Merges and compactions read old rows as the new type.
				x.reopen(set)
				u := typed(uOp, 3, 1, connectors.UnavailableValue(), c.to)
				x.merge(u)
				x.want(c.rows...)
			})
		}
	}
}

// files are the paths of the table's data files.
func (x *bench) files() string {
	x.t.Helper()
	tab, err := delta.Open(context.Background(), x.b, "silver/t")
	if err != nil {
		x.t.Fatal(err)
	}

	s, err := tab.Snapshot(context.Background())
	if err != nil {
		x.t.Fatal(err)
	}
	var out []string
	for a := range s.Files() {
		out = append(out, a.Path)
	}
	return strings.Join(out, " ")
}

// A date that identifies rows or partitions the table stays a date when its source becomes a timestamp. Midnights convert to
// dates; other times are rescued, or are dead letters if the column is the key.
func TestIdentifyingDatesStayDates(t *testing.T) {
	t.Parallel()
	date, local := schema.Of(schema.Date), schema.Of(schema.TimestampNTZ)
	day := connectors.Int(schema.Date, 20443)
	midnight := connectors.Int(schema.TimestampNTZ, 20443*86400e6)

	later := connectors.Int(schema.TimestampNTZ, 1766300000123456)
	for _, scd := range []int{1, 2} {
		x := newBench(t, func(k *config.Sink) { k.SilverSCDType, k.SilverPartitionBy = scd, []string{"v"} })
		x.merge(typed(cOp, 1, 1, day, date))
		x.merge(typed(uOp, 2, 1, midnight, local), typed(cOp, 3, 2, later, local))
		x.wantCurrent(scd, `{"id":1,"v":"2025-12-21"}`, `{"id":2,"v":null}`)
		y := newBench(t, func(k *config.Sink) { k.SilverSCDType, k.SilverKeys = scd, []string{"v"} })
		y.merge(typed(cOp, 1, 1, day, date))
		y.merge(typed(uOp, 2, 5, midnight, local), typed(cOp, 3, 2, later, local))
		y.wantCurrent(scd, `{"id":5,"v":"2025-12-21"}`)
		if len(y.letters) != 1 {
			t.Errorf("SCD %d: %v", scd, y.letters)
		}

		z := newBench(t, func(k *config.Sink) { k.SilverSCDType = scd })
		bare := func(c connectors.Change, before connectors.Row) connectors.Change {
			c.Key = connectors.Row{}
			if !before.IsZero() {
				c.Before, c.BeforeQuality = before, connectors.BeforeFull
			}
			return c
		}

		z.merge(bare(typed(cOp, 1, 1, day, date), connectors.Row{}))
		z.merge(bare(typed(uOp, 2, 1, later, local), typed(cOp, 0, 1, midnight, local).After))
		z.wantCurrent(scd, `{"id":1,"v":null}`)
		if !z.has(`"_rescued_data":"{\"v\":\"2025-12-21T06:53:20.123456\"}"`) {
			t.Errorf("SCD %d: %v", scd, canonicalRows(t, z.b, "silver/t"))
		}
	}
}

// A column that grows while the table is made has no files to rewrite.
func TestTypesGrowInTheFirstBatch(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(typed(cOp, 1, 1, connectors.Int(schema.Integer, -7), schema.Of(schema.Integer)),
		typed(cOp, 2, 2, long(1<<40), schema.Of(schema.Long)))
	x.merge(typed(cOp, 3, 3, long(5), schema.Of(schema.Long)))
	x.want(`{"id":1,"v":-7}`, `{"id":2,"v":1099511627776}`, `{"id":3,"v":5}`)
}

// Without schemas NaN and the infinities come as texts: they belong into a column of doubles.
func TestDoublesThatAreTexts(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "v", connectors.Float(0.5)))
	x.merge(rec(cOp, 2, 2, "v", connectors.Text("NaN")), rec(cOp, 3, 3, "v", connectors.Text("Infinity")),
		rec(cOp, 4, 4, "v", connectors.Text("-Infinity")), rec(cOp, 5, 5, "v", connectors.Text("nan?")))
	x.want(`{"id":1,"v":0.5}`, `{"id":2,"v":"NaN"}`, `{"id":3,"v":"Infinity"}`, `{"id":4,"v":"-Infinity"}`, `{"id":5,"v":null}`)
}

// A string that reads NaN is still a string: a file that has it as its minimum can be committed.
func TestTextsThatReadNaN(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(rec(cOp, 1, 1, "v", connectors.Text("NaN")))
	x.want(`{"id":1,"v":"NaN"}`)
}

// Once a column has widened, a keyless row with a rescued value equals the row that stores the value. A delete removes it, and
// the index agrees with the table, also after a compaction.
func TestColumnsWithoutKeyGrowLater(t *testing.T) {
	t.Parallel()
	integer, long8 := schema.Of(schema.Integer), schema.Of(schema.Long)
	event := func(op connectors.Op, off, id int64, v connectors.Value, typ schema.Type) connectors.Change {
		c := typed(uOp, off, id, v, typ)
		c.Op = op
		c.Key = (connectors.Row{})
		if op == dOp {
			c.Before = c.After
			c.After = connectors.Row{}
			c.BeforeQuality = connectors.BeforeFull
		}
		return c
	}

	for _, name := range []string{"widest", "full", "widest in runs", "full in runs"} {
		t.Run(name, func(t *testing.T) {
			compatibility, inRuns := strings.CutSuffix(name, " in runs")
			x := newBench(t, func(k *config.Sink) { k.EvolveWiden = "ignore" })
			x.merge(event(cOp, 1, 1, connectors.Int(schema.Integer, 1), integer), event(cOp, 2, 2, long(1<<40), long8),
				event(cOp, 3, 3, long(1<<41), long8), event(cOp, 4, 4, long(1<<42), long8))
			if inRuns {
				x.runsIn = t.TempDir()
			}

			set := func(k *config.Sink) { k.SilverCompatibility = compatibility }
			x.reopen(set)
			x.merge(event(cOp, 5, 5, long(1<<43), long8), event(dOp, 6, 2, long(1<<40), long8))
			x.merge(event(dOp, 7, 3, long(1<<41), long8))

			for range 2 {
				if err := x.m.Scrub(context.Background(), math.MaxInt); err != nil {
					t.Fatal(err)
				}
				if n := x.m.Stats().Rows; n != 3 {
					t.Errorf("%d rows", n)
				}
				maintain(t, x)
				x.reopen(set)
				x.merge(event(cOp, 8, 8, long(8), long8), event(dOp, 9, 8, long(8), long8))
			}

			x.merge(event(dOp, 10, 4, long(1<<42), long8))
			x.want(`{"id":1,"v":1}`, `{"id":5,"v":8796093022208}`)
		})
	}
}
