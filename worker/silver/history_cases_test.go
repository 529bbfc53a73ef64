package silver_test

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func asHistory(c *config.Sink) { c.SilverSCDType = 2 }

// versions returns the rows of a history, with their start and end times as offsets in seconds.
func (x *bench) versions() string {
	x.t.Helper()
	var out []string
	for _, l := range canonicalRows(x.t, x.b, "silver/t") {
		second := func(col string) string {
			_, v, _ := strings.Cut(l, `"`+col+`":`)
			if strings.HasPrefix(v, "null") {
				return ""
			}
			return v[15:20]
		}
		out = append(out, dataOnly(x.t, l)+" "+second("__START_AT")+"-"+second("__END_AT"))
	}

	slices.Sort(out)
	return strings.Join(out, "\n")
}

func (x *bench) wantVersions(rows ...string) {
	x.t.Helper()
	if got := x.versions(); got != strings.Join(rows, "\n") {
		x.t.Fatalf("got\n%s\nwant\n%s", got, strings.Join(rows, "\n"))
	}
	if err := x.m.Scrub(context.Background(), math.MaxInt); err != nil { // D8
		x.t.Fatal(err)
	}
}

// A late event splits the version that it falls into, a late delete ends it, and a value that was carried over follows.
func TestLateEventsSplitVersions(t *testing.T) {
	t.Parallel()
	x := newBench(t, asHistory)
	x.merge(rec(cOp, 1, 1, "a", long(1), "b", text("x")))
	x.merge(rec(uOp, 9, 1, "a", long(9), "b", connectors.UnavailableValue()))
	x.wantVersions(`{"a":1,"b":"x","id":1} 00:01-00:09`, `{"a":9,"b":"x","id":1} 00:09-`)
	x.merge(rec(uOp, 5, 1, "a", long(5), "b", text("y")))
	x.wantVersions(`{"a":1,"b":"x","id":1} 00:01-00:05`, `{"a":5,"b":"y","id":1} 00:05-00:09`, `{"a":9,"b":"y","id":1} 00:09-`)
	x.merge(rec(dOp, 7, 1))
	x.wantVersions(`{"a":1,"b":"x","id":1} 00:01-00:05`, `{"a":5,"b":"y","id":1} 00:05-00:07`, `{"a":9,"b":null,"id":1} 00:09-`)
	x.reopen(asHistory)
	x.merge(rec(dOp, 3, 1), rec(dOp, 7, 1), rec(uOp, 5, 1, "a", long(5), "b", text("y")))
	x.wantVersions(`{"a":1,"b":"x","id":1} 00:01-00:03`, `{"a":5,"b":"y","id":1} 00:05-00:07`, `{"a":9,"b":null,"id":1} 00:09-`)
}

// E18: a truncate ends all versions that began before it, in as many commits as it takes, including those of late events.
func TestTruncateEndsVersions(t *testing.T) {
	t.Parallel()
	for _, keyed := range []bool{true, false} {
		x := newBench(t, asHistory)
		x.m.CutKeys = 2
		ev := func(off, id int64) connectors.Change {
			c := rec(cOp, off, id, "a", long(off))
			if !keyed {
				c.Key = connectors.Row{}
			}
			return c
		}

		x.merge(ev(1, 1), ev(2, 2), ev(3, 3), ev(4, 4), ev(5, 5))
		x.merge(ev(12, 12))
		x.merge(truncateAt(10), ev(11, 1), ev(13, 13))
		x.merge(ev(6, 6))
		want := []string{`{"a":1,"id":1} 00:01-00:10`, `{"a":11,"id":1} 00:11-`, `{"a":12,"id":12} 00:12-`, `{"a":13,"id":13} 00:13-`,
			`{"a":2,"id":2} 00:02-00:10`,
			`{"a":3,"id":3} 00:03-00:10`, `{"a":4,"id":4} 00:04-00:10`, `{"a":5,"id":5} 00:05-00:10`, `{"a":6,"id":6} 00:06-00:10`}
		x.wantVersions(want...)
		x.reopen(asHistory)
		x.merge(truncateAt(10), ev(1, 1), ev(6, 6), ev(13, 13))
		x.wantVersions(want...)
	}
}

// Columns of a history follow the source as those of current rows do; versions that ended are widened with the others.
func TestHistoryColumnsFollow(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"deletion-vectors", "copy-on-write"} {
		x := newBench(t, func(c *config.Sink) { c.SilverSCDType, c.SilverMergeMode = 2, mode })
		x.merge(rec(cOp, 1, 1, "a", long(1)), rec(cOp, 2, 2, "a", long(2)))
		x.merge(rec(uOp, 3, 1, "a", connectors.Float(1.5), "b", text("new")))
		x.merge(rec(uOp, 4, 2, "a", text("no number"), "b", text("q")))
		x.wantVersions(`{"a":1,"b":null,"id":1} 00:01-00:03`, `{"a":1.5,"b":"new","id":1} 00:03-`, `{"a":2,"b":null,"id":2} 00:02-00:04`,
			`{"a":null,"b":"q","id":2} 00:04-`)
	}
}

// silver.delete.mode=ignore leaves versions open; silver.ignore.null.updates carries over.
func TestHistoryModes(t *testing.T) {
	t.Parallel()
	x := newBench(t, func(c *config.Sink) { c.SilverSCDType, c.SilverDeleteMode = 2, "ignore" })
	x.merge(rec(cOp, 1, 1, "a", long(1)), rec(dOp, 2, 1))
	x.wantVersions(`{"a":1,"id":1} 00:01-`)
	y := newBench(t, func(c *config.Sink) { c.SilverSCDType, c.SilverIgnoreNullUpdates = 2, true })
	y.merge(rec(cOp, 1, 1, "a", long(1)))
	y.merge(rec(uOp, 3, 1, "a", connectors.NullValue()))
	y.wantVersions(`{"a":1,"id":1} 00:01-00:03`, `{"a":1,"id":1} 00:03-`)
	y.merge(rec(uOp, 2, 1, "a", long(2)))
	y.wantVersions(`{"a":1,"id":1} 00:01-00:02`, `{"a":2,"id":1} 00:02-00:03`, `{"a":2,"id":1} 00:03-`)
}

// A table of current rows cannot become a history, or vice versa.
func TestHistoryStaysOne(t *testing.T) {
	t.Parallel()
	for _, first := range []int{1, 2} {
		x := newBench(t, func(c *config.Sink) { c.SilverSCDType = first })
		x.merge(rec(cOp, 1, 1, "a", long(1)))
		conf := sinkConfig()
		conf.SilverSCDType = 3 - first
		if _, err := openErr(x.b, conf); err == nil || !strings.Contains(err.Error(), "silver.scd.type") {
			t.Fatalf("%v", err)
		}
	}
}

// A row missing from a complete snapshot ends at the snapshot, whatever arrives before or after the snapshot's last row. A row
// of a transaction in progress at the time does not, although its PostgreSQL position is lower.
func TestSnapshotEndsVersions(t *testing.T) {
	t.Parallel()
	for _, connector := range []string{"mysql", "postgresql"} {
		src := &connectors.Source{Connector: connector, Name: "s", DB: "d", Table: "t"}
		ev := func(op connectors.Op, off, id int64) connectors.Change {
			c := rec(op, off, id, "a", long(off))
			c.Source = src
			return c
		}

		read := func(id int64, kind connectors.SnapshotKind) connectors.Change {
			c := ev(connectors.Read, 10, id)
			c.Position, c.Snapshot = benchPosition(80, 1), kind
			c.Record.Offset += id
			return c
		}

		events := []connectors.Change{ev(cOp, 1, 1), ev(cOp, 2, 2), ev(uOp, 3, 1), ev(cOp, 4, 4), ev(cOp, 5, 5), ev(cOp, 12, 1),
			ev(dOp, 13, 4), ev(cOp, 14, 4),
			read(2, connectors.SnapshotTrue), read(3, connectors.SnapshotLast)}
		want := []string{`{"a":1,"id":1} 00:01-00:03`, `{"a":10,"id":2} 00:10-`, `{"a":10,"id":3} 00:10-`, `{"a":12,"id":1} 00:12-`,
			`{"a":14,"id":4} 00:14-`,
			`{"a":2,"id":2} 00:02-00:10`, `{"a":3,"id":1} 00:03-00:10`, `{"a":4,"id":4} 00:04-00:10`, `{"a":5,"id":5} 00:05-00:10`}

		if connector == "postgresql" {
			c := ev(cOp, 6, 6)
			c.SourceTsNs = 11e9
			events, want = append(events, c), append(want, `{"a":6,"id":6} 00:11-`)
		}

		for from := range events {
			x := newBench(t, asHistory)
			x.m.CutKeys = 1
			for i := range events {
				x.merge(events[(from+i)%len(events)])
			}
			x.wantVersions(want...)
			x.reopen(asHistory)
			x.merge(events...)
			x.wantVersions(want...)
		}
	}
}

// Snapshot rows carry the time at which the connector read them. A lagging connector may then send changes committed before
// that time. Versions of a key still never overlap, in any order of events.
func TestVersionsNeverOverlap(t *testing.T) {
	t.Parallel()
	read := rec(connectors.Read, 5, 1, "a", long(5))
	read.Snapshot, read.SourceTsNs = connectors.SnapshotIncremental, 9e9
	events := []connectors.Change{rec(cOp, 1, 1, "a", long(1)), read, rec(uOp, 6, 1, "a", long(6)), rec(dOp, 7, 1),
		rec(cOp, 8, 1, "a", long(8)), rec(uOp, 12, 1, "a", long(12))}

	for seed := range uint64(40) {
		x := newBench(t, asHistory)
		for _, i := range rand.New(rand.NewPCG(seed, 1)).Perm(len(events)) {
			x.merge(events[i])
		}
		x.wantVersions(`{"a":1,"id":1} 00:01-00:06`, `{"a":12,"id":1} 00:12-`, `{"a":5,"id":1} 00:09-00:06`, `{"a":6,"id":1} 00:06-00:07`,
			`{"a":8,"id":1} 00:08-00:12`)
	}
}

// A row missing from one complete snapshot and present in a later one is absent in between, even if one merge contains both.
func TestGoneBetweenSnapshots(t *testing.T) {
	src := &connectors.Source{Connector: "mysql", Name: "s", DB: "d", Table: "t"}
	read := func(off, id int64) connectors.Change {
		c := rec(connectors.Read, off, id, "a", long(off))
		c.Source, c.Snapshot = src, connectors.SnapshotLast
		return c
	}

	create := func(off int64) connectors.Change {
		c := rec(cOp, off, 1, "a", long(off))
		c.Source = src
		return c
	}
	x := newBench(t, asHistory)
	x.merge(create(1), create(6)) // read ahead of the first snapshot
	x.merge(read(5, 2), read(8, 1))
	x.wantVersions(`{"a":1,"id":1} 00:01-00:05`, `{"a":5,"id":2} 00:05-00:08`, `{"a":6,"id":1} 00:06-00:08`, `{"a":8,"id":1} 00:08-`)
}

func TestOnlyAHistoryRefusesALateRowOfASnapshot(t *testing.T) {
	t.Parallel()

	for scd, want := range map[int]string{1: "", 2: "a snapshot must be applied in order"} {
		x, late := newBench(t, func(c *config.Sink) { c.SilverSCDType = scd }), rec(cOp, 1, 1)
		x.merge(rec(cOp, 2, 2))
		expect.Equal(t, x.m.WhyNotLate(&late), "", scd)
		late.Snapshot = connectors.SnapshotTrue
		expect.Contains(t, x.m.WhyNotLate(&late), want, scd)
	}
}
