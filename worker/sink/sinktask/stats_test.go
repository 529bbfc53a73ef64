package sinktask

import (
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/silverwriter"
	"sluice.io/sluice/worker/tableio"
)

// A source whose clock is ahead does not lead to a negative freshness. A table whose topic is silent is not behind, no
// matter how long ago its last commit was. The old records that a rebuild merges do not count.
func TestFreshnessOfOddClocksAndIdleTables(t *testing.T) {
	s := newStatistics(nil)
	tab := s.Table("silver/t", cluster.Task{
		ID:     cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/t"},
		Topics: []string{"t"},
	})

	s.Partition("c", "t", 0).Follow(func() int64 { return 5 }, func() int64 { return 5 })
	at := time.UnixMilli(1_000_000)
	tab.Merged(silver.Stats{}, silver.Result{Committed: true}, []silver.Batch{{Pack: packed.Of([]connectors.Change{
		{Record: &connectors.Record{Topic: "t", Offset: 3, TimestampMs: 1_000_900}},
		{Record: &connectors.Record{Topic: "t", Offset: 4, TimestampMs: 1_003_000}},
	})[0]}}, at, false)

	tab.Merged(silver.Stats{}, silver.Result{Committed: true}, []silver.Batch{{Pack: packed.Of([]connectors.Change{
		{Record: &connectors.Record{Topic: "t", Offset: 4, TimestampMs: 1}},
	})[0]}}, at, true)
	if p := tab.total.quantile(0.99); p != 0 || tab.total.sum != 0 || tab.total.n != 2 {
		t.Errorf("p99 %v, sum %d ms of %d records, want 0", p, tab.total.sum, tab.total.n)
	}

	end, committed := s.Partition("c", "t", 0).get()
	if merged := s.Partition("c", "t", 0).merged.Load(); merged != end || committed != end {
		t.Errorf("an idle table is %d offsets behind", end-merged)
	}
}

func TestARebuildCountsExpiredEventsAgain(t *testing.T) {
	table := newStatistics(nil).Table("silver/t", cluster.Task{})
	table.Merged(silver.Stats{}, silver.Result{Expired: 4}, nil, time.Now(), false)
	table.Merged(silver.Stats{}, silver.Result{Expired: 1}, nil, time.Now(), true)
	table.Merged(silver.Stats{}, silver.Result{Expired: 1}, nil, time.Now(), true)
	if table.expired != 2 {
		t.Errorf("%d events count as left out, want the 2 of the rebuild", table.expired)
	}
}

// fetchingHost is a Host whose clients hold 7 bytes.
type fetchingHost struct{ Host }

func (fetchingHost) Fetched() int64 { return 7 }

func newRunner(t *testing.T) *Runner {
	log := slog.New(slog.DiscardHandler)
	options := Options{Logger: log, MemoryLimit: 1 << 30, StallAfter: time.Minute, Formats: cdc.NewRegistry(), Tables: tableio.NewTables(log)}
	return New(t.Context(), fetchingHost{}, options)
}

var taskOfTwoTopics = cluster.Task{
	ID:     cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "s"},
	Topics: []string{"t", "u"},
}

// sentBefore returns a batch whose records were sent some milliseconds before someTime.
func sentBefore(ages ...int64) silver.Batch {
	var changes []connectors.Change
	for _, age := range ages {
		changes = append(changes, connectors.Change{Record: &connectors.Record{Topic: "t", TimestampMs: someTime.UnixMilli() - age}})
	}
	return silver.Batch{Pack: packed.Of(changes)[0]}
}

func TestTheStatsOfATableAddUpItsMerges(t *testing.T) {
	r := newRunner(t)
	size := silver.Stats{
		Rows:        11,
		IndexBytes:  15,
		IndexDisk:   16,
		Suspensions: 18,
		Mismatches:  17,
	}

	result := silver.Result{Committed: true, Events: 10, Expired: 3, DeadLetters: 4}
	for _, age := range []int64{5, 9} {
		r.Statistics.Table("s", taskOfTwoTopics).Merged(size, result, []silver.Batch{sentBefore(age)}, someTime, false)
	}

	expect.Equal(t, r.Stats().Tables, []TableStats{{
		Connector:       "c",
		Table:           "s",
		Topics:          taskOfTwoTopics.Topics,
		Rows:            11,
		IndexBytes:      15,
		IndexDisk:       16,
		IndexMismatches: 17,
		Closes:          18,
		Events:          20,
		Expired:         6,
		DeadLetters:     8,
		Merges:          2,
		LastCommit:      someTime,
		P50:             5 * time.Millisecond,
		P99:             9 * time.Millisecond,
		task:            taskOfTwoTopics.ID,
	}})

	r.Begin(taskOfTwoTopics)
	r.NoteState(taskOfTwoTopics.ID, cluster.Running, "", nil)
	expect.Equal(t, r.Figures("c")[0].Expired, 6)
}

func TestTheStatsShowEachShareOfMemory(t *testing.T) {
	r := newRunner(t)
	r.Pools.chunks.Add(1)
	r.ChangeCaches.reserve(2, 0)
	r.Pools.BronzeReads.more(3)
	expect.Equal(t, r.Stats().Memory, MemoryStats{Fetched: 7, Rows: 1, Hot: 2, Cold: 3})
}

func TestTheLagOfATableIsUncertainJustAfterItHasMoved(t *testing.T) {
	for name, c := range map[string]struct {
		rows, merged, end int64
		age               time.Duration
		want              bool
	}{
		"after a move":       {1, -1, 5, 0, true},
		"a new table":        {0, -1, 5, 0, false},
		"after a merge":      {1, 0, 5, 0, false},
		"an empty partition": {1, -1, 0, 0, false},
		"after a while":      {1, -1, 5, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRunner(t)
			r.Statistics.Table("s", taskOfTwoTopics).Merged(silver.Stats{Rows: c.rows}, silver.Result{}, nil, time.Time{}, false)
			r.Statistics.Partition("c", "t", 0).StartAt(c.end)
			r.Statistics.Partition("c", "t", 0).Show(c.merged)

			time.Sleep(c.age)
			expect.Equal(t, r.Stats().Tables[0].unsure, c.want, name)
		})
	}
}

func TestFreshnessWithoutBronzeCountsEachRowThatHasATimestamp(t *testing.T) {
	r, now := newRunner(t), someTime.UnixMilli()
	figures := r.Statistics.Table("s", taskOfTwoTopics)
	r.Statistics.noteDelays("c", silverwriter.Merge{
		Path:    "s",
		Times:   []silver.TimeRun{{Ms: 0, Rows: 9}, {Ms: now - 2, Rows: 3}},
		Batches: []silver.Batch{sentBefore(-5), sentBefore(4, 7)},
	}, someTime)

	want := freshness{buckets: [256]int64{0: 1, 2: 3, 4: 1, 7: 1}, n: 6, sum: 17}
	expect.Equal(t, []freshness{figures.now, figures.total}, []freshness{want, want})
}

func TestAConflictWithoutBronzeHasTheNoticeOfABlockedTable(t *testing.T) {
	var reporter notice.List
	o := output{env: &TaskRun{Notices: &reporter}, cfg: &config.Sink{Name: "c"}, lake: mem.New("lake")}
	o.blocked("s", &gather.Conflict{Text: "the cause", Repair: "the fix"})

	n := reporter.All()[0]
	expect.Equal(t, n.Key, apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, "s"))
	expect.Contains(t, n.Text, "the cause")
	expect.Contains(t, n.Repair, "the fix")
}

func TestOnlyAMissingOrDamagedTableIsUnusable(t *testing.T) {
	for err, want := range map[error]bool{delta.ErrNotTable: true, delta.ErrGap: true, &delta.CorruptError{}: true, io.ErrClosedPipe: false} {
		expect.Equal(t, IsUnusable(err), want, err)
	}
	expect.Equal(t, expect.Must(IsAhead(t.Context(), mem.New("lake"), "c", "absent", nil)), false)
}
