package sink

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/goldimpact"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/takeover"
)

// Keeps implements class.Reuser. A task goes on if its topics are still read, with the same settings.
func (s *connector) Keeps(old class.Connector) func(cluster.Task) bool {
	was, ok := old.(*connector)
	return func(t cluster.Task) bool {
		if t.ID.IsDebeziumTask() { // It has the settings of all topics.
			return false
		}
		return ok && !slices.ContainsFunc(topicsOfTask(t), func(topic string) bool { return !s.sameFor(was.Sink, topic) })
	}
}

func (s *connector) sameFor(old *config.Sink, topic string) bool {
	return old != nil && old.Reads(topic) && s.Reads(topic) && old.Digest(topic) == s.Digest(topic)
}

func topicsOfTask(t cluster.Task) []string {
	if t.ID.Kind == cluster.PartitionTask {
		return []string{t.ID.Topic}
	}
	return t.Topics
}

// outdated reports whether a task was planned for an earlier configuration. It must not work, since the settings that its topics have
// now are not meant for its table.
func (s *connector) outdated(t cluster.Task) bool {
	if t.ID.IsDebeziumTask() {
		return s.Debezium == nil
	}
	return slices.ContainsFunc(topicsOfTask(t), func(topic string) bool {
		return !s.Reads(topic) || (t.ID.Kind == cluster.TableTask && s.SilverTable(topic) != t.ID.Table)
	})
}

// awaitPlan waits until the leader ends an outdated task.
func awaitPlan(ctx context.Context, t *class.Task) error {
	t.Status.Doing("waiting for the tasks of the new configuration")
	<-ctx.Done()
	return nil
}

// Limits of Check: the time for finding topics, and what a message names.
const (
	findTimeout = 2 * time.Second
	maxTables   = 25
)

// Check implements class.Checker. A table that contradicts new settings waits for a rebuild, so they are refused only if that is
// impossible. What cannot be read in time only causes a warning: a lake that is down must not prevent changes, and the table's
// task makes the same checks.
func (s *connector) Check(ctx context.Context, n class.Node) []config.Problem {
	var old *config.Sink
	if c, err := n.Cluster.Connector(s.Name); err == nil {
		old, _ = config.Parse(c.Named().Config, s.defaults.ForTasks()) // nil if it is invalid, or of another class
	}
	if problems := hiddenPeriods(s.Sink); len(problems) > len(hiddenPeriods(old)) { // Release 0.7 has accepted them.
		return problems
	}

	topics, errTopics := s.topicsToCheck(ctx, n, old)
	if problems := s.Disagreements(topics); len(problems) > 0 {
		return problems
	}

	r := &review{connector: s, old: old, node: n}
	r.groupTopics(topics)

	if lake, err := n.Lake(ctx, s.LakeURL); err == nil {
		r.lake = lake
		r.readTables(ctx)
	} else {
		for _, g := range r.groups {
			g.markUnread("the tables in the lake")
		}
	}

	if errTopics != nil {
		r.addGroup("").markUnread("the topics of topics.regex")
	}

	problems := r.findings()
	if slices.ContainsFunc(problems, func(p config.Problem) bool { return !p.Note }) {
		return problems
	}

	problems = append(problems, s.goldWarnings(ctx, n, goldimpact.Change{Before: old, Next: s.Sink, Topics: topics})...)

	// The advice about shared tasks comes last, since it may use up the time.
	return slices.Concat(problems, r.routerWarnings(topics), r.checkContinuations(ctx), r.sharedTaskWarnings(ctx))
}

// topicsToCheck returns the topics that a new configuration reads. With an error, it returns those that are known without Kafka.
func (s *connector) topicsToCheck(ctx context.Context, n class.Node, old *config.Sink) (_ []string, err error) {
	topics := slices.Concat(s.Topics, s.Overridden())
	known := n.Cluster.Topics(s.Name)
	if s.TopicsRegex != "" && (len(known) == 0 || old == nil || old.TopicsRegex != s.TopicsRegex ||
		old.Raw["topics.exclude"] != s.Raw["topics.exclude"]) {
		ctx, cancel := context.WithTimeout(ctx, findTimeout)
		defer cancel()

		var found []cluster.Topic
		found, err = s.findTopics(ctx, n)
		known = slices.Concat(known, found)
	}

	for _, t := range known {
		topics = append(topics, t.Name)
	}
	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(t string) bool { return !s.Reads(t) }), err
}

// findContradiction ignores a table that contradicts the old configuration too, so that its connector can still be changed.
func (c *tableCheck) findContradiction(table *delta.Snapshot) {
	misfit := silver.Fits(table, c.path, takeover.Inherit(c.own, c.path, table).At(c.path))
	if misfit == nil {
		return
	}

	i := slices.IndexFunc(c.topics, c.hasWritten)
	if i < 0 || c.old.LakeURL != c.LakeURL || silver.Fits(table, c.path, takeover.Inherit(c.old.For(c.topics[i]), c.path, table)) == nil {
		c.misfit = misfit
		c.table = table
	}
}

// findObstacle finds out whether a rebuild can resolve the table's contradiction, if it has one.
func (c *tableCheck) findObstacle(ctx context.Context) error {
	if c.misfit == nil {
		return nil
	}

	c.obstacle = rebuild.HasKeys(c.table, c.Sink, c.topics)
	isReplacement := c.table.Table().Path() != c.path // Its rebuild starts over.
	if c.obstacle != nil || isReplacement {
		return nil
	}

	known := c.node.Cluster.Topics(c.Name)
	existing := slices.DeleteFunc(slices.Clone(c.byPath[c.SilverTable(c.topics[0])]), func(topic string) bool {
		exists := slices.ContainsFunc(known, func(t cluster.Topic) bool { return t.Name == topic })
		return len(known) > 0 && !exists && c.old != nil && c.old.Reads(topic)
	})

	restore := rebuild.RestoreFrom(c.table, c.Sink, rebuild.TopicsOf(c.Sink, c.table, existing), c.node.Cluster.Connectors)
	restore.Recent = &c.progress
	err := restore.Check(ctx)
	if rebuild.IsRefusal(err) {
		c.obstacle = err
		return nil
	}
	return err
}

// hasWritten reports whether the old configuration merges a topic into the same tables.
func (r *review) hasWritten(topic string) bool {
	return r.old != nil && r.old.Reads(topic) && r.old.SilverTable(topic) == r.SilverTable(topic)
}

// nextVersion returns what the next run of a table's task merges into, which is the new table during a rebuild. It is nil if the run will
// begin with no table. table may be nil.
func nextVersion(ctx context.Context, table *delta.Snapshot) (*delta.Snapshot, error) {
	if table == nil || table.NumFiles() == 0 { // The task rebuilds an empty table that does not fit.
		return nil, nil
	}
	if undo := rebuildlog.Of(table).Undo(); undo != nil && !undo.HasRestored() {
		return nil, nil
	}

	lake, path := table.Table().Bucket(), table.Table().Path()
	switch stored, err := lifecycle.Read(ctx, lake, path); {
	case err != nil:
		return nil, err
	case stored.Pending == lifecycle.Rebuild:
		return nil, nil
	case stored.Rebuilds():
		return layout.In(ctx, lake)(path + "/" + stored.Dir)
	}

	return table, nil
}

// conflicts returns, for each key that tables contradict, an error if one of them cannot be rebuilt with it, and otherwise a note.
func conflicts(all []*tableCheck) (out []config.Problem) {
	byKey := map[string][]*tableCheck{}
	for _, c := range all {
		key := c.own.KeyName(c.misfit.Key)
		byKey[key] = append(byKey[key], c)
	}

	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		tables := byKey[key]
		if i := slices.IndexFunc(tables, func(c *tableCheck) bool { return c.obstacle != nil }); i >= 0 {
			out = append(out, config.Problem{Key: key, Reason: tables[i].refusal(len(tables) > 1)})
			continue
		}
		var facts []string
		for _, c := range tables {
			facts = append(facts, c.path+" "+c.misfit.Fact)
		}

		out = append(out, config.Problem{
			Key:    config.PlainKey(key), // A note is added to the definition of its property, and an override has none.
			Note:   true,
			Kind:   apitypes.EffectConflict,
			Reason: apitypes.ConflictNote + listed(facts, "; ") + ".",
		})
	}

	return out
}

// refusal explains that a table cannot get the settings that it contradicts. others reports whether more tables contradict them.
func (c *tableCheck) refusal(others bool) string {
	text := fmt.Sprintf("the table %s %s, and cannot be rebuilt with this setting", c.path, c.misfit.Fact)
	switch {
	case !slices.ContainsFunc(c.topics, c.hasWritten) || c.old.LakeURL != c.LakeURL:
		text += ". The connector does not write it yet. To leave it as it is, add " +
			notice.Command(c.own.Settings("silver.path", "${connector}/"+c.own.SilverPath)...)

		if len(c.tables) == 1 && rebuild.IsRefusal(c.obstacle) {
			text += ". To replace it once bronze contains all its rows, add " + notice.Command(c.own.Settings("silver.enabled", "false")...) +
				", and then run:\n" + c.own.RebuildCommand(c.lake.URL(), c.path, "silver.enabled", "true")
			if c.hasOtherBronze() { // The obstacle would only say that the new bronze table lacks the rows, and advise a snapshot.
				return text
			}
			return text + "\nAt present " + c.obstacle.Error()
		}

		text += ". The reason"
	case others:
		text += " (to change only some tables, set " + config.OverrideKey("<topic>", c.misfit.Key) + ")"
	}

	return text + ": " + c.obstacle.Error()
}

// hasOtherBronze reports whether the table was merged from bronze, but from none of the tables that the new configuration has.
func (c *tableCheck) hasOtherBronze() bool {
	_, inputs, _ := silver.MergedVersions(c.table) // It has none if it is not a silver table.
	return len(inputs) > 0 && !slices.ContainsFunc(c.topics, func(topic string) bool {
		_, isMerged := inputs[c.BronzeTable(topic)]
		return isMerged
	})
}

const (
	kindUnusedOverride = "override-unused"
	kindSkippedTable   = "source-table-skipped"
)

// withoutSkippedTables removes the topics of the tables that a source holds back. Such a table may be waiting for its settings.
func withoutSkippedTables(cluster class.Cluster, topics []string) []string {
	if len(topics) == 0 {
		return nil
	}
	for _, c := range cluster.Connectors() {
		for _, skipped := range cluster.Reporter(c.Name, c.Version).Keys(kindSkippedTable) {
			topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == skipped.Table })
		}
	}
	return topics
}

// noteUnusedOverrides keeps a notice for each topic that has settings, and that the broker does not have although topics.regex has found
// others. Its name may be misspelt, so that the intended table lacks the settings.
func (s *connector) noteUnusedOverrides(n class.Node, found []cluster.Topic) {
	names := make([]string, len(found))
	for i, t := range found {
		names[i] = t.Name
	}

	unused := slices.DeleteFunc(s.Overridden(), func(topic string) bool {
		return s.TopicsRegex == "" || len(names) == 0 || slices.Contains(names, topic) || slices.Contains(s.agreed.SplitTopics, topic)
	})

	var open []notice.Notice
	for _, topic := range withoutSkippedTables(n.Cluster, unused) {
		text := "The broker has no topic " + topic + ", so its settings have no effect."
		if meant := spelling.Nearest(topic, names, 2); meant != "" {
			text += " It has " + meant + "."
		}

		remove := []string{"sluice", "connector", "put", s.Name, "--patch"}
		for _, name := range slices.Sorted(maps.Keys(s.Raw)) {
			if of, _, ok := config.SplitOverride(name); ok && of == topic {
				remove = append(remove, name+"=")
			}
		}

		open = append(open, notice.Notice{
			Kind:    kindUnusedOverride,
			Subject: topic,
			Text:    text,
			Repair: notice.Advise(notice.Command(remove...),
				"If the name is wrong, remove these properties and set them for the correct topic. This notice is cleared when the topic exists."),
		})
	}

	notice.Sync(n.Cluster.Reporter(s.Name, s.agreed.Version), notice.OfKinds(kindUnusedOverride), open...)
}
