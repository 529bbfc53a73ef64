package foreign

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
)

// widen changes the type of a column without rewriting its files.
func widen(to schema.Type, from, name string) func(m *delta.Metadata, sc *schema.Schema) {
	return func(_ *delta.Metadata, sc *schema.Schema) {
		f := &sc.Fields[sc.Index(name)]
		text, err := json.Marshal([]map[string]string{{"fromType": from, "toType": to.String()}})
		if err != nil {
			panic(err)
		}
		f.Type, f.Metadata = to, map[string]json.RawMessage{"delta.typeChanges": text}
	}
}

func schemaTables() []table {
	nameMode := func() map[string]string { return withDVs(delta.PropColumnMappingMode, "name") }
	spaced := func() schema.Schema {
		return schemaOf(col("a b", of(schema.String)), col("c,d;e", schema.StructOf(col("in ner", of(schema.Long)), col("x", of(schema.String)))),
			col("p p", of(schema.String)),
			col("m", schema.MapOf(of(schema.String), schema.StructOf(col("k k", of(schema.Date))))))
	}

	rename := func(k *kit) {
		k.add(10, 0, 1).del(4, 1, 2)
		k.metadata(func(_ *delta.Metadata, sc *schema.Schema) { sc.Fields[1].Name = "renamed (now)" })
		k.add(5, 2)
		k.metadata(func(_ *delta.Metadata, sc *schema.Schema) { sc.Fields = slices.Delete(sc.Fields, 2, 3) })
		k.add(5, 1).checkpoint(delta.CheckpointV1).add(2, 2)
	}

	return []table{
		{
			name: "timestamp-ntz",
			sc: schemaOf(col("local", of(schema.TimestampNTZ)),
				col("st", schema.StructOf(col("l", schema.ArrayOf(of(schema.TimestampNTZ)))))),
			fill:  func(k *kit) { k.add(40) },
			where: []string{"local = '2023-11-14T22:13:20.123456'", "local < '1970-01-01T00:00:00'"},
		},
		{name: "mapping-name", sc: spaced(), conf: nameMode(), all: true, fill: rename, refused: polarsNoMapping},
		{
			name:    "mapping-name-partitioned",
			sc:      spaced(),
			parts:   []string{"p p"},
			conf:    nameMode(),
			fill:    rename,
			refused: polarsNoMapping,
			wrong:   map[string]string{"duckdb": `"p p":null`},
		},
		{name: "mapping-id", sc: spaced(), conf: withDVs(delta.PropColumnMappingMode, "id"), fill: rename, refused: polarsNoMapping},
		{
			name: "added-columns",
			sc:   smallSchema(),
			all:  true,
			fill: func(k *kit) {
				k.add(10)
				k.metadata(func(_ *delta.Metadata, sc *schema.Schema) {
					sc.Fields = append(sc.Fields, col("new", of(schema.String)), nested()[3])
				})
				k.add(10)
				k.metadata(func(_ *delta.Metadata, sc *schema.Schema) {
					sc.Fields = slices.Insert(sc.Fields, 1, col("first", of(schema.Double)))
				})
				k.add(10).checkpoint(delta.CheckpointV1).add(1)
			},
			where: []string{"new IS NULL", "new = 'plain'", "first > 1"},
		},
		{
			name: "widened",
			sc: schemaOf(col("b", of(schema.Byte)), col("i", of(schema.Integer)), col("f", of(schema.Float)),
				col("d", schema.DecimalOf(10, 2)), col("day", of(schema.Date))),
			conf:    withDVs(delta.PropEnableTypeWidening, "true"),
			refused: noWidening,
			fill: func(k *kit) {
				k.add(20).del(6, 2, 1)
				k.metadata(widen(of(schema.Short), "byte", "b")).metadata(widen(of(schema.Long), "integer", "i")).metadata(widen(of(schema.Double),
					"float", "f"))
				k.metadata(widen(schema.DecimalOf(14, 4), "decimal(10,2)", "d")).metadata(widen(of(schema.TimestampNTZ), "date", "day"),
					delta.FeatureTimestampNTZ)
				k.add(20).checkpoint(delta.CheckpointV1).del(5, 1, 2)
			},
			where: []string{"i = 2147483647", "d < -9999"},
		},
		{
			name: "in-commit-timestamps",
			sc:   smallSchema(),
			conf: withDVs(delta.PropEnableICT, "true"),
			all:  true,
			fill: func(k *kit) {
				k.add(5).add(5).del(3, 0, 1).checkpoint(delta.CheckpointV1).add(1)
			},
		},
		{
			name: "in-commit-timestamps-later",
			sc:   smallSchema(),
			conf: withDVs(),
			all:  true,
			fill: func(k *kit) {
				k.add(5).add(5)
				k.metadata(func(m *delta.Metadata, _ *schema.Schema) { m.Configuration[delta.PropEnableICT] = "true" })
				k.add(5).checkpoint(delta.CheckpointV1).add(1)
			},
		},
		{
			name: "everything",
			sc:   func() schema.Schema { s := spaced(); s.Fields = append(s.Fields, ntzSchema().Fields...); return s }(),
			conf: withDVs(delta.PropColumnMappingMode, "name", delta.PropEnableICT, "true", delta.PropEnableCDF, "true",
				delta.PropCheckpointPolicy, "v2"),
			fill:    func(k *kit) { k.add(10, 0).del(4, 1, 1).checkpoint(delta.CheckpointAuto).add(5, 0).del(7, 2, 1) },
			refused: polarsNoMapping,
		},
	}
}

func feedTables() []table {
	update := func(k *kit) {
		// An update of the first file's rows 0 and 2 with change rows, as silver writes one.
		a := k.files()[0]
		sc, err := rows.DataSchema(k.s)
		k.must(err)
		old := []int{0, 2}
		var list []changeRow
		d, _, err := dv.Write(k.ctx, k.tab.Bucket(), k.tab.Path(), []*roaring64.Bitmap{roaring64.BitmapOf(0, 2)})
		k.must(err)
		from := k.next
		b := k.write(len(old), 0, rows.WriteOptions{})
		row := func(id, seed int) []connectors.Value {
			out := []connectors.Value{connectors.Int(schema.Long, int64(id))}
			for c := 1; c < len(sc.Fields); c++ {
				out = append(out, value(sc.Fields[c].Type, sc.Fields[c].Nullable, seed+c))
			}
			return out
		}

		for i, id := range old {
			list = append(list, changeRow{row(id, id), cdf.PreUpdate}, changeRow{row(from+i, from+i), cdf.PostUpdate})
		}
		c := k.tab.NewCommit(k.s)
		c.SetDV(a, d[0])
		c.Append(b)
		c.AppendCDC(k.changes(sc, k.partition(0), list...))
		k.do(c, "UPDATE")
	}

	sc := func() schema.Schema {
		s := ntzSchema()
		s.Fields = append(s.Fields, col("p", of(schema.Long)))
		return s
	}

	return []table{
		{
			name: "feed",
			sc:   ntzSchema(),
			conf: withDVs(delta.PropEnableCDF, "true"),
			fill: func(k *kit) {
				k.add(10) // 1
				update(k) // 2
				k.add(5)  // 3
				k.del(3, 1, 1)
				c := k.tab.NewCommit(k.s)
				c.Append(k.write(4, 0, rows.WriteOptions{}))
				k.do(c, "WRITE")
				c = k.tab.NewCommit(k.s)
				c.Remove(k.files()[len(k.files())-1])
				k.do(c, "DELETE")
			},
			cdf: [][2]int64{{0, 6}, {2, 2}, {4, 6}},
		},
		{
			name: "feed-of-a-removed-file-with-vector",
			sc:   ntzSchema(),
			conf: withDVs(delta.PropEnableCDF, "true"),
			fill: func(k *kit) {
				k.add(10).del(3, 1, 1)
				k.do(removed(k, 1), "DELETE")
			},
			cdf: [][2]int64{{1, 3}},
		},
		{
			name:  "feed-partitioned",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(delta.PropEnableCDF, "true"),
			fill: func(k *kit) {
				k.add(10, 0)
				update(k)
				k.add(5, 1, 5).checkpoint(delta.CheckpointV1)
				k.del(3, 1, 1)
				_, err := optimize.Run(k.ctx, k.tab, optimize.Options{})
				k.must(err)
				k.s = k.tab.Cached()
				k.add(1, 2)
			},
			cdf: [][2]int64{{0, 4}, {1, 2}},
		},
	}
}

func maintainedTables() []table {
	fill := func(k *kit) {
		k.plain = true
		for i := range 6 {
			k.add(10, i%3)
		}
		k.del(4, 1, 2)
	}

	sc := func() schema.Schema {
		s := ntzSchema()
		s.Fields = append(s.Fields, col("p", of(schema.String)))
		return s
	}

	later := func() time.Time { return time.Now().Add(30 * 24 * time.Hour) }
	return []table{
		{
			name:  "optimized",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(),
			all:   true,
			fill: func(k *kit) {
				fill(k)
				r, err := optimize.Run(k.ctx, k.tab, optimize.Options{})
				k.must(err)
				if r.Bins == 0 {
					k.Fatal("optimize did nothing")
				}
				k.s = k.tab.Cached()
				k.add(3, 1).del(5, 2, 1)
			},
		},
		{
			name:  "purged",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(),
			all:   true,
			fill: func(k *kit) {
				fill(k)
				r, err := optimize.Purge(k.ctx, k.tab, optimize.Options{})
				k.must(err)
				if r.RowsPurged == 0 {
					k.Fatal("purge did nothing")
				}
				k.s = k.tab.Cached()
			},
		},
		{
			name:  "vacuumed",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(),
			fill: func(k *kit) {
				fill(k)
				_, err := optimize.Run(k.ctx, k.tab, optimize.Options{})
				k.must(err)
				k.s = k.tab.Cached()
				k.del(3, 0, 1)
				o := vacuum.Options{Now: later}
				plan, err := vacuum.Make(k.ctx, k.s, o)
				k.must(err)
				r, err := vacuum.Execute(k.ctx, k.tab, plan, o)
				k.must(err)
				if r.Deleted == 0 {
					k.Fatal("vacuum deleted nothing")
				}
			},
		},
		{
			name:  "cleaned-log",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(),
			fill: func(k *kit) {
				fill(k)
				k.checkpoint(delta.CheckpointV1).add(2, 1)
				plan, err := k.tab.PlanCleanup(k.ctx, k.s, time.Now().Add(60*24*time.Hour))
				k.must(err)
				n, err := k.tab.Cleanup(k.ctx, plan)
				k.must(err)
				if n == 0 {
					k.Fatal("nothing was cleaned up")
				}
			},
		},
		{
			name:  "replaced",
			sc:    sc(),
			parts: []string{"p"},
			conf:  withDVs(),
			all:   true,
			fill: func(k *kit) {
				fill(k)
				c := k.tab.NewCommit(k.s)
				for _, a := range k.files() {
					c.Remove(a)
				}
				c.Append(k.write(7, 1, rows.WriteOptions{}))
				k.do(c, "WRITE")
			},
		},
	}
}
