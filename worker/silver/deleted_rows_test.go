package silver_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// versioned returns a change of the row 1 with a version. Its offset, position and time are n.
func versioned(op connectors.Op, n, version int64) connectors.Change {
	c := rec(cOp, n, 1, "v", long(version))
	c.Op = op
	if op == dOp {
		c.Before, c.After, c.BeforeQuality = c.After, connectors.Row{}, connectors.BeforeFull
	}
	return c
}

// backfilled returns a snapshot's row with the position and the time of the change at a lower offset, or with neither if that is 0.
func backfilled(offset, asOf, version int64) connectors.Change {
	c := sentAt(versioned(connectors.Read, asOf, version), offset, 0)
	c.Snapshot = connectors.SnapshotTrue
	if asOf == 0 {
		c.Position, c.PosQuality = "", connectors.OffsetOnly
	}
	return c
}

// sentAt returns a change as a record with an offset, some days after the first ones.
func sentAt(c connectors.Change, offset, days int64) connectors.Change {
	record := *c.Record
	record.Offset = offset
	record.TimestampMs = offset*1000 + days*(24*time.Hour).Milliseconds()
	c.Record = &record
	return c
}

func byVersion(c *config.Sink) { c.SilverSequenceBy = []string{"v"} }

func TestADeleteBeatsASnapshotsRowWithEqualValues(t *testing.T) {
	t.Parallel()

	insert, deletion := versioned(cOp, 2, 5), versioned(dOp, 4, 5)
	bare := deletion
	bare.Before, bare.BeforeQuality = connectors.Row{}, connectors.BeforeNone
	richer := backfilled(6, 0, 5)
	richer.After = rec(cOp, 1, 1, "v", long(5), "a", long(7)).After

	for name, c := range map[string]struct {
		changes []connectors.Change
		want    string
	}{
		"no position":            {[]connectors.Change{insert, deletion, backfilled(6, 0, 5)}, ""},
		"an earlier position":    {[]connectors.Change{insert, deletion, backfilled(6, 3, 5)}, ""},
		"a delete with only key": {[]connectors.Change{insert, bare, backfilled(6, 0, 5)}, ""},
		"no row before":          {[]connectors.Change{deletion, backfilled(6, 0, 5)}, ""},
		"a higher partition":     {[]connectors.Change{insert, deletion, at(backfilled(6, 0, 5), 1)}, ""},
		"that is read first":     {[]connectors.Change{at(backfilled(6, 0, 5), 1), insert, deletion}, ""},
		"a lower partition":      {[]connectors.Change{at(insert, 1), backfilled(6, 0, 5), at(deletion, 1), backfilled(7, 0, 5)}, ""},
		"a later position":       {[]connectors.Change{insert, deletion, backfilled(6, 5, 5), backfilled(7, 5, 5)}, "id=1 v=5\n"},
		"a higher version":       {[]connectors.Change{insert, deletion, backfilled(6, 0, 6)}, "id=1 v=6\n"},
		"an insert":              {[]connectors.Change{deletion, at(backfilled(6, 0, 5), 1), versioned(cOp, 7, 5)}, "id=1 v=5\n"},
		"no delete":              {[]connectors.Change{insert, richer}, "id=1 a=7 v=5\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inAnyBatches(t, byVersion, c.changes, c.want)

			for cuts := range 1 << (len(c.changes) - 1) {
				soft := func(conf *config.Sink) { byVersion(conf); conf.SilverDeleteMode = "soft" }
				x := newBench(t, soft)
				x.mergeCut(cuts, soft, c.changes)
				expect.Equal(t, x.column("1", "_cdc_deleted"), fmt.Sprint(c.want == ""), "soft deletes", cuts)
			}
		})
	}
}

func TestTombstonesLastAsLongAsBronze(t *testing.T) {
	t.Parallel()

	for setting, isBack := range map[string]bool{
		"bronze.retention.ms=-1":                  false,
		"bronze.retention.ms=5184000000":          false, // 60 days
		"bronze.retention.ms=864000000":           true,  // 10 days
		"silver.tombstone.retention.ms=604800000": true,
	} {
		for name, end := range map[string]connectors.Change{"delete": rec(dOp, 2, 1), "truncate": truncateAt(2)} {
			x := newWatched(t, setting)
			x.now = time.UnixMilli(0)
			x.merge(rec(cOp, 1, 1), end)
			x.merge(sentAt(rec(cOp, 3, 2), 3, 40), sentAt(rec(dOp, 4, 3), 4, 40)) // The delete has the state written.
			maintain(t, x.bench)
			x.open("silver/t")
			x.merge(sentAt(rec(uOp, 5, 2), 5, 40))
			maintain(t, x.bench)

			x.merge(sentAt(rec(cOp, 1, 1), 6, 40))
			expect.Equal(t, strings.Contains(x.rows(), `"id":1`), isBack, setting, name)
		}
	}
}

func TestTombstonesThatLastForEverLeaveMemory(t *testing.T) {
	t.Parallel()

	const limit, perMerge = 256 << 10, 4000
	noKey := func(int64) connectors.Row { return connectors.Row{} }
	for name, keyOf := range map[string]func(int64) connectors.Row{"key": keyRow, "no key": noKey} {
		x := &bench{t: t, b: mem.New("lake")}
		options := silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: sinkConfig(), DataDir: t.TempDir()}
		options.Config.SilverTombstoneLife = -1
		options.IndexMemory = func() int64 { return limit }
		x.m = expect.Must(silver.Open(t.Context(), options))

		for month := range int64(10) {
			var changes []connectors.Change
			for id := month * perMerge; id < (month+1)*perMerge; id++ {
				for i, op := range []connectors.Op{cOp, dOp} {
					offset := 2*id + int64(i) + 1
					c := sentAt(unkeyed(op, offset, id), offset, 30*month)
					c.Key = keyOf(id)
					changes = append(changes, c)
				}
			}

			x.merge(changes...)
			expect.Equal(t, x.m.Runs.MemoryBytes() <= limit, true, name, month, x.m.Runs.MemoryBytes())
		}

		first := sentAt(unkeyed(cOp, 1, 0), 1<<20, 300)
		first.Key = keyOf(0)
		x.merge(first)
		x.want()
		expect.NoError(t, x.m.Close(t.Context()))
	}
}

func TestAnOldTombstoneStopsOnlyWhatPredatesItsDelete(t *testing.T) {
	t.Parallel()

	insert, deletion := versioned(cOp, 2, 5), versioned(dOp, 4, 5)
	again, deletedAgain := sentAt(versioned(cOp, 8, 1), 8, 8), sentAt(versioned(dOp, 9, 1), 9, 8)
	sharing := []connectors.Change{versioned(cOp, 5, 6), versioned(cOp, 6, 7), versioned(dOp, 7, 7)}
	backfill := backfilled(10, 0, 1)
	for _, c := range []*connectors.Change{&again, &deletedAgain, &backfill} {
		c.SourceTsNs += (8 * 24 * time.Hour).Nanoseconds()
	}

	for name, c := range map[string]struct {
		later []connectors.Change
		want  string
	}{
		"a lower version within seven days": {[]connectors.Change{sentAt(again, 8, 6)}, ""},
		"a lower version afterwards":        {[]connectors.Change{again, sentAt(versioned(uOp, 9, 2), 9, 8)}, "id=1 v=2\n"},
		"a repeat":                          {[]connectors.Change{sentAt(insert, 7, 8)}, ""},
		"a repeat before a new row":         {[]connectors.Change{sentAt(insert, 7, 8), again}, "id=1 v=1\n"},
		"a backfill":                        {[]connectors.Change{sentAt(backfilled(7, 0, 4), 7, 8)}, ""},
		"an old snapshot":                   {[]connectors.Change{sentAt(backfilled(7, 3, 4), 7, 8)}, ""},
		"a new snapshot":                    {[]connectors.Change{sentAt(backfilled(7, 6, 1), 7, 8)}, "id=1 v=1\n"},
		"the new row is deleted":            {[]connectors.Change{again, deletedAgain}, ""},
		"a repeat after a new row":          {[]connectors.Change{again, sentAt(insert, 9, 8)}, "id=1 v=1\n"},
		"the delete is repeated too":        {[]connectors.Change{again, sentAt(insert, 9, 8), sentAt(deletion, 10, 8)}, "id=1 v=1\n"},
		"a repeat after its delete":         {[]connectors.Change{again, deletedAgain, sentAt(insert, 10, 8)}, ""},
		"a backfill of the deleted new row": {[]connectors.Change{again, deletedAgain, sentAt(backfill, 10, 8)}, ""},
		"the old row has shared its key":    {append(sharing, again), "id=1 v=1\n"},
		"a repeated delete is no new one":   {[]connectors.Change{sentAt(deletion, 7, 8), again}, "id=1 v=1\n"},
	} {
		changes := append([]connectors.Change{insert, deletion}, c.later...)
		for cuts := range 1 << (len(changes) - 1) {
			set := func(conf *config.Sink) { byVersion(conf); conf.SilverTombstoneLife = -1 }
			x := newBench(t, set)
			x.mergeCut(cuts, set, changes)
			expect.Equal(t, x.currentRows(1), c.want, name, cuts)
		}
	}
}

func TestAResentUpdateHidesNoChangeWithEqualValues(t *testing.T) {
	t.Parallel()

	update := versioned(uOp, 1, 5)
	resent := []connectors.Change{update, rec(cOp, 2, 2, "v", long(1)), sentAt(update, 3, 0)}
	inAnyBatches(t, byVersion, append(resent, versioned(dOp, 4, 5)), "id=2 v=1\n")
	inAnyBatches(t, byVersion, append(resent, rec(uOp, 4, 1, "v", long(5), "a", long(7))), "id=1 a=7 v=5\nid=2 a=null v=1\n")
}

func TestAnEventFromEarlierInTheLogWinsByItsVersionWithinSevenDays(t *testing.T) {
	t.Parallel()

	set := func(c *config.Sink) { byVersion(c); c.SilverTombstoneLife = -1 }
	inAnyBatches(t, set, []connectors.Change{versioned(cOp, 4, 1), sentAt(versioned(uOp, 2, 5), 5, 8)}, "id=1 v=5\n")
}

func TestALateVersionStartsBetweenItsNeighbors(t *testing.T) {
	t.Parallel()

	for want, changes := range map[string][]connectors.Change{
		"1 10-20, 2 20-20, 3 20-":          {versioned(cOp, 10, 1), versioned(uOp, 20, 3), versioned(uOp, 30, 2)},
		"1 10-10, 2 10-20, 3 20-":          {versioned(uOp, 10, 2), versioned(uOp, 20, 3), versioned(cOp, 30, 1)},
		"1 10-20, 2 20-20":                 {versioned(cOp, 10, 1), versioned(dOp, 20, 3), versioned(uOp, 30, 2)},
		"1 10-20, 2 20-20, 3 20-20, 4 20-": {versioned(cOp, 10, 1), versioned(uOp, 20, 4), versioned(uOp, 30, 2), versioned(uOp, 40, 3)},
	} {
		for cuts := range 1 << (len(changes) - 1) {
			set := func(c *config.Sink) { byVersion(c); c.SilverSCDType = 2 }
			x := newBench(t, set)
			x.mergeCut(cuts, set, changes)

			got := strings.NewReplacer(`{"id":1,"v":`, "", "}", "", "00:", "", "\n", ", ").Replace(x.versions())
			expect.Equal(t, got, want, cuts)
		}
	}
}
