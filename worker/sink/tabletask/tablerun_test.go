package tabletask

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/tableio"
)

func TestATaskMergesEachTopicAsSoonAsItHasRecords(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		expect.Must(layout.Of(r.Config, "u").CreateProgress(r.ctx, r.Lake))
		r.start("")
		expect.Equal(t, r.task.Report().Waiting, class.NoInput("bronze/t"))

		r.send("u", 1, "a1 a2")
		r.settle()
		r.WantRows("s/a", "1 2")
		r.wantLive("s/a", 0)
		r.wantOffsets("u", "map[1:2]")
		expect.Equal(t, r.task.Report().Waiting, "")

		r.send("t", 0, "a3")
		r.send("t", 2, "a4 a5 -a4 ~4")
		r.send("u", 1, "a6")
		r.settle()
		r.stop()
		r.WantRows("s/a", "1 2 3 5 6")
		r.wantOffsets("t", "map[0:1 2:4]")
		r.wantOffsets("u", "map[1:3]")
		r.WantNotices("")

		r.mergeAll("")
		expect.Equal(t, r.owner.ColdVersions(), 4, "each version is decoded once")
	})
}

func TestATaskReportsItsWork(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 a2 a3")
		r.send("t", 0, "-a2")
		r.send("u", 0, "a4")
		r.start("")
		expect.Equal(t, r.task.Watchdog.Progress().Due, 0)
		sinktest.Pass(2 * sinktest.StallAfter)

		expect.Prints(t, r.task.Watchdog.Progress().Reached, "map[bronze/t:2 bronze/u:1]")
		expect.Equal(t, r.task.Watchdog.Check().Stalled, false)
		expect.Equal(t, r.task.Report().Worked > 0, true)
		stats := r.owner.Stats().Tables[0]
		expect.Equal(t, []int64{stats.Rows, stats.Events, stats.Merges}, []int64{3, 5, 1})

		r.owner.Forget(r.task.Task.ID)
		r.open("")
		expect.Equal(t, r.owner.Stats().Tables[0].Rows, 3, "before the first step")
	})
}

func TestAHangingTaskSaysWhatItIsDoing(t *testing.T) {
	for doing, request := range map[string]storetest.Request{
		"opening the table": {Op: storetest.Any, Key: "s/a/"},
		"reading bronze":    {Op: storetest.Any, Key: "bronze/t/"},
		"merging":           {Op: storetest.Write, Key: "s/a/"},
	} {
		simulateCase(t, doing, oneTable, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			release := r.owner.Requests.Block(func(q storetest.Request) bool { return q.Is(request.Op) && strings.HasPrefix(q.Key, request.Key) })
			defer release()

			r.start("")
			expect.Equal(t, r.task.Watchdog.Check().Doing, doing)
		})
	}
}

func TestVersionsOfTheSameNodeAreMergedAtOnceFromMemory(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.start("")
		for i, topic := range []string{"t", "u", "u", "t"} {
			r.owner.Append(topic, 0, fmt.Sprint("a", i))
			synctest.Wait()
			expect.Equal(t, r.owner.Stats().Tables[0].Rows, int64(i+1))
		}
		expect.Equal(t, r.owner.ColdVersions(), 0)
		expect.Equal(t, r.owner.InFlight(), 0)

		r.stop()
		expect.Equal(t, r.owner.WantsHot(), false)
	})
}

func TestATaskIgnoresTheRecordsOfAFormerTopicOfItsBronzeTable(t *testing.T) {
	for name, isBacklog := range map[string]bool{"versions": false, "a backlog": true} {
		simulateCase(t, name, "topics=u bronze.path=bronze/fixed", func(_ *testing.T, r *rig) {
			r.send("u", 0, "a1")
			r.open("topics=t").inputs[0].needsBacklog = isBacklog
			r.send("t", 1, "a2 a3")
			r.Must(r.stepUntilIdle())
			r.WantRows("s/a", "2 3")
		})
	}
}

func TestEachTopicIsDecodedWithItsOwnSettings(t *testing.T) {
	simulate(t, manyTables+"topic.override.u.silver.filter=after.id>2 topic.override.u.silver.scd.type=2", func(t *testing.T, r *rig) {
		r.send("t", 0, `a1 a1,"n":1`)
		r.send("u", 0, `b2 b3 b3,"n":1`)
		r.start("")
		r.settle()
		r.WantRows("s/a", "1")
		r.WantRows("s/b", "3 3")

		r.send("u", 0, "a4")
		sinktest.Pass(time.Second)
		expect.Error(t, r.task.Report().Err, "s/a", "the topics of a table must agree")
		r.WantRows("s/a", "1")
	})
}

func TestAFailedStepIsRepeatedAfterPausesThatDouble(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		failuresIn := func(d time.Duration, cause error) []string {
			before := len(r.task.Report().Failures)
			r.owner.Requests.Fail(storetest.Any, "bronze/u/", cause)
			sinktest.Pass(d)
			r.owner.Requests.Unhook()
			sinktest.Pass(maxBackoff)
			return r.task.Report().Failures[before:]
		}

		r.start("")
		r.send("t", 0, "a1")
		failures := failuresIn(35*time.Second, errLake)
		expect.Equal(t, len(failures), 10, "the pauses are 0.1 to 6.4 seconds, and then 10")
		expect.Equal(t, strings.Contains(failures[0], "disk"), false)
		r.WantRows("s/a", "1")

		failures = failuresIn(1400*time.Millisecond, errors.New("no space left on device"))
		expect.Equal(t, len(failures), 4, "the pauses are short again")
		expect.Contains(t, failures[0], "the lake's disk is full; nothing is lost")
	})
}

func TestWhatARunDoesAboutAnError(t *testing.T) {
	const restarts = "restarting from the table's current state"

	run := runOfTwoTopics()
	for cause, want := range map[error]struct {
		advice                   string
		isTransient, repeatsStep bool
	}{
		errLake:                         {errLake.Error(), true, true},
		errRestart:                      {restarts, true, false},
		silver.ErrFenced:                {restarts, true, false},
		table.ErrReplaced:               {restarts, true, false},
		delta.ErrReplaced:               {restarts, true, false},
		tableio.ErrLost:                 {restarts, true, false},
		draft.ErrPartition:              {advice: "change silver.partition.by"},
		silver.ErrConfig:                {advice: silver.ErrConfig.Error()},
		silver.ErrIndex:                 {advice: "restart the task to rebuild the index"},
		&silver.SetBackError{Path: "s"}: {advice: "sluice table rebuild mem://lake/s --connector c"},
	} {
		err := run.classifyError(cause)
		expect.Error(t, err, want.advice)
		expect.Equal(t, tableio.Transient(err), want.isTransient, cause)
		expect.Equal(t, run.isRetriable(cause), want.repeatsStep, cause)
	}

	expect.Error(t, run.classifyError(delta.ErrGap), "sluice table drop")
}

// maintained is a hook that notes the tables of each call.
type maintained []string

func (m *maintained) whenIdle(_ context.Context, quiet []*silverTable) error {
	var paths []string
	for _, table := range quiet {
		paths = append(paths, table.path)
	}
	*m = append(*m, strings.Join(paths, " "))
	return nil
}

func TestABusyTaskMaintainsOnlyItsQuietTables(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b2 c3")
		run := r.open("")
		r.step()

		wantAfter := func(pause time.Duration, result stepResult, want ...string) {
			t.Helper()

			var calls maintained
			run.hooks = hooks{&calls}
			time.Sleep(pause)
			r.Must(run.runHooks(r.ctx, result, 0))
			expect.Equal(t, calls, want)
		}

		wantAfter(idleAfter, foundNothing)
		wantAfter(time.Millisecond, foundNothing, "s/a s/b s/c")

		r.send("t", 0, "b4")
		r.step()
		wantAfter(time.Second, mergedAll)
		wantAfter(idleHooksInterval, mergedPart)
		wantAfter(0, mergedAll, "s/a s/c")
		wantAfter(idleHooksInterval, mergedAll, "s/a s/b s/c")
		expect.Equal(t, r.task.Watchdog.Check().Doing, "maintaining the table")
	})
}

func TestOnlyWritesToObjectStorageCountTowardsTheCostLimit(t *testing.T) {
	for lake, isBilled := range map[string]bool{"": false, sinktest.Billed: true} {
		simulate(t, lake+" commit.cost.limit=1000000", func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.mergeAll("")
			expect.Equal(t, len(r.owner.Bills.Limited()) > 0, isBilled, lake)
			expect.Equal(t, r.owner.Bills.Spending([]string{"c"})["c"].Writes > 0, isBilled, lake)
		})
	}
}

func TestATaskDoesNotPauseBetweenTheStepsOfABacklog(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.beginBacklog()
		r.start("")
		r.WantRows("s/a", "2 3 4")
	})
}
