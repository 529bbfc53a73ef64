package tabletask

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestWhatARunStillMergesWhenItIsToldToEnd(t *testing.T) {
	pause := func(r *rig) { r.SetTarget(cluster.TargetPaused) }

	for name, c := range map[string]struct {
		cause func(*rig)
		want  string
	}{
		"the task moves":             {func(*rig) {}, "1 2"},
		"the sink is paused":         {pause, "1 2 3 4 5"},
		"the first topic is removed": {func(r *rig) { r.Configure("topics=u") }, "1 2 3"},
		"the last topic is removed":  {func(r *rig) { r.Configure("topics=t") }, "1 2 4 5"},
		"the run is killed":          {func(r *rig) { pause(r); r.task.Kill(nil) }, "1 2"},
	} {
		simulateCase(t, name, "commit.interval.ms=60000", func(t *testing.T, r *rig) {
			r.readAllPartitions()
			r.send("t", 0, "a1")
			r.send("u", 0, "a2")
			r.start("")
			ofT, ofU := r.reader.NewRun(sinktest.PartitionTask("t", 0)), r.reader.NewRun(sinktest.PartitionTask("u", 0))

			c.cause(r)
			r.task.Finish()
			sinktest.Pass(time.Second)
			expect.Equal(t, r.task.Report().HasEnded, c.want == "1 2")

			r.send("t", 0, "a3")
			r.send("u", 0, "a4")
			r.send("u", 1, "a5")
			r.moveFile("bronze/u", r.Files("bronze/u")[1]) // The rest now takes several steps.
			ofT.Stop()
			ofU.Stop()
			sinktest.Pass(time.Second)
			r.WantRows("s/a", c.want)
			expect.Equal(t, r.task.Report().HasEnded, true)
		})
	}
}

func TestARunDoesNotWaitForEverForAFrozenPartitionTask(t *testing.T) {
	for limit, cause := range map[time.Duration]func(*rig){
		sinktest.Grace / 3:     func(r *rig) { r.SetTarget(cluster.TargetPaused) },
		sinktest.Grace * 4 / 5: func(r *rig) { r.Configure("topics=u") },
	} {
		simulate(t, oneTable, func(t *testing.T, r *rig) {
			r.start("")
			r.reader.NewRun(sinktest.PartitionTask("t", 0))
			r.send("t", 0, "a1")
			cause(r)

			began := time.Now()
			r.task.Stop()
			expect.Equal(t, time.Since(began), limit)
			r.WantRows("s/a", "1")
		})
	}
}

func TestTheLastMergeOfARemovedTopicOutlastsAnOutage(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.beginBacklog()
		r.Configure("topics=t")
		r.onFiles("s/a/", func() error { return errLake })
		time.AfterFunc(1100*time.Millisecond, r.owner.Requests.Unhook)

		r.task.Finish()
		r.run.mergeLastRecords()
		r.WantRows("s/a", "2 3 4")
	})
}

func TestARunThatIsPausedBetweenTwoStepsOfABacklogMergesTheRest(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.beginBacklog()
		r.SetTarget(cluster.TargetPaused)
		r.task.Finish()
		r.run.mergeLastRecords()
		r.WantRows("s/a", "2 3 4")
	})
}

func TestTheLastMergeOfARemovedTopicDoesNotRepeatAPermanentError(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.send("u", 0, "a1")
		m := r.open("").tables.all[0].merger
		m.TableMerger = failingMerger{m.TableMerger, silver.ErrConfig}
		r.Configure("topics=t")
		r.task.Finish()

		began := time.Now()
		r.run.mergeLastRecords()
		expect.Equal(t, time.Since(began), 0)
	})
}

func TestARunThatHasFailedMergesNoLastRecords(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("u", 0, "a1")
		r.open("")
		r.Configure("topics=t")
		r.run.mergeLastRecords()
		r.WantRows("s/a", "")
	})
}

func TestARunWithNothingToMergeDoesNotDelayAPause(t *testing.T) {
	for name, c := range map[string]struct {
		layout, change string
		isEventStore   bool
	}{
		"a blocked table": {change: "silver.scd.type=2"},
		"no bronze":       {layout: noBronze},
		"an event store":  {isEventStore: true},
	} {
		simulateCase(t, name, c.layout, func(t *testing.T, r *rig) {
			r.send("t", 0, "a1")
			r.mergeAll("")
			r.open(c.change).cfg.OfEventStore = c.isEventStore
			r.reader.NewRun(sinktest.PartitionTask("t", 0))
			r.SetTarget(cluster.TargetPaused)
			r.task.Finish()

			began := time.Now()
			r.run.mergeLastRecords()
			expect.Equal(t, time.Since(began), 0)
		})
	}
}

func TestASinkThatWasResumedLeavesItsRecordsToTheNextRun(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.send("t", 0, "a1")
		r.Must(r.open("").mergeWhileResting(r.ctx))
		r.WantRows("s/a", "")
	})
}

func TestTheLastMergeOfARemovedTopicRepeatsThePieceOfABacklogThatHasFailed(t *testing.T) {
	simulate(t, oneTable, func(_ *testing.T, r *rig) {
		r.beginBacklog()
		r.Configure("topics=t")
		m := r.run.tables.all[0].merger
		m.TableMerger = &onceFailingMerger{TableMerger: m.TableMerger}

		r.Must(r.run.mergeToEnd(r.ctx, []string{"u"}))
		r.WantRows("s/a", "2 3 4")
	})
}

// onceFailingMerger is a Merger whose first merge fails.
type onceFailingMerger struct {
	sinktask.TableMerger
	hasFailed bool
}

func (m *onceFailingMerger) Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error) {
	if m.hasFailed {
		return m.TableMerger.Merge(ctx, batches)
	}

	m.hasFailed = true
	return silver.Result{}, errLake
}
