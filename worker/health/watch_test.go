package health

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

func TestABlockedTableHasTimeToFindItsConflictAgainAfterAMove(t *testing.T) {
	const limit = time.Minute
	now := time.Now()
	w := &watch{since: now.Add(-time.Hour), running: true, stored: stored{confirmed: true}}
	w.status.State = cluster.Running
	w.status.Node = "n1"
	w.status.Trace = apitypes.WaitingForRebuild + "silver/t"
	w.judge(now, limit)

	w.status.Node = "n2"
	w.status.Trace = ""
	w.judge(now.Add(time.Second), limit)
	if w.verdict.Stalled {
		t.Errorf("right after the move, the task is stalled: %s", w.verdict.Reason)
	}

	w.judge(now.Add(limit), limit)
	if !w.verdict.Stalled {
		t.Error("a task that no longer explains its wait is not stalled")
	}
}

func TestAFailureStaysVisibleAfterAMoveUntilTheTaskAdvances(t *testing.T) {
	now := time.Now()
	w := &watch{since: now, running: true}
	w.status = cluster.TaskStatus{State: cluster.Failed, Node: "n1", Trace: "denied"}
	w.judge(now, time.Minute)

	for _, step := range []struct {
		node              string
		advances, visible bool
	}{{node: "n1"}, {node: "n2", visible: true}, {node: "n3", visible: true}, {node: "n3", advances: true}} {
		now = now.Add(time.Second)
		if step.advances {
			w.since = now
		}

		w.status = cluster.TaskStatus{State: cluster.Running, Node: step.node}
		w.judge(now, time.Minute)
		if strings.Contains(w.verdict.Reason, "n1: denied") != step.visible {
			t.Errorf("%+v: the verdict is %+v", step, w.verdict)
		}
	}
}

func TestTheVerdictOnAnOverdueTask(t *testing.T) {
	t.Parallel()

	now, confirmed := time.Now(), stored{confirmed: true}
	since := now.Add(-time.Hour)
	for name, c := range map[string]struct {
		watch     watch
		isStalled bool
		reason    string
	}{
		"it was just blocked":    {watch{stored: confirmed, blockedAt: now}, false, "records are waiting"},
		"and its node is silent": {watch{stored: confirmed, blockedAt: now, silent: true}, true, "waiting, but"},
		"its trace is outdated": {watch{stored: confirmed, status: cluster.TaskStatus{Trace: apitypes.WaitingForRebuild}}, true,
			"waiting, but"},
		"it has missed its turns":   {watch{stored: confirmed, awaitsCommit: true, running: true}, false, missedCommits},
		"and no longer runs":        {watch{stored: confirmed, awaitsCommit: true}, true, "waiting, but"},
		"and was stalled before":    {watch{stored: confirmed, awaitsCommit: true, running: true, verdict: Verdict{Stalled: true}}, true, "but"},
		"the lake has not shown it": {watch{blockedAt: now, awaitsCommit: true, running: true}, false, ""},
	} {
		w := &c.watch
		w.since = since
		w.status.State = cluster.Running
		w.status.Node = "n1"
		w.stage = &class.Stage{Kind: lineage.SilverClaim}
		w.judge(now, time.Minute)
		expect.Contains(t, w.verdict.Reason, c.reason, name)
		expect.Equal(t, []bool{w.verdict.Stalled, w.verdict.Since.Equal(since)}, []bool{c.isStalled, c.reason != ""}, name)
	}
}

func TestWaitingForACommitExplainsAtMostTwoOfTheLongestIntervals(t *testing.T) {
	t.Parallel()

	w := &watch{since: time.Now()}
	for _, c := range []struct{ interval, due, want time.Duration }{{0, 90, 90}, {10, 5, 5}, {10, 90, 19}, {2, 90, 19}, {20, 90, 39}} {
		w.due = w.since.Add(c.due)
		w.noteInterval(c.interval, 1)
		expect.Equal(t, w.due.Sub(w.since), c.want, c)
	}
}

func TestNeitherARebuildNorARestartUsesUpTheIntervalsOfAPartition(t *testing.T) {
	t.Parallel()

	const limit, interval = 30 * time.Second, time.Minute
	began, reached := time.Now(), map[string]int64{"0": 5}
	w := &watch{since: began, stage: &class.Stage{Kind: lineage.BronzeClaim}, ends: map[partition]kafka.Offsets{{id: 0}: {End: 9}}}
	w.status = cluster.TaskStatus{State: cluster.Running, Node: "n1"}

	for _, step := range []struct {
		second int
		run    watchdog.Progress
		want   string
	}{
		{300, watchdog.Progress{Reached: reached, Wait: watchdog.Wait{Cause: watchdog.Rebuild}}, ""},
		{310, watchdog.Progress{Reached: reached, Interval: interval, Due: interval}, ""},
		{360, watchdog.Progress{Due: -limit}, ""},
		{361, watchdog.Progress{Reached: reached, Due: -limit}, ""},
		{425, watchdog.Progress{Reached: reached, Interval: interval, Due: interval}, missedCommits},
	} {
		now := began.Add(time.Duration(step.second) * time.Second)
		w.noteReport(now, reports{"n1": {Runs: map[string]watchdog.Progress{w.status.ID.String(): step.run}}}, nil, limit)
		w.stored.confirmed = true
		w.judge(now, limit)
		expect.Equal(t, w.verdict.Reason, step.want, step)
	}
}

func TestWithoutTheEndsOnlyStepsCountAsProgress(t *testing.T) {
	t.Parallel()

	const limit, round = 30 * time.Second, 5 * time.Second
	for name, c := range map[string]struct {
		topicID   string
		sinceStep time.Duration
		isStalled bool
	}{
		"only this node lacks Kafka":            {sinceStep: time.Second},
		"each round finds a run that has begun": {sinceStep: watchdog.Never, isStalled: true},
		"a direct source needs no Kafka":        {sinceStep: watchdog.Never, topicID: pipe.TopicID},
	} {
		now := time.Now()
		topics := []cluster.Topic{{Name: "t", ID: c.topicID}}
		w := &watch{since: now, stage: &class.Stage{Kind: lineage.BronzeClaim, Topics: topics, Partitions: []int32{0}, Interval: time.Hour}}
		w.status = cluster.TaskStatus{State: cluster.Running, Node: "n1"}
		run := watchdog.Progress{Reached: map[string]int64{"0": 5}, Due: -limit, SinceStep: c.sinceStep}

		for range limit / round {
			expect.Equal(t, w.verdict.Stalled, false, name)
			now = now.Add(round)
			w.noteEnds(nil)
			w.noteReport(now, reports{"n1": {Runs: map[string]watchdog.Progress{w.status.ID.String(): run}}}, nil, limit)
			w.judge(now, limit)
			expect.Equal(t, w.verdict.Reason != "", c.isStalled, name)
		}

		expect.Equal(t, []bool{w.verdict.Stalled, w.verdict.Reason == noKafka}, []bool{c.isStalled, c.isStalled}, name)
	}
}

// sinkOfBothLayouts reads the topic direct without bronze, and the topic raw with it.
func sinkOfBothLayouts() *config.Sink {
	return expect.Must(config.Parse(map[string]string{
		"name":                                 "c",
		"connector.class":                      config.LakehouseClass,
		"topics":                               "direct,raw",
		"cdc.format":                           "append",
		"topic.override.direct.bronze.enabled": "false",
	}, config.Defaults{LakeURL: "mem://lake"}))
}

func TestATableDoesNotWaitForAnOffsetsTable(t *testing.T) {
	t.Parallel()

	topics, newest := []cluster.Topic{{Name: "direct"}, {Name: "raw"}}, versions{"": {"offsets": 5, "bronze": 5}}
	for sink, want := range map[*config.Sink]string{sinkOfBothLayouts(): "map[bronze:2]", nil: "map[bronze:2 offsets:1]"} {
		stage := &class.Stage{Kind: lineage.SilverClaim, Sink: sink, Tables: []string{"offsets", "bronze"}, Topics: topics}
		expect.Prints(t, (&watch{stage: stage}).waiting(map[string]int64{"offsets": 1, "bronze": 2}, newest), want)
	}
}

func TestWithoutBronzeTheProgressOfBothKindsOfTasksIsInSilver(t *testing.T) {
	t.Parallel()

	lake, cfg := mem.New("lake"), sinkOfBothLayouts()
	offsets, topics := cfg.OffsetsTable("direct"), []cluster.Topic{{Name: "direct"}}
	check := func(want string) {
		for _, stage := range []*class.Stage{
			{Kind: lineage.BronzeClaim, Sink: cfg, Topics: topics, Path: offsets, Leading: "silver/direct"},
			{Kind: lineage.SilverClaim, Sink: cfg, Topics: topics, Path: "silver/direct", Tables: []string{offsets}},
		} {
			r := expect.Must(read(t.Context(), lake, &openTables{}, stage))
			expect.Prints(t, []any{r.progressIn, r.versions[offsets], r.next}, want, stage.Kind)
		}
	}
	check("[silver/direct -1 map[]]")

	options := bronze.OffsetsTableOptions("direct")
	created := expect.Must(delta.Create(t.Context(), lake, offsets, options))
	expect.NoError(t, bronze.RaiseOffsets(t.Context(), created, "c", "direct", map[int32]int64{0: 2, 1: 3}))
	options.Configuration = map[string]string{table.PropBronze: "false", table.PropKeys: table.EncodeKeys(nil)}
	options.Progress = []delta.Txn{
		{AppID: progress.New("c").StateID(), Version: 1},
		{AppID: "sluice/c/" + progress.AppendedKey("direct", 0), Version: 5},
	}

	expect.Must(delta.Create(t.Context(), lake, "silver/direct", options))
	check("[silver/direct 1 map[{direct 0}:5 {direct 1}:3]]")
}

func TestFindingsCorrectOnlyTheStatusOfARunningConnector(t *testing.T) {
	t.Parallel()

	ob := &Observer{o: Options{StallAfter: time.Hour}, watches: map[cluster.TaskID]*watch{{}: {verdict: Verdict{Reason: "it waits"}}}}
	ob.publish()
	tasks := []cluster.TaskStatus{{State: cluster.Running}}
	for state, want := range map[cluster.State]string{cluster.Running: "it waits", cluster.Paused: "", cluster.Stopped: ""} {
		for _, isCutOff := range []bool{false, true} {
			got := ob.CorrectStatus(cluster.ConnectorStatus{State: state, CutOff: isCutOff, Tasks: tasks})
			expect.Equal(t, []any{got.Tasks[0].Trace, got.CutOff, got.Leaderless}, []any{want, false, isCutOff}, state)
		}
	}

	for _, ob.findings = range []*findings{nil, {at: time.Now().Add(-24 * time.Hour)}} {
		got := ob.CorrectStatus(cluster.ConnectorStatus{CutOff: true, Tasks: tasks})
		expect.Equal(t, []bool{got.CutOff, got.Tasks[0].Overdue}, []bool{true, ob.findings != nil}, "without recent findings")
	}
}
