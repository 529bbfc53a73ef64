package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/claim"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/class"
)

const kindTopicUnfinished = "topic-unfinished"

var _ class.Finisher = (*connector)(nil)

// removalStep is what happens next to a removed topic.
type removalStep int

const (
	removalEnds removalStep = iota
	removalWaits
	removalMerges
)

// removalPlan decides which removed topics need a table task.
type removalPlan struct {
	class.RemovalInput
	sink     *connector
	node     class.Node
	board    notice.Board
	statuses map[ownership.TaskID]ownership.TaskStatus
	// inUse has the topics of the tasks that nodes own.
	inUse map[string]bool
	// configOf has the former configuration that a task was given. A task has only one, so later removals wait for earlier ones.
	configOf map[ownership.TaskID]*connector
}

// removedTopic is a topic that the sink does not read any more.
type removedTopic struct {
	name string
	// former is the sink that last read it, and task is its table task there.
	former    *connector
	task      ownership.TaskID
	finishing bool
}

// PlanRemovals implements class.Finisher.
func (s *connector) PlanRemovals(ctx context.Context, n class.Node, in class.RemovalInput) (tasks []ownership.Task, unfinished []string) {
	plan := s.newRemovalPlan(n, in)
	for _, removal := range s.agreed.Removals {
		former, err := s.before(removal)
		for _, name := range slices.DeleteFunc(slices.Clone(removal.Topics), s.Reads) {
			if err != nil {
				plan.board.Raise(plan.unfinishedNotice(name, "its former configuration is not valid any more"))
				continue
			}

			topic := removedTopic{
				name:      name,
				former:    former,
				task:      ownership.TaskID{Connector: s.Name, Kind: ownership.TableTask, Table: former.SilverTable(name)},
				finishing: slices.Contains(removal.Finishing, name),
			}

			step := plan.nextStep(ctx, topic)
			if step != removalEnds {
				unfinished = append(unfinished, name)
			}
			if step == removalMerges {
				plan.addToTask(topic)
			}
		}
	}

	return plan.Tasks, unfinished
}

func (s *connector) newRemovalPlan(n class.Node, in class.RemovalInput) *removalPlan {
	plan := &removalPlan{
		RemovalInput: in,
		sink:         s,
		node:         n,
		board:        n.Cluster.Board(s.Name, s.agreed.Version),
		statuses:     map[ownership.TaskID]ownership.TaskStatus{},
		inUse:        map[string]bool{},
		configOf:     map[ownership.TaskID]*connector{},
	}

	status, _ := n.Cluster.Status(s.Name) // It has no tasks if the connector was deleted meanwhile.
	for _, task := range status.Tasks {
		plan.statuses[task.ID] = task
	}

	for _, a := range in.Assigned {
		for _, topic := range topicsOfTask(a.Task) {
			plan.inUse[topic] = plan.inUse[topic] || a.Task.ID.Connector == s.Name
		}
	}
	return plan
}

func (p *removalPlan) nextStep(ctx context.Context, topic removedTopic) removalStep {
	if topic.task.Table == "" || !topic.former.HasBronze(topic.name) || p.hasNewWriter(topic) {
		return removalEnds
	}
	if p.mustWait(topic) {
		return removalWaits
	}

	left, err := p.readBacklog(ctx, topic)
	isTemporary := err != nil && (ctx.Err() != nil || commit.Transient(err) || errors.Is(err, store.ErrPermission))
	conflict := p.conflictWithOthers(topic)
	switch {
	case errors.Is(err, delta.ErrNotTable), err == nil && !left.hasRecords: // A dropped table must not be created again.
		return removalEnds
	case isTemporary && topic.finishing && conflict == "":
		return removalMerges
	case isTemporary:
		return removalWaits
	case err != nil:
		p.board.Raise(p.unfinishedNotice(topic.name, "one of its tables is damaged"))
		return removalEnds
	}

	if reason := p.reasonToAbandon(topic, left); reason != "" {
		abandoned := p.unfinishedNotice(topic.name, reason)
		abandoned.Information = true
		p.board.Raise(abandoned)
		return removalEnds
	}

	if conflict != "" {
		p.board.Raise(p.unfinishedNotice(topic.name, conflict))
		return removalEnds
	}
	return removalMerges
}

// hasNewWriter reports whether another connector has taken the topic's silver table over.
func (p *removalPlan) hasNewWriter(topic removedTopic) bool {
	table := claim.Claim{Lake: topic.former.LakeURL, Path: topic.task.Table, Kind: claim.Silver}
	if config.PathNeedsRow(table.Path) { // Such a path does not show which tables are meant.
		table.Path = topic.former.BronzeTable(topic.name)
		table.Kind = claim.Bronze
	}
	return len(claim.Overlaps(claim.Writer{Name: p.sink.Name, Claims: []claim.Claim{table}}, p.Writers)) > 0
}

// mustWait reports whether the topic's task is busy with another removal, or the runs that the removal has ended may still commit.
func (p *removalPlan) mustWait(topic removedTopic) bool {
	if given := p.configOf[topic.task]; given != nil && given != topic.former {
		return true
	}

	// A task that keeps other topics is not released. It stays unassigned until its former run has ended.
	isRestarting := p.statuses[topic.task].State == ownership.Unassigned
	return !topic.finishing && (p.inUse[topic.name] || isRestarting)
}

// conflictWithOthers returns why a removed topic cannot share its task with the topics that the sink still reads, or "".
func (p *removalPlan) conflictWithOthers(topic removedTopic) string {
	others := p.otherTopics(topic)
	switch {
	case !p.sink.agreesWith(topic.former, others):
		return "the other topics of " + topic.task.Table + " have new settings"
	case topic.finishing && len(others) > 0 && p.statuses[topic.task].KeepsFailing():
		return "merging them kept failing, which held up the other topics of " + topic.task.Table
	}
	return ""
}

// otherTopics returns the topics that the sink still reads for the task of a removed one.
func (p *removalPlan) otherTopics(topic removedTopic) []string {
	i := p.indexOf(topic.task)
	if i < 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Tasks[i].Topics), func(name string) bool { return !p.sink.Reads(name) })
}

func (p *removalPlan) indexOf(id ownership.TaskID) int {
	return slices.IndexFunc(p.Tasks, func(t ownership.Task) bool { return t.ID == id })
}

func (p *removalPlan) addToTask(topic removedTopic) {
	if p.indexOf(topic.task) < 0 {
		p.Tasks = append(p.Tasks, ownership.Task{ID: topic.task})
	}

	task := &p.Tasks[p.indexOf(topic.task)]
	task.Topics = append(task.Topics, topic.name)
	slices.Sort(task.Topics)
	p.configOf[topic.task] = topic.former
}

// backlog is what silver lacks of a topic's records in bronze.
type backlog struct {
	tables     []string
	hasRecords bool
	// isWholeTopic reports that silver has no progress for the topic, for example because a rebuild has begun.
	isWholeTopic bool
}

// readBacklog compares silver with bronze. The error wraps delta.ErrNotTable if one of the tables does not exist.
func (p *removalPlan) readBacklog(ctx context.Context, topic removedTopic) (backlog, error) {
	cfg := topic.former.ForTopics(topic.name)
	stored, err := p.node.Snapshot(ctx, cfg.LakeURL, cfg.BronzeTable(topic.name))
	if err != nil {
		return backlog{}, err
	}

	left := backlog{tables: []string{topic.task.Table}}
	if config.PathNeedsRow(topic.task.Table) {
		left.tables = TablesMadeOf(stored, cfg.Name, topic.task.Table)
	}

	for _, path := range left.tables {
		if topic.finishing { // Its tables cannot be dropped, and the task may be about to create one.
			break
		}
		if _, err := p.node.Snapshot(ctx, cfg.LakeURL, path); err != nil {
			return backlog{}, err
		}
	}

	merged, err := MergedOffsets(ctx, cfg, stored, topic.name)
	left.isWholeTopic = merged == nil
	for partition, end := range bronze.Offsets(stored, cfg.Name, topic.name) {
		left.hasRecords = left.hasRecords || merged[partition] < end
	}
	return left, err
}

// reasonToAbandon returns why a backlog stays in bronze, or "". Operators remove topics to get rid of these very conditions, so merging
// must not bring them back.
func (p *removalPlan) reasonToAbandon(topic removedTopic, left backlog) string {
	status := p.statuses[topic.task]
	isOfTopic := func(k notice.Key) bool { return slices.Contains(left.tables, k.Table) }
	switch {
	case topic.finishing && status.State == ownership.Failed && !status.MayRun():
		return "the task that merged them has failed"
	case slices.ContainsFunc(p.board.Keys(rebuild.KindNeeded), isOfTopic):
		return "its table needs a rebuild"
	case !topic.finishing && left.isWholeTopic && len(p.otherTopics(topic)) > 0:
		return topic.task.Table + " is made of the other topics now"
	}

	return ""
}

func (p *removalPlan) unfinishedNotice(topic, reason string) notice.Notice {
	dismiss := notice.Command("sluice", "connector", "notices", p.sink.Name, "--dismiss", kindTopicUnfinished, "--table", topic)
	return notice.Notice{
		Key:      notice.Key{Kind: kindTopicUnfinished, Table: topic},
		Standing: true,
		Text: fmt.Sprintf("Silver lacks records that bronze has of the removed topic %s, because %s. To merge them, add the topic to the "+
			"sink again, and remove it once its table is up to date.", topic, reason),
		Repair: "# to leave them in bronze:\n# " + dismiss,
	}
}

// endUnfinishedNotices clears the notices about removed topics that the sink reads again.
func (s *connector) endUnfinishedNotices(n class.Node) {
	notice.ClearIf(n.Cluster.Board(s.Name, s.agreed.Version), kindTopicUnfinished, func(k notice.Key) bool { return s.Reads(k.Table) })
}
