package silver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/compact/rowsort"
	"sluice.io/sluice/worker/silver/compact/sorting"
)

// dueToBeSorted returns a table with two files that are due, on a node with some memory for compactions. No sort has begun.
func dueToBeSorted(t *testing.T, memory int64) *Merger {
	m := expect.Must(Open(t.Context(), Options{
		Bucket:      storetest.Wrap(mem.New("lake")),
		Path:        "s",
		Connector:   "c",
		Config:      sinkWith("silver.sort.by=n"),
		DataDir:     t.TempDir(),
		Compactions: memshare.NewPool(memory),
		Maintenance: compact.Options{Manual: true},
	}))

	t.Cleanup(m.Discard)
	m.Notify(&notice.List{})

	for offset := range int64(2) {
		from := &connectors.Record{Topic: "t", Offset: offset, TimestampMs: 1}
		c := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Record: from}
		c.After = connectors.Row{Shape: &connectors.Shape{Names: []string{"n"}}, Values: []connectors.Value{connectors.Int(schema.Long, -offset)}}
		expect.Must(m.Merge(t.Context(), []Batch{{ProgressKey: "b", Version: offset, Changes: []connectors.Change{c}}}))
	}

	later := time.Now().Add(time.Hour)
	m.now = func() time.Time { return later }
	return m
}

func TestWhatASortWaitsFor(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		obstruct func(*Merger)
		wakes    time.Duration
	}{
		"a backlog":    {func(m *Merger) { m.inBacklog = true }, sortPoll},
		"more batches": {func(m *Merger) { m.options.Behind = func() bool { return true } }, sortPoll},
		"a compaction": {func(m *Merger) { m.job = &compaction{} }, sortPoll},
		"memory":       {func(m *Merger) { m.options.Compactions.TryReserve(26) }, sortPoll},
		"a failure":    {func(m *Merger) { m.sorts.retryAt = m.now().Add(time.Minute) }, time.Minute},
		"a rebuild":    {func(m *Merger) { m.Snap.Metadata.Configuration[admin.PropRebuilding] = "folder" }, 0},
		"the replacement": {func(m *Merger) {
			m.options.Path += "/" + expect.Must(admin.BeginRebuild(t.Context(), m.options.Bucket, "s", nil))
		}, 0},
		"another order": {func(m *Merger) { m.Snap.Metadata.Configuration[sortorder.Property] = "other" }, 0},
	} {
		m := dueToBeSorted(t, 100)
		expect.NoError(t, m.planSort())
		c.obstruct(m)
		expect.Must(m.advanceSort(t.Context(), m.inBacklog))
		m.job = nil

		expect.Equal(t, m.sorts.job != nil || m.sortDue(), false, name)
		expect.Equal(t, max(0, m.sorts.wakeAt.Sub(m.now())), c.wakes, name)
	}
}

func TestASortTakesThreeQuartersOfTheMemoryWithinItsLimits(t *testing.T) {
	t.Parallel()

	for pool, want := range map[int64]int64{100: minSortMemory, 16 << 20: 12 << 20, 1 << 30: maxSortMemory} {
		m := dueToBeSorted(t, pool)
		m.options.Behind = func() bool { return false }
		expect.Must(m.advanceSort(t.Context(), false))

		job := m.sorts.job
		expect.Equal(t, []any{job.Memory, job.Dir, job.Attempt}, []any{want, m.options.DataDir, m.now().UnixNano()})
		expect.Equal(t, m.Stats().Compactions, 1)
	}
}

func TestASortIsOutdatedByADeleteInAnyOfItsFilesOrByAnotherProperty(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	expect.Must(m.advanceSort(t.Context(), false))
	job := m.sorts.job
	<-job.done

	for f := range m.Snap.Files() {
		job.inputs[f.Path] = &delta.Add{Path: f.Path, DeletionVector: new(expect.Must(dv.Inline(roaring64.BitmapOf(0))))}
		expect.Equal(t, m.canCommitSort(job), false)
		job.inputs[f.Path] = f
		expect.Equal(t, m.canCommitSort(job), true)
	}

	m.Config.TableProperties = map[string]string{"owner": "ann"}
	expect.NoError(t, m.applyProperties(t.Context()))
	expect.Equal(t, m.canCommitSort(job), false)
}

func TestASortKeepsItsFilesIfItsCommitMayStillArrive(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		m := dueToBeSorted(t, 100)
		expect.Must(m.advanceSort(t.Context(), false))
		synctest.Wait()
		lake := m.options.Bucket.(*storetest.Bucket).Fail(storetest.Write, "s/_delta_log/", errors.New("no answer"))
		lake.TakeRequests()

		m.sorts.pause = lastSortPause
		expect.Error(t, m.finishSort(t.Context()), "no answer")
		expect.Equal(t, lake.Count(storetest.Delete), 0)
		expect.Equal(t, m.sorts.wakeAt, m.now().Add(lastSortPause))
	})
}

func TestOnlyAFullDiskShrinksTheRuns(t *testing.T) {
	t.Parallel()

	for cause, shrinks := range map[error]bool{rowsort.ErrNoRoom: true, errors.New("access denied"): false} {
		m := dueToBeSorted(t, 100)
		for f := range m.Snap.Files() {
			f.Size = 60 << 20
		}
		expect.NoError(t, m.planSort())
		failed := startBackground(t.Context(), func(context.Context) error { return cause })
		m.sorts.job = &sortJob{Files: *m.Files(), background: failed}
		<-m.sorts.job.done

		expect.Error(t, m.finishSort(t.Context()), cause.Error())
		expect.NoError(t, m.planSort())
		expect.Equal(t, len(m.sorts.plan.Runs[0]) == 1, shrinks, cause)
	}
}

func TestCompactionJoinsWaitingFilesOnlyIfTheirSortMayTakeLong(t *testing.T) {
	t.Parallel()

	m := &Merger{}
	m.sorts.plan = sorting.Plan{Sorted: map[string]bool{"sorted": true}, Waiting: map[string]bool{"waiting": true}}
	m.sorts.job = &sortJob{inputs: map[string]*delta.Add{"input": {}}}
	joined := func(behind bool) []string {
		return slices.DeleteFunc([]string{"sorted", "waiting", "input", "new"}, m.leftToSorting(behind))
	}

	expect.Prints(t, joined(false), "[new]")
	expect.Prints(t, joined(true), "[waiting new]")
	m.sorts.failure = errors.New("access denied")
	expect.Prints(t, joined(false), "[waiting new]")
}

func TestALongSortIsShownUntilNothingIsDue(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	for _, step := range []struct {
		running time.Duration
		due     int64
		want    string
	}{{longSort - 1, 75, "[]"}, {longSort, 75, "25% done"}, {0, 10, "90% done"}, {0, 0, "[]"}} {
		m.sorts.plan = sorting.Plan{SortedRows: 100 - step.due, DueRows: step.due}
		m.sorts.job = &sortJob{began: m.now().Add(-step.running)}
		m.reportSort()
		m.sorts.job = nil
		expect.Contains(t, fmt.Sprint(m.sorts.reporter.(*notice.List).All()), step.want)
	}
}
