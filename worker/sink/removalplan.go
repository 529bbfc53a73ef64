package sink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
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
//
// If a topic is removed from a sink when bronze has reached offset 900 and silver 700, the 200 records in between are its backlog. A table
// task merges them with the configuration that the topic last had, unless there is a reason to leave them in bronze.
type removalPlan struct {
	class.RemovalInput
	sink     *connector
	node     class.Node
	reporter notice.Reporter
	statuses map[cluster.TaskID]cluster.TaskStatus
	// dismissed has the notices that an operator has dismissed, or that have expired.
	dismissed map[notice.Key]bool
	// inUse has the topics of the tasks that nodes own.
	inUse map[string]bool
	// configOf has the former configuration that a task was given. A task has only one, so later removals wait for earlier ones.
	configOf map[cluster.TaskID]*connector
}

// removedTopic is a topic that the sink does not read any more. It is finishing once a table task has been given its backlog.
type removedTopic struct {
	name string
	// former is the sink that last read it, and task is its table task there.
	former    *connector
	task      cluster.TaskID
	finishing bool
}

// PlanRemovals implements class.Finisher.
func (s *connector) PlanRemovals(ctx context.Context, n class.Node, in class.RemovalInput) (tasks []cluster.Task, unfinished []string) {
	plan := s.newRemovalPlan(n, in)
	for _, removal := range s.agreed.Removals {
		former, err := s.before(removal)
		for _, name := range slices.DeleteFunc(slices.Clone(removal.Topics), s.Reads) {
			if err != nil {
				plan.reporter.Raise(plan.abandonedNotice(name, "its former configuration is not valid any more"))
				continue
			}

			topic := removedTopic{
				name:      name,
				former:    former,
				task:      cluster.TaskID{Connector: s.Name, Kind: cluster.TableTask, Table: former.SilverTable(name)},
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
		reporter:     n.Cluster.Reporter(s.Name, s.agreed.Version),
		statuses:     map[cluster.TaskID]cluster.TaskStatus{},
		dismissed:    map[notice.Key]bool{},
		inUse:        map[string]bool{},
		configOf:     map[cluster.TaskID]*connector{},
	}

	status, _ := n.Cluster.Status(s.Name) // It has no tasks if the connector was deleted meanwhile.
	for _, task := range status.Tasks {
		plan.statuses[task.ID] = task
	}
	for _, n := range status.Notices {
		plan.dismissed[n.Key] = n.Dismissed
	}

	for _, a := range in.Assigned {
		for _, topic := range topicsOfTask(a.Task) {
			plan.inUse[topic] = plan.inUse[topic] || a.Task.ID.Connector == s.Name
		}
	}
	return plan
}

// nextStep decides about a topic, and keeps its notice up to date.
func (p *removalPlan) nextStep(ctx context.Context, topic removedTopic) removalStep {
	switch {
	case p.dismissed[unfinishedKey(topic.name)]:
		return removalEnds
	case topic.task.Table == "", !layout.Of(topic.former.Sink, topic.name).HasRawRecords(), p.hasNewWriter(topic):
		p.reporter.Clear(unfinishedKey(topic.name))
		return removalEnds
	case p.mustWait(topic):
		p.reporter.Raise(p.pendingNotice(topic.name))
		return removalWaits
	}

	left, err := topic.readBacklog(ctx, p.node)
	if err == nil && !left.hasRecords {
		p.reporter.Clear(unfinishedKey(topic.name))
		return removalEnds
	}

	if reason := p.reasonToAbandon(topic, left); reason != "" {
		abandoned := p.abandonedNotice(topic.name, reason)
		abandoned.Information = true
		p.reporter.Raise(abandoned)
		return removalEnds
	}

	// A backlog that cannot be read for now is neither begun nor given up.
	if err != nil && !topic.finishing {
		p.reporter.Raise(p.pendingNotice(topic.name))
		return removalWaits
	}
	if conflict := p.conflict(topic); conflict != "" {
		p.reporter.Raise(p.abandonedNotice(topic.name, conflict))
		return removalEnds
	}

	p.reporter.Raise(p.pendingNotice(topic.name))
	return removalMerges
}

// hasNewWriter reports whether another connector has taken the topic's silver table over.
func (p *removalPlan) hasNewWriter(topic removedTopic) bool {
	// Each connector claims the tables that it writes, so an overlap with another's claims shows a new writer.
	table := lineage.Claim{Lake: topic.former.LakeURL, Path: topic.task.Table, Kind: lineage.SilverClaim}
	if layout.TaskHasManyTables(topic.task) { // Such a path does not show which tables are meant.
		table.Path = topic.former.BronzeTable(topic.name)
		table.Kind = lineage.BronzeClaim
	}
	return len(lineage.Overlaps(lineage.Claimant{Name: p.sink.Name, Claims: []lineage.Claim{table}}, p.Writers)) > 0
}

// mustWait reports whether the topic's task is busy with another removal, or the runs that the removal has ended may still commit.
func (p *removalPlan) mustWait(topic removedTopic) bool {
	if given := p.configOf[topic.task]; given != nil && given != topic.former {
		return true
	}

	// A task that keeps other topics is not released. It stays unassigned until its former run has ended.
	isRestarting := p.statuses[topic.task].State == cluster.Unassigned
	return !topic.finishing && (p.inUse[topic.name] || isRestarting)
}

// conflict returns why merging a removed topic would contradict the sink's present configuration, or hold it up. Otherwise it returns "".
func (p *removalPlan) conflict(topic removedTopic) string {
	path := topic.task.Table
	others := p.otherTopics(topic)
	mayShareTable := func(t cluster.Task) bool {
		isNewPath := t.ID.Kind == cluster.TableTask && t.ID != topic.task && t.ID.Table != topic.former.SilverTable(t.Topics[0])
		return isNewPath && (config.PathMatches(t.ID.Table, path) || config.PathMatches(path, t.ID.Table))
	}

	switch {
	case p.sink.hidesMore(topic.former, topic.name):
		return "the sink hides more columns now"
	case !p.sink.agreesWith(topic.former, others), slices.ContainsFunc(p.Tasks, mayShareTable):
		return "the other topics of " + path + " have new settings"
	case topic.finishing && len(others) > 0 && p.statuses[topic.task].KeepsFailing():
		return "merging them kept failing, which held up the other topics of " + path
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

func (p *removalPlan) indexOf(id cluster.TaskID) int {
	return slices.IndexFunc(p.Tasks, func(t cluster.Task) bool { return t.ID == id })
}

func (p *removalPlan) addToTask(topic removedTopic) {
	if p.indexOf(topic.task) < 0 {
		p.Tasks = append(p.Tasks, cluster.Task{ID: topic.task})
	}

	task := &p.Tasks[p.indexOf(topic.task)]
	task.Topics = append(task.Topics, topic.name)
	slices.Sort(task.Topics)
	p.configOf[topic.task] = topic.former
}

// reasonToAbandon returns why a backlog stays in bronze, or "". Operators remove topics to get rid of these very conditions, so merging
// must not bring them back.
func (p *removalPlan) reasonToAbandon(topic removedTopic, left backlog) string {
	status := p.statuses[topic.task]
	isOfTopic := func(k notice.Key) bool { return slices.Contains(left.tables, k.Table) }
	switch {
	case left.obstacle != "":
		return left.obstacle
	case topic.finishing && status.State == cluster.Failed && !status.MayRun():
		return "the task that merged them has failed"
	case slices.ContainsFunc(p.reporter.Keys(apitypes.KindRebuildNeeded), isOfTopic):
		return "its table needs a rebuild"
	case !topic.finishing && left.isWholeTopic && len(p.otherTopics(topic)) > 0:
		return topic.task.Table + " has other topics, and was rebuilt or had not begun to merge this one"
	}

	return ""
}

func unfinishedKey(topic string) notice.Key {
	return notice.Key{Kind: kindTopicUnfinished, Table: topic}
}

// AbandonCommand returns the command that leaves the unmerged records of a removed topic in bronze.
func AbandonCommand(connector, topic string) string {
	return notice.Command("sluice", "connector", "notices", connector, "--dismiss", kindTopicUnfinished, "--table", topic)
}

// pendingNotice returns the notice of a removal that goes on. Dismissing it ends the removal. The cluster dismisses information after a
// day, so a removal that cannot finish does not stay forever.
func (p *removalPlan) pendingNotice(topic string) notice.Notice {
	return notice.Notice{
		Key:         unfinishedKey(topic),
		Standing:    true,
		Information: true,
		Text:        "Silver is still getting the records that bronze has of the removed topic " + topic + ", for a day at most.",
		Repair:      "# to leave them in bronze:\n# " + AbandonCommand(p.sink.Name, topic),
	}
}

func (p *removalPlan) abandonedNotice(topic, reason string) notice.Notice {
	n := p.pendingNotice(topic)
	n.Information = false
	n.Text = fmt.Sprintf("Silver may lack records that bronze has of the removed topic %s, because %s.", topic, reason)
	n.Repair = "# To merge them, add the topic to the sink again, and remove it once its table is up to date.\n" + n.Repair
	if changed := p.sink.changedSinceRemoval(topic); len(changed) > 0 {
		n.Text += " If you add the topic again, restore these properties in the same change, or hidden values may become readable: " +
			strings.Join(changed, ", ") + "."
	}
	return n
}

// endUnfinishedNotices clears the notices about removed topics that the sink reads again.
func (s *connector) endUnfinishedNotices(n class.Node) {
	notice.ClearIf(n.Cluster.Reporter(s.Name, s.agreed.Version), kindTopicUnfinished, func(k notice.Key) bool { return s.Reads(k.Table) })
}
