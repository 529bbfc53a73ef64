package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

// TestSilverWaitsForARound checks when a table waits with its next merge.
func TestSilverWaitsForARound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		nodes   int
		waiting int64
		after   time.Duration
		want    bool
	}{
		{3, 1, 0, true}, {3, 3, 999 * time.Millisecond, true}, {3, 1, time.Second, false}, {3, 4, 0, false}, {1, 1, 0, false}, {0, 0, 0, false},
	} {
		env := &sinktask.TaskRun{}
		env.Task.Topics = []string{"t"}
		input := &bronzeInput{cache: &sinktask.ChangeCache{}, newest: 10 + c.waiting}
		input.Merged.Store(10)
		merged := time.Unix(1_000_000, 0)
		r := &tableRun{env: env, cfg: &config.Sink{Name: "c"}, inputs: []*bronzeInput{input}, nextMergeAt: merged.Add(time.Second)}
		if got := r.shouldDelayMerge(merged.Add(c.after), c.nodes); got != c.want {
			t.Errorf("%d nodes, %d versions, %s after a merge: delayed: %t", c.nodes, c.waiting, c.after, got)
		}
	}
}

func TestHowOftenATaskAsksTheLakeForNewVersions(t *testing.T) {
	const limited = sinktest.Billed + "commit.cost.limit=1000 "
	const limitsOnlyT = sinktest.Billed + manyTables + "commit.interval.ms= topic.override.u.commit.interval.ms=1000"

	for name, c := range map[string]struct {
		settings     string
		isSoleWriter bool
		want         time.Duration
	}{
		"twice in an interval":    {"commit.interval.ms=2000", false, time.Second},
		"a short interval":        {"commit.interval.ms=10", false, 250 * time.Millisecond},
		"the only writer":         {"", true, sinktask.RestingPoll},
		"a cost limit":            {limited, false, sinktask.RestingPoll},
		"a turn of 16 seconds":    {sinktest.Billed + "commit.cost.limit=27000", false, 2 * time.Second},
		"a topic without a limit": {limitsOnlyT, false, 500 * time.Millisecond},
		"a cost limit on a disk":  {"commit.cost.limit=1000000", false, 500 * time.Millisecond},
	} {
		simulateCase(t, name, c.settings, func(_ *testing.T, r *rig) {
			if c.isSoleWriter {
				r.readAllPartitions()
			}
			r.appendInTurn()
			r.start("")
			began := time.Now()

			r.send("t", 0, "a2")
			sinktest.Pass(c.want - time.Since(began) - time.Millisecond)
			r.WantRows("s/a", "1")
			sinktest.Pass(time.Millisecond)
			r.WantRows("s/a", "1 2")
		})
	}
}

// appendInTurn has the owner commit the row 1 when that is due, so that it knows whether a cost limit spaces its commits.
func (r *rig) appendInTurn() {
	run := r.owner.NewRun(sinktest.PartitionTask("t", 0))
	group := expect.Must(r.owner.Groups.Join(run.TaskRun, run.Config, nil, kafka.Topic{Name: "t"}))
	defer r.owner.Groups.Leave(group)

	key, value := r.Record("a1")
	writer := expect.Must(group.Appender.Join(r.ctx, 0, run.Epoch))
	writer.Begin(0)
	r.Must(writer.Add(r.ctx, kafka.Batch{Next: 1, Records: []connectors.Record{{Topic: "t", Key: []byte(key), Value: []byte(value)}}}))
	sinktest.Pass(2 * time.Second)
	r.Must(writer.Leave(r.ctx))
}

func TestOnlyATaskThatLearnsOfAllRecordsMayBecomeIdle(t *testing.T) {
	for name, c := range map[string]struct {
		settings     string
		isSoleWriter bool
		want         string
	}{
		"the only writer": {oneTable, true, "1"},
		"other writers":   {oneTable, false, "1 2"},
		"many tables":     {manyTables, true, "1 2"},
	} {
		simulateCase(t, name, c.settings, func(_ *testing.T, r *rig) {
			r.owner.Crowd()
			if c.isSoleWriter {
				r.readAllPartitions()
			}
			r.send("t", 0, "a1")
			r.start("")
			sinktest.Pass(20 * time.Second)

			r.send("t", 0, "a2")
			sinktest.Pass(11 * time.Second)
			r.WantRows("s/a", c.want)
		})
	}
}

func TestATaskWithUnfinishedWorkStaysAwake(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.readAllPartitions()
		r.send("t", 0, "a1")
		run := r.open("")
		r.step()
		expect.Equal(t, run.canSleep(), false, "before the maintenance")

		time.Sleep(time.Minute)
		r.step()
		expect.Equal(t, run.canSleep(), true)
		run.letterStates.unsaved = true
		expect.Equal(t, run.canSleep(), false, "with unsaved dead letters")
	})
}

func TestRecordsWithoutChangesAreNoLagOnceBronzeIsMerged(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.owner.Append("t", 0, "a1 { {")
		r.showLag(3, 3)
		r.open("")
		r.step()
		expect.Equal(t, r.owner.Stats().Tables[0].Lag, 2)
		r.step()
		expect.Equal(t, r.owner.Stats().Tables[0].Lag, 0)
	})
}

func TestATaskNamesABlockedTableThatIsNotItsFirst(t *testing.T) {
	run := runOfTwoTopics()
	blocked := lifecycle.State{Phase: lifecycle.Blocked, Blocker: lifecycle.SettingsConflict{Setting: "silver.keys"}}
	run.tables.all = []*silverTable{{path: "s/a"}, {path: "s/b", state: blocked}}

	expect.Contains(t, run.waitReason(), "s/b")
}

func TestATaskStaysAwakeDuringARebuild(t *testing.T) {
	simulate(t, oneTable, func(t *testing.T, r *rig) {
		r.readAllPartitions()
		r.beginRebuild("")
		time.Sleep(time.Minute)
		r.Must(r.run.runHooks(r.ctx, foundNothing, 0))

		expect.Equal(t, r.run.tables.all[0].merger.AtRest(), true)
		expect.Equal(t, r.run.canSleep(), false)
	})
}
