package silver_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

// seqRec returns a change that is ordered by column v alone, not by position or offset.
func seqRec(op connectors.Op, off, id, v int64) connectors.Change {
	c := rec(connectors.Insert, off, id, "v", long(v), "a", long(v*10))
	c.Op = op
	c.Position = benchPosition(uint64(1e6-off), 2)
	c.PosQuality = connectors.Exact
	if op == connectors.Delete {
		c.Before = c.After
		c.BeforeQuality = connectors.BeforeFull
		c.After = connectors.Row{}
	}

	return c
}

// With silver.sequence.by the highest value wins, regardless of positions and offsets. A delete has its row's value, and the
// later offset breaks ties.
func TestSequenceBy(t *testing.T) {
	t.Parallel()
	by := func(c *config.Sink) { c.SilverSequenceBy = []string{"v"} }
	x := newBench(t, by)
	x.merge(seqRec(cOp, 1, 1, 5))
	x.merge(seqRec(uOp, 2, 1, 3))
	x.want(`{"a":50,"id":1,"v":5}`)
	x.merge(seqRec(dOp, 3, 1, 5))
	x.want()
	x.merge(seqRec(uOp, 4, 1, 4))
	x.want()
	x.merge(seqRec(cOp, 5, 1, 7), seqRec(cOp, 6, 2, 1), seqRec(uOp, 7, 2, 1))
	x.want(`{"a":10,"id":2,"v":1}`, `{"a":70,"id":1,"v":7}`)

	// A delete without a before image sorts after what precedes it in its partition.
	bare := seqRec(dOp, 8, 1, 0)
	bare.Before, bare.BeforeQuality = connectors.Row{}, connectors.BeforeNone
	x.merge(bare)
	x.want(`{"a":10,"id":2,"v":1}`)
	x.merge(seqRec(uOp, 9, 1, 6))
	x.want(`{"a":10,"id":2,"v":1}`)

	// A PostgreSQL before image with a NULL may contain filler values. Only values that cannot be fillers count.
	partial := seqRec(dOp, 11, 2, 1)
	partial.BeforeQuality = connectors.BeforePartial
	x.merge(seqRec(uOp, 10, 2, 2))
	x.merge(partial)
	x.want(`{"a":20,"id":2,"v":2}`)

	// The topic got more partitions since the row came.
	moved := seqRec(dOp, 13, 3, 0)
	moved.Before, moved.BeforeQuality = connectors.Row{}, connectors.BeforeNone
	x.merge(at(seqRec(cOp, 12, 3, 5), 1))
	x.merge(moved)
	x.want(`{"a":20,"id":2,"v":2}`)
	if _, err := openErr(x.b, sinkConfig()); err == nil || !strings.Contains(err.Error(), "silver.sequence.by") {
		t.Fatalf("%v", err)
	}
	if _, err := admin.RaiseEpoch(context.Background(), x.b, "silver/t", "c", ""); err == nil ||
		!strings.Contains(err.Error(), "silver.sequence.by") {
		t.Fatalf("an epoch that would change nothing: %v", err)
	}
}

func TestInfinityIsTheLatestTimeInASequence(t *testing.T) {
	t.Parallel()
	change := func(off int64, at connectors.Value) connectors.Change {
		c := rec(uOp, off, 1, "at", at, "a", long(off))
		c.After.Shape.Types = []schema.Type{schema.Of(schema.Long), schema.Of(schema.Date), schema.Of(schema.Long)}
		return c
	}

	finite := connectors.Int(schema.Date, 20000)
	infinite := change(2, finite)
	column := infinite.After.Shape.Index("at")
	infinite.After.Values[column] = connectors.NullValue()
	infinite.After.Rescue(connectors.Rescued{Column: column, Text: "infinity"})

	x := newBench(t, func(c *config.Sink) { c.SilverSequenceBy = []string{"at"} })
	x.merge(change(1, finite))
	x.merge(infinite)
	x.merge(change(3, finite))
	x.want(`{"a":2,"at":"9999-12-31","id":1}`)
}

func TestATruncateSparesTheLaterRowsOfOtherPartitions(t *testing.T) {
	t.Parallel()
	x := newBench(t, func(c *config.Sink) { c.SilverSequenceBy = []string{"v"} })

	// Each change was committed in the second that its offset gives.
	x.merge(seqRec(cOp, 1, 1, 1), at(seqRec(cOp, 2, 2, 1), 1), at(seqRec(cOp, 5, 5, 1), 1))
	x.merge(at(seqRec(cOp, 6, 6, 1), 1), truncateAt(5), at(seqRec(cOp, 3, 3, 1), 2), seqRec(cOp, 7, 7, 1))
	x.want(seqLine(5, 1), seqLine(6, 1), seqLine(7, 1))
}

func seqLine(id, v int64) string { return fmt.Sprintf(`{"a":%d,"id":%d,"v":%d}`, v*10, id, v) }

func openErr(b objstore.Bucket, conf *config.Sink) (*silver.Merger, error) {
	return silver.Open(context.Background(), silver.Options{Bucket: b, Path: "silver/t", Connector: conf.Name, Config: conf})
}

func TestSequenceByAnyOrder(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 2))
		want := map[int64]int64{}
		var in []connectors.Change
		for i := range int64(rapid.IntRange(1, 60).Draw(t, "events")) {
			id := rng.Int64N(6)
			in = append(in, seqRec(uOp, 0, id, i))
			want[id] = i
		}

		rng.Shuffle(len(in), func(i, j int) { in[i], in[j] = in[j], in[i] })
		for i := range in {
			r := *in[i].Record
			r.Offset = int64(i)
			in[i].Record = &r
		}

		for _, scd := range []int{1, 2} {
			conf := sinkConfig()
			conf.SilverSequenceBy, conf.SilverSCDType = []string{"v"}, scd
			r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), restarts: true}
			r.merge("bronze/t", in)

			n := 0
			for _, l := range canonicalRows(fataler{t}, r.b, "silver/t") {
				if scd == 2 && !strings.Contains(l, `"__END_AT":null`) {
					continue
				}

				n++
				ok := false
				for id, v := range want {
					ok = ok || dataOnly(t, l) == seqLine(id, v)
				}
				if !ok {
					t.Fatalf("scd %d: %s", scd, l)
				}
			}

			if n != len(want) {
				t.Fatalf("scd %d: %d rows, want %d", scd, n, len(want))
			}
		}
	})
}

// Rows of a snapshot have no position in common under silver.sequence.by: its end says nothing of rows with lower values.
func TestSequenceBySnapshot(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		x := newBench(t, func(c *config.Sink) { c.SilverSequenceBy, c.SilverSCDType = []string{"v"}, scd })
		read := func(off, id, v int64, kind connectors.SnapshotKind) connectors.Change {
			c := seqRec(connectors.Read, off, id, v)
			c.Snapshot, c.Source = kind, &connectors.Source{Connector: "mysql", Name: "s", DB: "d", Table: "t"}
			return c
		}
		x.merge(read(1, 1, 3, connectors.SnapshotTrue), read(2, 2, 9, connectors.SnapshotLast))
		x.merge(read(3, 3, 4, connectors.SnapshotTrue))
		x.want(seqLine(1, 3), seqLine(3, 4), seqLine(2, 9))
	}
}

// PostgreSQL deletes contain only the key. They remove the row that precedes them, and one resent after a connector restart
// does not remove a newer row.
func TestSequenceByBareDelete(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"hard", "soft", "history"} {
		for _, v := range []string{"1", "2"} {
			for _, reopen := range []bool{false, true} {
				scd, want := 1, []string{`{"a":2,"id":1,"v":` + v + `}`, `{"a":4,"id":2,"v":1}`}
				set := func(c *config.Sink) {
					c.SilverSequenceBy = []string{"v"}
					c.SilverSCDType = scd
					c.SilverDeleteMode = mode
				}

				switch mode {
				case "soft":
					want = append(want, `{"a":3,"id":3,"v":1}`)
				case "history":
					scd = 2
				}

				x, w := newBench(t, set), newWire(t)
				del := func(lsn, id int) []connectors.Change { // with PostgreSQL's filler values
					return w.event("postgresql", "d", fmt.Sprintf(`"snapshot":"false","sequence":"[\"%[1]d\",\"%[1]d\"]","lsn":%[1]d`, lsn),
						fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"v":0,"a":null}`, id), "")
				}

				in := all(
					w.pg("c", 50, 51, 1, `{"id":1,"v":1,"a":1}`),
					del(61, 1),
					w.record(`{"id":1}`, ""),
					w.pg("c", 70, 71, 1, `{"id":1,"v":`+v+`,"a":2}`),
					w.pg("c", 72, 73, 3, `{"id":3,"v":1,"a":3}`),
					del(75, 3),
					w.pg("c", 80, 81, 2, `{"id":2,"v":1,"a":4}`))
				x.merge(in[:4]...)

				for _, c := range in[4:] {
					x.merge(c)
				}
				if reopen {
					x.reopen(set)
				}
				rows := x.rows()

				for i, c := range again(in) {
					x.merge(c)
					x.wantCurrent(scd, want...)
					if t.Failed() {
						t.Fatalf("%s, second value %s, reopened %t, event %d", mode, v, reopen, i)
					}
				}

				if x.rows() != rows {
					t.Errorf("%s, second value %s, reopened %t: a repeat changed\n%s\nto\n%s", mode, v, reopen, rows, x.rows())
				}
				w.off *= 2
				x.merge(del(91, 1)...)

				if mode != "soft" {
					x.wantCurrent(scd, want[1])
				} else if x.column("1", "_cdc_deleted") != "true" {
					t.Errorf("a new delete did nothing:\n%s", x.rows())
				}
			}
		}
	}
}
