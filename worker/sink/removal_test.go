package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/tableio"
)

// removalScene is the sink c, which has read the topics gone and kept, and now reads only kept. Silver lacks a record of gone.
type removalScene struct {
	class.Cluster
	t    *testing.T
	lake objstore.Bucket
	// always has the settings of both configurations, and added those that only the present one has.
	always, added string
	// merged and stored are the offsets of gone in silver and in bronze. Silver has not begun if merged is nil.
	merged, stored         map[int32]int64
	isDropped, isFinishing bool
	lakeErr                error
	task                   cluster.TaskStatus
	dismissed              []notice.Notice
	input                  class.RemovalInput
	reporter               notice.List
}

func newRemovalScene(t *testing.T) *removalScene {
	return &removalScene{
		t:      t,
		lake:   mem.New("lake"),
		merged: map[int32]int64{0: 4, 1: 9, 2: 1},
		stored: map[int32]int64{0: 4, 1: 10, 2: 1},
		task:   cluster.TaskStatus{State: cluster.Running, Node: "n1"},
	}
}

func (s *removalScene) Reporter(string, uint64) notice.Reporter { return &s.reporter }

func (s *removalScene) Status(string) (cluster.ConnectorStatus, error) {
	return cluster.ConnectorStatus{Tasks: []cluster.TaskStatus{{}, s.task}, Notices: s.dismissed}, nil
}

func (s *removalScene) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *removalScene) properties(settings string) map[string]string {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "lake.url": "mem://lake"}
	for setting := range strings.FieldsSeq(s.always + " " + settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}
	return props
}

// createTables creates tables that have only their progress.
func (s *removalScene) createTables() {
	ctx := s.t.Context()
	records, err := delta.Create(ctx, s.lake, "bronze/gone", bronze.TableOptions("gone"))
	s.must(err)
	s.must(bronze.RaiseOffsets(ctx, records, "c", "gone", s.merged))
	s.must(bronze.RaiseOffsets(ctx, records, "c", "gone", s.stored))
	if s.isDropped {
		return
	}

	table, err := delta.Create(ctx, s.lake, "silver/gone", delta.CreateOptions{Schema: records.Cached().Schema()})
	s.must(err)
	if s.merged != nil {
		c := table.NewCommit(table.Cached())
		c.Progress("sluice/c/bronze/gone", -1, 1)
		s.must(c.Do(ctx).Err)
	}
}

// plan returns whether the removal "merges", "waits" or "ends", followed by its notices.
func (s *removalScene) plan() string {
	removal := cluster.Removal{Config: s.properties("topics=gone,kept"), Topics: []string{"gone"}}
	if s.isFinishing {
		removal.Finishing = removal.Topics
	}

	stored := cluster.Connector{Name: "c", Config: s.properties("topics=kept " + s.added), Removals: []cluster.Removal{removal}}
	parsed, err := Class.Parse(stored, config.Defaults{})
	s.must(err)

	s.task.ID = cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/gone"}
	s.input.Tasks = tasksOf(parsed.(*connector).Sink, []cluster.Topic{{Name: "kept", Partitions: 2}})
	node := class.Node{Cluster: s, Lake: func(context.Context, string) (objstore.Bucket, error) { return s.lake, s.lakeErr }}
	tasks, unfinished := parsed.(class.Finisher).PlanRemovals(s.t.Context(), node, s.input)

	outcome := "ends"
	if len(unfinished) > 0 {
		outcome = "waits"
	}
	if slices.ContainsFunc(tasks, func(t cluster.Task) bool { return t.ID == s.task.ID && slices.Contains(t.Topics, "gone") }) {
		outcome = "merges"
	}

	for _, n := range s.reporter.All() {
		outcome += " " + n.Text
	}
	return strings.TrimSpace(outcome)
}

func (s *removalScene) assign(connector string) {
	id := cluster.TaskID{Connector: connector, Kind: cluster.PartitionTask, Topic: "gone"}
	s.input.Assigned = append(s.input.Assigned, cluster.Assignment{Task: cluster.Task{ID: id}})
}

var removalCauses = map[string]func(*removalScene){
	"merged":          func(s *removalScene) { s.merged = s.stored },
	"not begun":       func(s *removalScene) { s.merged = nil },
	"dropped":         func(s *removalScene) { s.isDropped = true },
	"finishing":       func(s *removalScene) { s.isFinishing = true },
	"still read":      func(s *removalScene) { s.assign("c") },
	"read by another": func(s *removalScene) { s.assign("other") },
	"restarting":      func(s *removalScene) { s.task.State = cluster.Unassigned },
	"failed":          func(s *removalScene) { s.task.State = cluster.Failed },
	"retried":         func(s *removalScene) { s.task.Trace = cluster.TraceRetried },
	"stalled":         func(s *removalScene) { s.task.Trace = cluster.TraceStalled },
	"denied":          func(s *removalScene) { s.lakeErr = objstore.ErrPermission },
	"outage":          func(s *removalScene) { s.lakeErr = errors.New("the store is busy") },
	"damaged":         func(s *removalScene) { s.lakeErr = delta.ErrGap },
	"shared table":    func(s *removalScene) { s.always += " silver.path=silver/gone" },
	"no silver":       func(s *removalScene) { s.always += " silver.enabled=false" },
	"never read":      func(s *removalScene) { s.always += " bronze.path=other/${topic}" },
	"unsupported":     func(s *removalScene) { s.lakeErr = tableio.Permanent(errors.New("a newer format")) },
	"wider path":      func(s *removalScene) { s.added += " silver.path=silver/${table}" },
	"other path":      func(s *removalScene) { s.added += " silver.path=other/${table}" },
	"announced": func(s *removalScene) {
		s.reporter.Raise(notice.Notice{Key: unfinishedKey("gone"), Text: "still getting"})
	},
	"no bronze":  func(s *removalScene) { s.always += " cdc.format=append bronze.enabled=false" },
	"hid before": func(s *removalScene) { s.always += " silver.columns.exclude=pin" },
	"hides more": func(s *removalScene) { s.added += " silver.columns.exclude=pin,mail" },
	"new filter": func(s *removalScene) { s.added += " silver.filter=after.id>1" },
	"dismissed": func(s *removalScene) {
		s.dismissed = []notice.Notice{{}, {Kind: "topic-unfinished", Table: "gone", Dismissed: true}}
	},
	"taken over": func(s *removalScene) {
		s.input.Writers = []lineage.Claimant{{
			Name:   "other",
			Claims: []lineage.Claim{{Lake: "mem://lake", Path: "silver/gone", Kind: lineage.SilverClaim}},
		}}
	},
}

func TestWhatBecomesOfARemovedTopic(t *testing.T) {
	t.Parallel()
	const merges, waits, ends = "^merges .*still getting", "^waits .*still getting", "^ends$"
	for causes, want := range map[string]string{
		"merged":                             ends,
		"merged, hides more":                 ends,
		"merged, finishing":                  ends,
		"merged, still read":                 waits,
		"merged, restarting":                 waits,
		"read by another":                    merges,
		"still read, read by another":        waits,
		"read by another, still read":        waits,
		"still read, finishing":              merges,
		"still read, dismissed":              ends,
		"no bronze":                          ends,
		"no silver, still read":              ends,
		"never read":                         ends,
		"unsupported":                        "^ends .*damaged.$",
		"wider path":                         "^ends .*new settings",
		"other path":                         merges,
		"announced, merged":                  ends,
		"announced, taken over":              ends,
		"taken over":                         ends,
		"denied":                             waits,
		"outage":                             waits,
		"outage, finishing":                  merges,
		"outage, finishing, hides more":      "^ends .*hides more",
		"damaged":                            "^ends .*damaged",
		"dropped":                            "^ends .*does not exist",
		"dropped, finishing":                 merges,
		"failed":                             merges,
		"failed, finishing":                  "^ends .*has failed",
		"failed, finishing, retried":         merges,
		"stalled, finishing":                 merges,
		"stalled, shared table":              merges,
		"stalled, shared table, finishing":   "^ends .*held up",
		"not begun":                          merges,
		"not begun, shared table":            "^ends .*had not begun",
		"not begun, shared table, finishing": merges,
		"hid before":                         merges,
		"hid before, hides more":             "^ends .*hides more.*readable: silver.columns.exclude",
		"new filter":                         merges,
		"new filter, shared table":           "^ends .*new settings",
	} {
		s := newRemovalScene(t)
		for cause := range strings.SplitSeq(causes, ", ") {
			removalCauses[cause](s)
		}

		s.createTables()
		for range 2 {
			if got := s.plan(); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s: the plan is %q, want %q", causes, got, want)
			}
		}
	}
}

func TestARemovedTopicIsMergedWhicheverPartitionIsBehind(t *testing.T) {
	t.Parallel()
	for partition := range int32(4) { // Silver has never seen the last one.
		s := newRemovalScene(t)
		s.stored = maps.Clone(s.merged)
		s.stored[partition]++
		s.createTables()

		if got := s.plan(); !strings.HasPrefix(got, "merges") {
			t.Errorf("partition %d is behind, and the plan is %q", partition, got)
		}
	}
}

func TestATopicThatIsRemovedDuringAResetIsNotMerged(t *testing.T) {
	t.Parallel()
	s := newRemovalScene(t)
	s.createTables()

	records := expect.Must(delta.Open(t.Context(), s.lake, "bronze/gone"))
	stored := expect.Must(records.Snapshot(t.Context()))
	c := records.NewCommit(stored)
	for _, step := range bronze.ResetSteps(stored, "gone", map[int32]int64{1: 3}) {
		c.Progress(step.App, step.From, step.To)
	}
	s.must(c.Do(t.Context()).Err)

	wantText(t, s.plan(), "ends **its offsets were being moved back**", "")
}

func TestEachRemovedTopicIsMergedWithItsOwnFormerSettings(t *testing.T) {
	t.Parallel()
	s := newRemovalScene(t)
	s.always = "silver.path=silver/${table}"
	stored := cluster.Connector{Name: "c", Config: s.properties("topics=kept,back")}
	for _, topics := range [][]string{{"back", "a", "b"}, {"c"}} {
		former := s.properties("topics=kept," + strings.Join(topics, ","))
		stored.Removals = append(stored.Removals, cluster.Removal{Config: former, Topics: topics, Finishing: topics})
	}

	parsed, err := Class.Parse(stored, config.Defaults{})
	s.must(err)

	// All topics have the same task, which has one configuration at a time. An outage keeps their backlogs from ending.
	node := class.Node{Cluster: s, Lake: func(context.Context, string) (objstore.Bucket, error) { return nil, objstore.ErrPermission }}
	tasks, unfinished := parsed.(class.Finisher).PlanRemovals(t.Context(), node, class.RemovalInput{})
	if got := fmt.Sprint(describe(tasks), unfinished); got != "[c/t/silver/${table} from a,b] [a b c]" {
		t.Fatalf("the tasks and the unfinished topics are %s", got)
	}

	for topics, want := range map[string]string{"back kept": "kept,back", "a b kept": "kept,back,a,b", "kept c": "kept,c", "a c": ""} {
		cfg, err := parsed.(class.Merger).Silver(cluster.Task{ID: tasks[0].ID, Topics: strings.Fields(topics)})
		s.must(err)
		if got := cmp.Or(cfg, &config.Sink{}).Raw["topics"]; got != want {
			t.Errorf("a task for %s has the configuration with the topics %q, want %q", topics, got, want)
		}
	}
}

func TestOnlyAConflictMakesARemovalAWarning(t *testing.T) {
	t.Parallel()

	for cause, flags := range map[string]string{"finishing": " information", "dropped": " information", "hides more": ""} {
		s := newRemovalScene(t)
		removalCauses[cause](s)
		s.createTables()
		s.plan()
		wantText(t, describeNotices(&s.reporter), "topic-unfinished gone standing"+flags+": ** --dismiss topic-unfinished --table gone", cause)
	}
}

func TestTopicsWithAnInvalidFormerConfigurationAreAbandoned(t *testing.T) {
	t.Parallel()

	s, c := newRemovalScene(t), newEmptyScene(t, "").sink
	c.agreed.Removals = []cluster.Removal{{Topics: []string{"a", "b"}}}
	_, unfinished := c.PlanRemovals(t.Context(), class.Node{Cluster: s}, class.RemovalInput{})
	expect.Equal(t, unfinished, nil)
	wantText(t, describeNotices(&s.reporter), "topic-unfinished a ** not valid **topic-unfinished b ** not valid **", "")
}

func TestATopicWithManyTablesIsTakenOverWithItsBronzeTable(t *testing.T) {
	t.Parallel()

	former := newEmptyScene(t, routed).sink
	topic := removedTopic{name: "u", former: former, task: cluster.TaskID{Kind: cluster.TableTask, Table: former.SilverTable("u")}}
	for name, c := range map[string]struct {
		writer string
		claim  lineage.Claim
		want   bool
	}{
		"its bronze table":     {"other", lineage.Claim{Lake: "mem://lake", Path: "bronze/u", Kind: lineage.BronzeClaim}, true},
		"by the sink itself":   {"c", lineage.Claim{Lake: "mem://lake", Path: "bronze/u", Kind: lineage.BronzeClaim}, false},
		"in another lake":      {"other", lineage.Claim{Lake: "mem://other", Path: "bronze/u", Kind: lineage.BronzeClaim}, false},
		"another topic":        {"other", lineage.Claim{Lake: "mem://lake", Path: "bronze/t", Kind: lineage.BronzeClaim}, false},
		"the same silver.path": {"other", lineage.Claim{Lake: "mem://lake", Path: topic.task.Table, Kind: lineage.SilverClaim}, false},
	} {
		p := &removalPlan{sink: former}
		p.Writers = []lineage.Claimant{{Name: c.writer, Claims: []lineage.Claim{c.claim}}}
		expect.Equal(t, p.hasNewWriter(topic), c.want, name)
	}
}

func TestTheNoticeOfARebuildStaysWhileItsTableMayGetATask(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		tasks     []cluster.Task
		finishing []string
		want      int
	}{
		"no task remains":         {[]cluster.Task{}, nil, 0},
		"the tasks are kept":      {nil, nil, 1},
		"a topic is finishing":    {[]cluster.Task{}, []string{"v"}, 1},
		"the topic is read again": {[]cluster.Task{}, []string{"u"}, 0},
	} {
		s := newScene(t, "")
		s.sink.agreed.Removals = []cluster.Removal{{Config: s.with("topics=t,u,v").agreed.Config, Topics: c.finishing, Finishing: c.finishing}}
		s.raise(apitypes.KindRebuildRunning)
		s.sink.endFormerRebuilds(s.node, c.tasks)
		expect.Equal(t, len(s.reporter.All()), c.want, name)
	}
}

func TestARemovalWaitsForATaskThatStillHasTheTopicAmongOthers(t *testing.T) {
	t.Parallel()

	s := newRemovalScene(t)
	s.createTables()
	task := cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.TableTask}, Topics: []string{"a", "gone", "kept"}}
	s.input.Assigned = []cluster.Assignment{{Task: task}}
	wantText(t, s.plan(), "waits **", "")
}

func TestARemovalBringsBackNoneOfTheDroppedTablesOfATopic(t *testing.T) {
	t.Parallel()

	for dropped, want := range map[string]string{"s/b/": "its table does not exist", "s/c/": "its table does not exist", "s/d/": ""} {
		s := newFilledScene(t, routed)
		s.storeInBronze("v", apitypes.RecordPlace{Offset: 7})
		for o, err := range s.lake.List(t.Context(), dropped, "") {
			expect.NoError(t, errors.Join(err, s.lake.Delete(t.Context(), o.Key)))
		}

		left := expect.Must(removedTopic{name: "v", former: s.sink}.readBacklog(t.Context(), s.node))
		expect.Equal(t, left.obstacle, want, dropped)
	}
}

func TestARemovedTopicWithManyTablesYieldsToATopicThatHasMovedAmongThem(t *testing.T) {
	t.Parallel()

	const moved = "topic.override.t.silver.path=s/a"
	for had, want := range map[string]string{"": "have new settings", moved: ""} {
		s := newEmptyScene(t, routed+had)
		p := &removalPlan{sink: s.with("topics=t " + moved)}
		p.Tasks = tasksOf(p.sink.Sink, []cluster.Topic{{Name: "t", Partitions: 1}})
		id := cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: s.sink.SilverTable("u")}
		expect.Contains(t, p.conflict(removedTopic{name: "u", former: s.sink, task: id}), want, had)
	}
}

func TestARemovedTopicJoinsTheOtherTopicsOfItsTaskInOrder(t *testing.T) {
	t.Parallel()

	p := &removalPlan{sink: newEmptyScene(t, "").sink, configOf: map[cluster.TaskID]*connector{}}
	p.Tasks = []cluster.Task{{Topics: []string{"t", "u"}}}
	topic := removedTopic{name: "gone"}
	p.addToTask(topic)
	expect.Prints(t, p.Tasks[0].Topics, "[gone t u]")
	expect.Prints(t, p.otherTopics(topic), "[t u]")
}
