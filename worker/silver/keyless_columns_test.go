package silver_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// unkeyed returns an insert or a delete of a table without a key. Its row has the column id and some others.
func unkeyed(op connectors.Op, off, id int64, columns ...any) connectors.Change {
	c := rec(cOp, off, id, columns...)
	c.Key = connectors.Row{}
	if op == dOp {
		c.Op, c.BeforeQuality = dOp, connectors.BeforeFull
		c.Before, c.After = c.After, connectors.Row{}
	}
	return c
}

// inAnyBatches merges changes into new tables with and without history, cut at each choice of places, and checks their current rows.
func inAnyBatches(t *testing.T, set func(*config.Sink), changes []connectors.Change, want string) {
	t.Helper()
	for _, scd := range []int{1, 2} {
		for cuts := range 1 << (len(changes) - 1) {
			configure := func(c *config.Sink) { c.SilverSCDType = scd; set(c) }
			x := newBench(t, configure)
			x.mergeCut(cuts, configure, changes)
			expect.Equal(t, x.currentRows(scd), want, "SCD", scd, "cuts", cuts)
		}
	}
}

func unchanged(*config.Sink) {}

func TestEqualJSONIsEqualWithoutAKey(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		stored, removed string
		isEqual         bool
	}{
		{`{"to": "Graz", "sizes": [1, 2]}`, `{"to":"Graz","sizes":[1,2]}`, true},
		{`[{"b": 1e20, "a": "é/"}]`, `[{"a":"\u00e9\/","b":100000000000000000000}]`, true},
		{`[0.0001]`, `[1.0E-4]`, true},
		{`["a b"]`, `["ab"]`, false},
		{`[9007199254740993]`, `[9007199254740992]`, false},
		{`[1, 2]`, `[2,1]`, false},
		{`[no JSON]`, `[noJSON]`, false},
	} {
		for _, scd := range []int{1, 2} {
			for cuts := range 2 {
				set := func(conf *config.Sink) { conf.SilverSCDType = scd }
				x := newBench(t, set)
				x.mergeCut(cuts, set, []connectors.Change{unkeyed(cOp, 1, 1, "j", text(c.stored)), unkeyed(dOp, 2, 1, "j", text(c.removed))})
				expect.Equal(t, x.currentRows(scd) == "", c.isEqual, c, scd, cuts)
			}
		}
	}
}

func TestATableKeepsItsRulesAndGetsNewOnesOnlyIfItMay(t *testing.T) {
	t.Parallel()

	x := &bench{t: t, b: mem.New("lake")}
	asked := 0
	options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: sinkConfig()}
	options.MayUseNewForms = func() bool { asked++; return false }
	x.m = expect.Must(silver.Open(t.Context(), options))
	x.merge(unkeyed(cOp, 1, 1, "j", text("[1, 2]")), unkeyed(cOp, 2, 2, "j", text("[1, 2]")))
	expect.Equal(t, x.m.Snap.Metadata.Configuration[lakeformat.PropRules], "")

	x.reopen(nil)
	x.merge(unkeyed(dOp, 3, 1, "j", text("[1, 2]")), unkeyed(dOp, 4, 2, "j", text("[1,2]")))
	x.want(`{"id":2,"j":"[1, 2]"}`)

	options.Path = "silver/keyed"
	x.m = expect.Must(silver.Open(t.Context(), options))
	x.merge(rec(cOp, 1, 1))
	expect.Equal(t, asked, 1, "a table with a key needs no new form")
}

func TestARemovalMatchesTheColumnsThatBothHave(t *testing.T) {
	t.Parallel()

	null := connectors.NullValue()
	for name, c := range map[string]struct {
		changes []connectors.Change
		want    string
	}{
		"dropped": {
			[]connectors.Change{unkeyed(cOp, 1, 1, "a", long(1)), unkeyed(cOp, 2, 2, "a", long(2)), unkeyed(dOp, 3, 1)},
			"id=2 a=2\n",
		},
		"added with a default": {
			[]connectors.Change{unkeyed(cOp, 1, 1), unkeyed(cOp, 2, 2, "a", long(2)), unkeyed(dOp, 3, 1, "a", long(7))},
			"id=2 a=2\n",
		},
		"renamed": {
			[]connectors.Change{unkeyed(cOp, 1, 1, "a", long(1)), unkeyed(dOp, 2, 1, "b", long(1))},
			"",
		},
		"an equal row comes first": {
			[]connectors.Change{unkeyed(cOp, 1, 1, "a", long(1)), unkeyed(cOp, 2, 1), unkeyed(dOp, 3, 1)},
			"id=1 a=1\n",
		},
		"a repeat removes no second row": {
			[]connectors.Change{
				unkeyed(cOp, 1, 1, "a", long(1)), unkeyed(cOp, 2, 1, "a", long(2)), unkeyed(dOp, 3, 1),
				unkeyed(dOp, 3, 1), unkeyed(cOp, 1, 1, "a", long(1)),
			},
			"id=1 a=2\n",
		},
		"the delete overtakes the insert": {
			[]connectors.Change{at(unkeyed(dOp, 3, 1), 1), unkeyed(cOp, 1, 1, "a", long(1)), unkeyed(cOp, 2, 1, "a", long(2))},
			"id=1 a=2\n",
		},
		"the delete overtakes the insert from before the column": {
			[]connectors.Change{unkeyed(cOp, 1, 2), at(unkeyed(dOp, 3, 1, "a", long(7)), 1), unkeyed(cOp, 2, 1)},
			"id=2 a=null\n",
		},
		"the delete overtakes the update that fills the column": {
			[]connectors.Change{
				unkeyed(cOp, 1, 1), at(unkeyed(dOp, 4, 1, "a", long(7)), 1), unkeyed(dOp, 2, 1, "a", null), unkeyed(cOp, 3, 1, "a", long(7)),
			},
			"",
		},
		"a waiting NULL is a difference": {
			[]connectors.Change{
				unkeyed(cOp, 1, 2), at(unkeyed(dOp, 4, 1, "a", null), 1), unkeyed(cOp, 2, 1, "a", long(5)), unkeyed(cOp, 3, 1, "a", null),
			},
			"id=1 a=5\nid=2 a=null\n",
		},
		"a NULL of its own is a difference": {
			[]connectors.Change{
				unkeyed(cOp, 1, 2), unkeyed(cOp, 2, 3, "a", long(3)), unkeyed(cOp, 3, 1, "a", null),
				unkeyed(dOp, 5, 1, "a", long(7)), at(unkeyed(cOp, 4, 1, "a", long(7)), 1),
			},
			"id=1 a=null\nid=2 a=null\nid=3 a=3\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inAnyBatches(t, unchanged, c.changes, c.want)
		})
	}
}

func TestTheHashesWithoutADroppedColumnCountAsBuffers(t *testing.T) {
	t.Parallel()

	const rows = 1000
	x := newBench(t, unchanged)
	var inserts []connectors.Change
	for id := range int64(rows) {
		inserts = append(inserts, unkeyed(cOp, id+1, id, "a", long(id)))
	}
	x.merge(inserts...)
	x.m.ReleaseBuffers()

	x.merge(unkeyed(dOp, rows+1, 0))
	expect.Equal(t, x.m.BufferBytes() >= 8*rows, true, x.m.BufferBytes())
	x.m.ReleaseBuffers()
	expect.Equal(t, x.m.BufferBytes(), 0)
}

// TestKeylessMigrationLaws checks that a table without a key has as many rows of each id as its source, whose other columns come and go,
// and whose JSON has several spellings.
func TestKeylessMigrationLaws(t *testing.T) {
	t.Parallel()

	dir := t.TempDir()
	rapid.Check(t, func(r *rapid.T) {
		type row struct {
			id     int64
			values map[string]int64
		}

		columns := map[string]bool{"a": true}
		var rows []row
		var changes []connectors.Change
		var layouts []string
		emit := func(op connectors.Op, of row) {
			// If an earlier set of columns returns, an equal row may be another one than the source has deleted.
			layout := fmt.Sprint(columns)
			if i := slices.Index(layouts, layout); i >= 0 && i < len(layouts)-1 {
				columns[fmt.Sprint("d", len(changes))] = true
			}
			layouts = slices.Compact(append(layouts, fmt.Sprint(columns)))

			spelling := rapid.SampledFrom([]string{`{"n": %d, "s": "é"}`, `{"s":"\u00e9","n":%d}`}).Draw(r, "JSON")
			pairs := []any{"j", text(fmt.Sprintf(spelling, of.id))}
			for _, name := range slices.Sorted(maps.Keys(columns)) {
				pairs = append(pairs, name, long(of.values[name])) // Older rows have the default 0.
			}
			changes = append(changes, unkeyed(op, int64(len(changes)+1), of.id, pairs...))
		}

		for step := range rapid.IntRange(2, 30).Draw(r, "steps") {
			switch kind := rapid.IntRange(0, 9).Draw(r, "kind"); {
			case kind == 0:
				columns[fmt.Sprint("c", step)] = true
			case kind == 1 && len(columns) > 0:
				delete(columns, rapid.SampledFrom(slices.Sorted(maps.Keys(columns))).Draw(r, "dropped"))
			case kind < 6 && len(rows) > 0:
				i := rapid.IntRange(0, len(rows)-1).Draw(r, "deleted")
				emit(dOp, rows[i])
				rows = slices.Delete(rows, i, i+1)
			default:
				added := row{rapid.Int64Range(1, 3).Draw(r, "id"), map[string]int64{}}
				for name := range columns {
					added.values[name] = added.id
				}
				emit(cOp, added)
				rows = append(rows, added)
			}
		}

		if len(changes) == 0 {
			return
		}

		conf := sinkConfig()
		conf.SilverSCDType = rapid.SampledFrom([]int{1, 2}).Draw(r, "scd")
		conf.SilverMergeMode = rapid.SampledFrom([]string{"deletion-vectors", "copy-on-write"}).Draw(r, "mode")
		b := mem.New("lake")
		run := &simRun{t: r, rng: rand.New(rand.NewPCG(rapid.Uint64().Draw(r, "seed"), 1)), conf: conf, b: b, restarts: true}
		if rapid.Bool().Draw(r, "on disk") {
			run.spill = dir
		}
		run.merge("bronze/t", slices.Concat(changes, changes))

		want := map[string]int{}
		for _, left := range rows {
			want[fmt.Sprint("id=", left.id)]++
		}

		got := map[string]int{}
		for line := range strings.Lines((&bench{t: t, b: b}).currentRows(conf.SilverSCDType)) {
			got[strings.Fields(line)[0]]++
		}
		if !maps.Equal(got, want) {
			r.Fatalf("got %v, want %v", got, want)
		}
	})
}

// TestKeylessAddedColumnLaws checks that rows with unique IDs survive a new column, however the partitions of their events are interleaved.
func TestKeylessAddedColumnLaws(t *testing.T) {
	t.Parallel()

	rapid.Check(t, func(r *rapid.T) {
		values := []connectors.Value{connectors.NullValue(), long(7), long(8)}
		values = values[rapid.IntRange(0, 1).Draw(r, "not null"):]
		byDefault := values[0]
		steps := rapid.IntRange(2, 24).Draw(r, "steps")
		addedAt := rapid.IntRange(0, steps-1).Draw(r, "added at")

		rows := map[int64]connectors.Value{}
		parts := make([][]connectors.Change, 3)
		offset := int64(1)
		emit := func(step int, op connectors.Op, id int64) {
			offset++
			c := unkeyed(op, offset, id)
			if step >= addedAt {
				c = unkeyed(op, offset, id, "a", rows[id])
			}
			p := rapid.IntRange(0, len(parts)-1).Draw(r, "partition")
			parts[p] = append(parts[p], at(c, int32(p)))
		}

		for step := range steps {
			id := rapid.Int64Range(1, 3).Draw(r, "id")
			if _, exists := rows[id]; exists {
				emit(step, dOp, id)
				delete(rows, id)
				continue
			}

			rows[id] = byDefault
			if step >= addedAt {
				rows[id] = rapid.SampledFrom(values).Draw(r, "value")
			}
			emit(step, cOp, id)
		}

		conf := sinkConfig()
		conf.SilverSCDType = rapid.SampledFrom([]int{1, 2}).Draw(r, "scd")
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(r, "seed"), 1))
		b := mem.New("lake")
		run := &simRun{t: r, rng: rng, conf: conf, b: b, restarts: true, batch: 6}
		in := append([]connectors.Change{unkeyed(cOp, 1, 0)}, interleaveParts(rng, parts)...)
		run.merge("bronze/t", in)

		want := []string{"id=0"}
		for _, id := range slices.Sorted(maps.Keys(rows)) {
			want = append(want, fmt.Sprint("id=", id))
		}

		var got []string
		for line := range strings.Lines((&bench{t: t, b: b}).currentRows(conf.SilverSCDType)) {
			got = append(got, strings.Fields(line)[0])
		}
		if !slices.Equal(got, want) {
			r.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestASecondSnapshotOfPostgresReplacesRowsWithoutAKey(t *testing.T) {
	t.Parallel()

	for _, setting := range []string{"silver.scd.type=1", "silver.scd.type=2"} {
		for _, order := range [][]int32{nil, {1, 2, 0}, {0, 2, 1}} {
			s := blockingSource{newWatched(t, setting), "postgresql", false}
			s.deliver(s.snapshotOf(6, 100, 0, 10), order, false)
			s.merge(s.event("c", "false", 200, 7, 20), s.event("c", "false", 210, 2, 21))
			s.expect("a new table", 8)

			s.deliver(s.snapshotOf(3, 500, 0, 300), order, false)
			s.expect("a quiet snapshot", 3)
			s.merge(at(s.event("c", "false", 300, 1, 30), 3))
			s.expect("an older insert is late", 3)
			s.merge(at(s.event("c", "false", 400, 9, 301), 3))
			s.expect("a transaction was open", 4)
		}
	}
}

func TestASecondSnapshotOfPostgresIsLimitedAndReportsOverlaps(t *testing.T) {
	t.Parallel()

	s := blockingSource{newWatched(t), "postgresql", false}
	s.merge(s.snapshotOf(60, 100, 0, 10)...)
	s.merge(s.snapshotOf(3, 500, 0, 300)...)
	s.expect("most rows are missing", 63, "snapshot-running", "57")

	s = blockingSource{newWatched(t, "silver.snapshot.sweep=false"), "postgresql", false}
	s.merge(s.snapshotOf(3, 100, 0, 10)...)
	s.merge(s.snapshotOf(3, 500, 0, 300)...)
	s.expect("sweeps are off", 6)

	insert := s.event("c", "false", 600, 2, 299)
	removal := s.event("c", "false", 400, 2, 301)
	removal.Op, removal.BeforeQuality = dOp, connectors.BeforeFull
	removal.Before, removal.After = removal.After, connectors.Row{}

	for rows, overlap := range map[int]connectors.Change{4: insert, 3: removal} {
		s = blockingSource{newWatched(t), "postgresql", false}
		s.merge(s.snapshotOf(3, 100, 0, 10)...)
		s.merge(s.snapshotOf(3, 500, 0, 300)...)
		s.merge(at(overlap, 3))
		s.expect("a change overlaps", rows, "appear twice")
		s.merge(s.snapshotOf(3, 900, 0, 400)...)
		s.expect("a quiet snapshot follows", 3)
	}
}
