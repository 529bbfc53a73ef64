package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/pipe"
)

// A connector whose tasks all keep up still has stale tables if its input has stopped. The leader looks for that when it plans.

const (
	kindTopicGone      = "topic-gone"
	kindSourceDeleted  = "source-deleted"
	kindInputAbandoned = lineage.KindInputAbandoned
	kindReadable       = "values-readable"
)

// noteGoneTopics raises a notice for each topic that a pattern has matched so far and that is not among found. Its tasks end with
// it, so nothing else would show that.
func (cs *Connectors) noteGoneTopics(g *lineage.Graph, c cluster.Connector, conn class.Selector, found []cluster.Topic) {
	reporter, there := cs.Cluster.Reporter(c.Name, c.Version), map[string]bool{}
	for _, t := range found {
		there[t.Name] = true
	}

	missed := func(topic string) bool { return !there[topic] && conn.Reads(topic) && !g.TopicEnded(topic) }
	notice.ClearIf(reporter, kindTopicGone, func(k notice.Key) bool { return !missed(k.Table) })
	last, known := cs.planned.Swap(c.Name, c.Version)
	var gone []string
	for _, t := range cs.Cluster.Topics(c.Name) {
		// The topics of a direct source are in no broker. After a kill, the newest ones are unknown until the source finds them again.
		if t.ID != pipe.TopicID && missed(t.Name) {
			gone = append(gone, t.Name)
		}
	}

	if len(gone) == 0 {
		return
	}
	if st, err := cs.Cluster.Status(c.Name); err != nil || st.State != cluster.Running || (known && last != c.Version) {
		return // the topics so far are those of another configuration
	}

	for _, topic := range gone {
		reporter.Raise(notice.Notice{
			Key: notice.Key{Kind: kindTopicGone, Table: topic},
			Text: fmt.Sprintf("The broker no longer lists the topic %s, so its tables are not being updated. If Sluice's user has lost the "+
				"Describe and Read permissions on the topic, grant them to resume reading.", topic),
			Repair: "# if it was deleted on purpose:\n# " +
				notice.Command("sluice", "connector", "notices", c.Name, "--dismiss", kindTopicGone, "--table", topic),
		})
	}
}

// inheritedTrace returns what a connector inherits from its inputs as an error, or nil. It becomes the connector's trace, for the clients
// of Kafka Connect, which know no health.
func inheritedTrace(g *lineage.Graph, connector string) error {
	if c := g.Inherited(connector); c.Health != cluster.HealthOK {
		return errors.New("its input may be stale or wrong: " + c.Cause)
	}
	return nil
}

// noteAbandonedInputs keeps a notice for each table that a connector reads and that Sluice has stopped writing. The graph cannot tell
// such a table from that of another program, so the leader examines the table, and the notice tells all nodes.
func (cs *Connectors) noteAbandonedInputs(ctx context.Context, g *lineage.Graph, c cluster.Connector) {
	open, unreadable := cs.abandonedInputs(ctx, g, c.Name)
	examined := notice.Where(kindInputAbandoned, func(k notice.Key) bool { return !unreadable[k.Table] })
	notice.Sync(cs.Cluster.Reporter(c.Name, c.Version), examined, open...)
}

// abandonedInputs returns those notices, and the paths of the inputs that could not be examined.
func (cs *Connectors) abandonedInputs(ctx context.Context, g *lineage.Graph, connector string) (open []notice.Notice,
	unreadable map[string]bool) {
	unreadable = map[string]bool{}
	for _, input := range uncertainInputs(g, connector) {
		s, err := cs.Snapshot(ctx, input.Lake, input.Path)
		if err != nil { // the task reports it
			unreadable[input.Path] = !errors.Is(err, delta.ErrNotTable)
			continue
		}
		report := cs.lineageOf(g, input, s).report
		if !report.Abandoned {
			continue
		}

		reason, fix := report.HealthReason, "Create a connector that writes it"
		if ended, ok := g.Ended(input); ok {
			reason, fix = ended.Cause, "Restore the source table"
		}

		open = append(open, notice.Notice{
			Kind:   kindInputAbandoned,
			Table:  input.Path,
			Text:   "An input is not being updated: " + reason + ". " + fix + ", or read a different table.",
			Repair: "# to keep its last rows as they are:\n# " + dismissAbandoned(connector, input.Path),
		})
	}

	return open, unreadable
}

// notePausedGold passes a running connector's notice about readable values to the paused or stopped gold tables that are made of its
// tables. They keep the values after that notice has ended, so theirs stays until they run, and remove or report the values themselves.
func (cs *Connectors) notePausedGold(g *lineage.Graph, c cluster.Connector) {
	reporter, key := cs.Cluster.Reporter(c.Name, c.Version), notice.Key{Kind: kindReadable, Subject: "paused"}
	reporter.Clear(key)
	if len(reporter.Keys(kindReadable)) == 0 {
		return
	}

	isOfValues := func(n notice.Notice) bool { return n.Kind == kindReadable && n.Key != key }
	isReadable := func(s lineage.Stage) bool { return s.Connector == c.Name && slices.ContainsFunc(s.Notices, isOfValues) }

	for _, reader := range cs.Cluster.Connectors() {
		for _, flow := range g.Flows(reader.Name) {
			isPausedGold := flow.Kind == lineage.GoldClaim && reader.Target != cluster.TargetRunning
			if isPausedGold && slices.ContainsFunc(g.Upstream(flow.Output), isReadable) {
				cs.Cluster.Reporter(reader.Name, reader.Version).Raise(notice.Notice{
					Key:      key,
					Standing: true,
					Text:     "An input has hidden columns, and " + flow.Output.Path + " may show their values until its connector runs.",
					Repair:   notice.Command("sluice", "connector", "resume", reader.Name),
				})
			}
		}
	}
}

func dismissAbandoned(connector, path string) string {
	return notice.Command("sluice", "connector", "notices", connector, "--dismiss", kindInputAbandoned, "--table", path)
}

// uncertainInputs returns the tables that a connector reads and that may be abandoned. Either their source has ended, or no flow names
// them as its output, although a path with variables may match them.
func uncertainInputs(g *lineage.Graph, connector string) (tables []lineage.Place) {
	for _, flow := range g.Flows(connector) {
		for _, input := range flow.Inputs {
			if input.IsTopic() {
				continue
			}
			w := g.Writer(input)
			_, ended := g.Ended(input)
			if w == nil || w.Matches != nil || (ended && w.Connector != connector) { // a sink reads its own bronze tables
				tables = append(tables, input)
			}
		}
	}

	return tables
}

// Change calls change, which deletes or reconfigures a connector. If that leaves topics without their writer, it raises a notice on the
// connectors that read them, since those cannot tell a deleted source from a quiet one.
func (cs *Connectors) Change(name string, change func() error) error {
	if _, err := cs.Cluster.Connector(name); err != nil { // A new connector has no topics to leave.
		return change()
	}

	before := cs.Graph()
	if !slices.ContainsFunc(before.Flows(name), func(w *lineage.Writer) bool { return w.Output.IsTopic() }) {
		return change()
	}

	err := change() // it may have taken effect in spite of an error
	after := cs.Graph()
	fate := "now writes different topics"
	if _, err := cs.Cluster.Connector(name); err != nil {
		fate = "is deleted"
	}

	for _, reader := range cs.Cluster.Connectors() {
		for topic := range topicsRead(after, reader.Name) {
			was := before.Writer(lineage.Topic(topic))
			if was == nil || was.Connector != name || after.Writer(lineage.Topic(topic)) != nil {
				continue
			}

			cs.Cluster.Reporter(reader.Name, reader.Version).Raise(notice.Notice{
				Key:     notice.Key{Kind: kindSourceDeleted, Table: topic},
				Reopens: true,
				Text: fmt.Sprintf("The connector %s, which wrote the topic %s, %s, so the tables of that topic are not being updated. "+
					"Create the source again, or dismiss this notice if another program writes the topic now.", name, topic, fate),
				Repair: "# if that is intended:\n# " + notice.Command("sluice", "connector", "notices", reader.Name, "--dismiss", kindSourceDeleted),
			})
		}
	}

	return err
}

// clearDeletedSources ends the notices about topics that have a writer again, or that the connector no longer reads.
func (cs *Connectors) clearDeletedSources(recent *lineage.Graph, c cluster.Connector) {
	reporter := cs.Cluster.Reporter(c.Name, c.Version)
	ended := func(g *lineage.Graph, keys []notice.Key) []notice.Key {
		if len(keys) == 0 {
			return nil
		}
		reads := topicsRead(g, c.Name)
		return slices.DeleteFunc(keys, func(k notice.Key) bool { return reads[k.Table] && g.Writer(lineage.Topic(k.Table)) == nil })
	}

	candidates := ended(recent, reporter.Keys(kindSourceDeleted))
	if len(candidates) == 0 {
		return
	}

	// Nothing would raise the notice again, so only a graph that is newer than the notice may end it.
	for _, k := range ended(cs.Graph(), candidates) {
		reporter.Clear(k)
	}
}

// topicsRead returns the set of topics that a connector reads.
func topicsRead(g *lineage.Graph, connector string) map[string]bool {
	topics := map[string]bool{}
	for _, flow := range g.Flows(connector) {
		for _, topic := range flow.Topics() {
			topics[topic] = true
		}
	}
	return topics
}
