package worker

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

const ordersBronze = "bronze/" + topic

func newestOf(t *testing.T, lake objstore.Bucket, path string) *delta.Snapshot {
	t.Helper()
	table, err := delta.Open(t.Context(), lake, path)
	if err != nil {
		t.Fatal(err)
	}
	return table.Cached()
}

// compactFiles merges the files of a table from one position to another, in the order of their age.
func compactFiles(t *testing.T, lake objstore.Bucket, path string, from, to int) {
	t.Helper()
	s := newestOf(t, lake, path)
	files := slices.SortedFunc(s.Files(), optimize.Age)
	files = files[from:min(to, len(files))]
	keep := func(f *delta.Add) bool {
		return slices.ContainsFunc(files, func(g *delta.Add) bool { return f.Path == g.Path })
	}
	if res, err := optimize.Run(t.Context(), s.Table(), optimize.Options{Keep: keep}); err != nil || res.Bins == 0 {
		t.Fatalf("compact %s: %+v, %v", path, res, err)
	}
}

// expireVersions deletes the log and the files of all versions of a table but the newest.
func expireVersions(t *testing.T, lake objstore.Bucket, path string) {
	t.Helper()
	s := newestOf(t, lake, path)
	table := s.Table()
	later := func() time.Time { return time.Now().AddDate(1, 0, 0) }
	files, err := vacuum.Make(t.Context(), s, vacuum.Options{Now: later})
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range files.Files {
		if err := lake.Delete(t.Context(), f.Key); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := table.Checkpoint(t.Context(), s, delta.CheckpointOptions{}); err != nil {
		t.Fatal(err)
	}

	plan, err := table.PlanCleanup(t.Context(), table.Cached(), later())
	if err != nil || len(plan.Delete) == 0 {
		t.Fatalf("the plan is %+v, %v", plan, err)
	}
	if _, err := table.Cleanup(t.Context(), plan); err != nil {
		t.Fatal(err)
	}
}

// appendFiles appends a file of ten new orders for each number from first to last. File 0 has the orders 1 to 10.
func appendFiles(t *testing.T, lake objstore.Bucket, first, last int) {
	t.Helper()
	for i := first; i <= last; i++ {
		appendToBronze(t, lake, inserts("orders", 10*i+1, 10*i+10)...)
		time.Sleep(time.Second)
	}
}

// eventsMerged returns how many events the commits in a table's log have merged.
func eventsMerged(t *testing.T, lake objstore.Bucket, path string) (events int) {
	t.Helper()
	history, err := newestOf(t, lake, path).Table().History(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}

	for _, commit := range history {
		n, _ := strconv.Atoi(commit.Info.OperationMetrics["numSourceRows"]) // other commits have none
		events += n
	}
	return events
}

// A table task that was disabled while the version that it had merged expired catches up by itself, and merges no record twice.
func TestSilverCatchesUpWithoutTheOldLogOfBronze(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"current rows": {"silver.path", ordersTable},
		"a history":    {"silver.path", ordersTable, "silver.scd.type", "2"},
		"many tables":  {"silver.path", "silver/${table}"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake, task := mem.New("lake"), tableTask()
				task.ID.Table = settings[1]
				path := strings.Replace(task.ID.Table, "${table}", "orders", 1)
				node := startSimNode(t, lake, sinkEverySecond(settings...))
				node.own(1, task)

				for round := range 3 {
					appendFiles(t, lake, 3*round, 3*round)
					awaitRows(t, lake, path, int64(30*round+10))
					if path != task.ID.Table {
						pass(2 * time.Minute) // a task with many tables stores its progress once a minute
					}

					node.own(uint64(2*round + 2))
					pass(time.Minute)
					appendFiles(t, lake, 3*round+1, 3*round+2)
					compactFiles(t, lake, ordersBronze, 0, 100)
					expireVersions(t, lake, ordersBronze)
					node.own(uint64(2*round+3), task)
					awaitRows(t, lake, path, int64(30*round+30))
				}

				if got := eventsMerged(t, lake, path); got != 90 {
					t.Errorf("%d events were merged, want each of the 90 once", got)
				}
				if path != ordersTable {
					return
				}

				// Later releases read these names.
				s := newestOf(t, lake, path)
				if got, _ := s.Txn("sluice/c/" + ordersBronze + "#offset:" + topic + ":0"); got != 90 {
					t.Errorf("the stored offset is %d, want 90", got)
				}
				if got, _ := s.Txn("sluice/c/" + ordersBronze + "#offsets"); got != silver.Merged(s, "c", ordersBronze) {
					t.Errorf("the offsets are of version %d, want the merged one", got)
				}
			})
		})
	}
}

// skipAsOldRelease appends a record that changes nothing, and moves the table past it as a release does that stores no offsets.
func skipAsOldRelease(t *testing.T, lake objstore.Bucket, record *kgo.Record) {
	t.Helper()
	appendToBronze(t, lake, record)
	s := newestOf(t, lake, ordersTable)
	c := s.Table().NewCommit(s)
	c.Progress("sluice/c/"+ordersBronze, silver.Merged(s, "c", ordersBronze), newestOf(t, lake, ordersBronze).Version)
	if out := c.Do(t.Context()); out.Kind != delta.Committed {
		t.Fatal(out.Err)
	}
}

// Offsets that an earlier release has left behind are corrected while the log has the merged version. Afterwards, records are merged again
// only if the table must still have their tombstones. Those of this test have the timestamp 0.
func TestOffsetsThatAnEarlierReleaseLeftBehind(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		settings  []string
		corrected bool
		events    int // 0: the task fails
	}{
		{name: "corrected in time", corrected: true, events: 30},
		{name: "tombstones are kept", settings: []string{"silver.tombstone.retention.ms", "3000000000000"}, events: 31},
		{name: "tombstones may have expired"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake, task := mem.New("lake"), tableTask()
				node := startSimNode(t, lake, sinkEverySecond(c.settings...))
				node.own(1, task)
				appendFiles(t, lake, 0, 0)
				awaitRows(t, lake, ordersTable, 10)
				node.own(2)
				pass(time.Minute)
				skipAsOldRelease(t, lake, inserts("orders", 1, 1)[0])

				if c.corrected {
					node.own(3, task)
					pass(time.Minute)
					node.own(4)
					pass(time.Minute)
				}

				appendFiles(t, lake, 1, 2)
				expireVersions(t, lake, ordersBronze)
				node.own(5, task)
				if c.events == 0 {
					passUntil(t, "the advice to rebuild", func() bool { return strings.Contains(node.c.status(task.ID).Trace, "table rebuild") })
					awaitRows(t, lake, ordersTable, 10)
					return
				}

				awaitRows(t, lake, ordersTable, 30)
				if got := eventsMerged(t, lake, ordersTable); got != c.events {
					t.Errorf("%d events were merged, want %d", got, c.events)
				}
			})
		})
	}
}

// holdAtFile makes a node wait when it reads a data file of bronze, given by its position. It returns when the node waits.
func holdAtFile(t *testing.T, node *simNode, position int, start func()) (release func()) {
	t.Helper()
	file := slices.SortedFunc(newestOf(t, node.lake.Bucket, ordersBronze).Files(), optimize.Age)[position]
	var waits atomic.Bool
	release = node.lake.Block(func(r storetest.Request) bool {
		if !strings.HasSuffix(r.Key, file.Path) {
			return false
		}
		waits.Store(true)
		return true
	})

	start()
	passUntil(t, fmt.Sprint("the read of file ", position), waits.Load)
	return release
}

// A rebuild continues where it was, however often the version of bronze that it reads expires. The rebuilt table has the offsets.
func TestRebuildOutlastsTheVersionsOfBronze(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake, task := mem.New("lake"), tableTask()
		node := startSimNode(t, lake, sinkEverySecond())
		node.own(1, task)
		appendFiles(t, lake, 0, 0)
		awaitRows(t, lake, ordersTable, 10)
		node.own(2)
		pass(time.Minute)
		appendFiles(t, lake, 1, 11)
		expireVersions(t, lake, ordersBronze)
		if _, err := admin.BeginRebuild(t.Context(), lake, ordersTable, nil); err != nil {
			t.Fatal(err)
		}

		start := func() { node.own(3, task) }
		for _, position := range []int{2, 4, 6} {
			start = holdAtFile(t, node, position, start)
			compactFiles(t, lake, ordersBronze, position-1, position+1) // the first time, one file that is merged and one that is not
			expireVersions(t, lake, ordersBronze)
		}

		start()
		awaitRows(t, lake, ordersTable, 120)
		if got := node.rt.Stats().Tables[0].Events; got != 120 {
			t.Errorf("the rebuild has merged %d events, want each of the 120 once", got)
		}
		if got := silver.Merged(newestOf(t, lake, ordersTable), "c", ordersBronze+"#offset:"+topic+":0"); got != 120 {
			t.Errorf("the stored offset is %d, want 120", got)
		}
		if node.log.count("file-missing") > 0 {
			t.Error("an expired file was reported as missing")
		}
	})
}

// A standby that could not follow its table while it was compacted and its versions expired takes over with a correct index.
func TestStandbySleepsPastTheOldestVersion(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.standBy()
		passUntil(t, "the standby", func() bool { return p.report().Ready })
		p.follower.lake.Fail(storetest.Any, "", errors.New("asleep"))
		for round := range 3 {
			appendToBronze(t, p.lake, append(inserts("orders", 101+2*round, 102+2*round), routed("orders", 'd', 1+round, 5000+round))...)
			awaitRows(t, p.lake, ordersTable, int64(101+round))
		}

		p.owner.own(1)
		pass(time.Minute)
		compactFiles(t, p.lake, ordersTable, 1, 100)
		expireVersions(t, p.lake, ordersTable)
		expireVersions(t, p.lake, ordersBronze)
		p.follower.lake.Unhook()
		pass(5 * time.Minute)
		if x := p.report(); !x.Ready || x.Problem != "" {
			t.Fatalf("the standby reports %+v", x)
		}

		p.handOver()
		appendToBronze(t, p.lake, routed("orders", 'd', 50, 6000), routed("orders", 'd', 105, 6001), routed("orders", 'c', 1, 1001))
		awaitRows(t, p.lake, ordersTable, 101)
		if p.follower.c.status(p.task.ID).State != cluster.Running || p.follower.log.count("file-missing") > 0 {
			t.Errorf("the task is %+v", p.follower.c.status(p.task.ID))
		}
	})
}

// A reader whose version expires continues after the highest offset that it has read only if it has passed over no record. Here another
// tool has rewritten an old file, which therefore comes last.
func TestCatchUpThroughFilesThatAreOutOfOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		appendFiles(t, lake, 0, 5)
		s := newestOf(t, lake, ordersBronze)
		old := slices.SortedFunc(s.Files(), optimize.Age)[1]
		rewritten := *old
		rewritten.Path, rewritten.ModificationTime = "rewritten.parquet", time.Now().UnixMilli()
		data, err := lake.Get(t.Context(), ordersBronze+"/"+old.Path)
		if err != nil {
			t.Fatal(err)
		}
		if err := lake.Put(t.Context(), ordersBronze+"/"+rewritten.Path, data); err != nil {
			t.Fatal(err)
		}

		rows, _ := old.NumRecords()
		rewritten.Written = &delta.Written{Size: old.Size, Rows: rows}
		c := s.Table().NewCommit(s)
		c.Rearrange()
		c.Remove(old)
		c.Append(rewritten)
		if out := c.Do(t.Context()); out.Kind != delta.Committed {
			t.Fatal(out.Err)
		}

		expireVersions(t, lake, ordersBronze)
		node := startSimNode(t, lake, sinkEverySecond())
		release := holdAtFile(t, node, 3, func() { node.own(1, tableTask()) })
		compactFiles(t, lake, ordersBronze, 3, 5)
		expireVersions(t, lake, ordersBronze)
		release()
		awaitRows(t, lake, ordersTable, 60)
	})
}

// A file that the newest version of bronze needs has not expired. The task reports it, and does not start over forever.
func TestCatchUpReportsALostFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake, task := mem.New("lake"), tableTask()
		appendFiles(t, lake, 0, 2)
		expireVersions(t, lake, ordersBronze)
		lost := slices.SortedFunc(newestOf(t, lake, ordersBronze).Files(), optimize.Age)[1]
		if err := lake.Delete(t.Context(), ordersBronze+"/"+lost.Path); err != nil {
			t.Fatal(err)
		}

		node := startSimNode(t, lake, sinkEverySecond())
		node.own(1, task)
		passUntil(t, "the error", func() bool { return strings.Contains(node.c.status(task.ID).Trace, "restore the file") })
	})
}
