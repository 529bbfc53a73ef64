package sink

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/guard"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
	"sluice.io/sluice/internal/spelling"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/sink/continuation"
	"sluice.io/sluice/worker/internal/sink/layout"
	"sluice.io/sluice/worker/internal/sink/rebuild"
	"sluice.io/sluice/worker/internal/taskkit/lifecycle"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver"
)

// Keeps implements class.Reuser. A task goes on if its topics are still read, with the same settings.
func (s *connector) Keeps(old class.Connector) func(ownership.Task) bool {
	was, ok := old.(*connector)
	return func(t ownership.Task) bool {
		if t.ID.IsDebeziumTask() { // It has the settings of all topics.
			return false
		}
		return ok && !slices.ContainsFunc(topicsOfTask(t), func(topic string) bool { return !s.sameFor(was.Sink, topic) })
	}
}

func (s *connector) sameFor(old *config.Sink, topic string) bool {
	return old != nil && old.Reads(topic) && s.Reads(topic) && old.Digest(topic) == s.Digest(topic)
}

func topicsOfTask(t ownership.Task) []string {
	if t.ID.Kind == ownership.PartitionTask {
		return []string{t.ID.Topic}
	}
	return t.Topics
}

// outdated reports whether a task was planned for an earlier configuration. It must not work, since the settings that its topics have
// now are not meant for its table.
func (s *connector) outdated(t ownership.Task) bool {
	if t.ID.IsDebeziumTask() {
		return s.Debezium == nil
	}
	return slices.ContainsFunc(topicsOfTask(t), func(topic string) bool {
		return !s.Reads(topic) || (t.ID.Kind == ownership.TableTask && s.SilverTable(topic) != t.ID.Table)
	})
}

// awaitPlan waits until the leader ends an outdated task.
func awaitPlan(ctx context.Context, t *class.Task) error {
	t.Status.Doing("waiting for the tasks of the new configuration")
	<-ctx.Done()
	return nil
}

// Limits of Check: the tables that are read at a time, the time for finding topics, and what a message names.
const (
	checksAtOnce = 16
	findTimeout  = 2 * time.Second
	maxTables    = 25
)

// contradiction is an existing table that a new configuration does not fit.
type contradiction struct {
	*silver.Misfit
	table  *delta.Snapshot
	path   string
	topics []string
	alone  bool // its topics feed no other table
	// obstacle is the reason why a rebuild cannot give the table these settings, or nil.
	obstacle error
}

// checkTables checks what exists. A table that contradicts new settings waits for a rebuild, so they are refused only if that is
// impossible. What cannot be read in time is not refused: a lake that is down must not prevent changes, and the table's task makes the
// same checks.
func (s *connector) checkTables(ctx context.Context, n class.Node) []config.Problem {
	var old *config.Sink
	if c, err := n.Cluster.Connector(s.Name); err == nil {
		old, _ = config.Parse(c.Named().Config, s.defaults.ForTasks()) // nil if it is invalid, or of another class
	}
	if problems := hiddenPeriods(s.Sink); len(problems) > len(hiddenPeriods(old)) { // Release 0.7 has accepted them.
		return problems
	}

	topics := s.topicsToCheck(ctx, n, old)
	if problems := s.Disagreements(topics); len(problems) > 0 {
		return problems
	}

	lake, err := n.Lake(ctx, s.LakeURL)
	if err != nil {
		return nil
	}

	byPath := map[string][]string{}
	for _, topic := range topics {
		if path := s.SilverTable(topic); path != "" {
			byPath[path] = append(byPath[path], topic)
		}
	}

	type job struct {
		path   string
		topics []string
	}

	var jobs []job
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		changed := slices.DeleteFunc(slices.Clone(byPath[path]), func(topic string) bool { return s.sameFor(old, topic) })
		if layout.Of(s.Sink, byPath[path][0]).HasManyTables() {
			for _, topic := range changed {
				jobs = append(jobs, job{path, []string{topic}})
			}
		} else if len(changed) > 0 {
			jobs = append(jobs, job{path, byPath[path]})
		}
	}

	found, turn := make([][]contradiction, len(jobs)), make(chan struct{}, checksAtOnce)
	refusals := make([][]config.Problem, len(jobs))
	revealed := make([][]string, len(jobs))
	newRows := make([][]string, len(jobs))
	names := make([]nameCheck, len(jobs))
	remarks := make([][]config.Problem, len(jobs))

	g, _ := guard.WithContext(ctx)
	for i, j := range jobs {
		turn <- struct{}{}
		g.Go(func() error {
			defer func() { <-turn }()

			unsortable, sortNotes := s.unsortableTables(ctx, lake, old, j.topics)
			refusals[i] = append(s.excludedKeys(ctx, lake, j.topics), unsortable...)
			found[i] = s.contradictions(ctx, lake, old, j.path, j.topics)
			for k := range found[i] {
				found[i][k].obstacle = s.obstacle(ctx, n, old, found[i][k], byPath[j.path])
			}

			remarks[i] = append(s.retentionNotes(ctx, lake, old, j.topics), sortNotes...)
			revealed[i] = s.revealedColumns(ctx, lake, old, j.topics[0])
			names[i] = s.checkNewNames(ctx, lake, old, j.topics)
			newRows[i] = s.newRowsWarnings(ctx, lake, old, j.topics)
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return []config.Problem{{Key: "silver.path", Reason: "the existing tables cannot be checked: " + err.Error()}}
	}
	if problems := slices.Concat(refusals...); len(problems) > 0 {
		return problems[:min(len(problems), maxTables)]
	}

	notes := slices.Concat(revealWarning(slices.Concat(revealed...)), slices.Concat(remarks...), unknownColumnWarnings(names))
	notes = append(notes, newRowsNotes(slices.Concat(newRows...))...)
	return slices.Concat(s.problems(lake.URL(), old, slices.Concat(found...)), notes[:min(len(notes), maxTables)], s.overriddenNotes(old))
}

// topicsToCheck returns the topics that a new configuration reads, as far as they are known.
func (s *connector) topicsToCheck(ctx context.Context, n class.Node, old *config.Sink) []string {
	topics := slices.Concat(s.Topics, s.Overridden())
	known := n.Cluster.Topics(s.Name)
	for _, t := range known {
		topics = append(topics, t.Name)
	}

	if s.TopicsRegex != "" && (len(known) == 0 || old == nil || old.TopicsRegex != s.TopicsRegex ||
		old.Raw["topics.exclude"] != s.Raw["topics.exclude"]) {
		ctx, cancel := context.WithTimeout(ctx, findTimeout)
		defer cancel()
		if cl, err := n.Kafka(ctx, s.ConsumerOverride); err == nil {
			found, _ := cl.MatchingTopics(ctx, s.TopicsRegex)
			for _, t := range found {
				topics = append(topics, t.Name)
			}
		}
	}

	slices.Sort(topics)
	return slices.DeleteFunc(slices.Compact(topics), func(t string) bool { return !s.Reads(t) })
}

// contradictions returns the tables at a path that contradict the settings of their topics. One that contradicts the old configuration,
// too, is left out, so that its connector can still be changed.
func (s *connector) contradictions(ctx context.Context, lake store.Bucket, old *config.Sink, path string,
	topics []string) (out []contradiction) {
	paths := s.tablesOf(ctx, lake, topics[0])
	for i, table := range readTables(paths, func(path string) *delta.Snapshot { return nextTable(ctx, lake, path) }) {
		p := paths[i]
		if table == nil {
			continue
		}

		misfit := silver.Fits(table, p, continuation.Inherit(s.ForTopics(topics...), p, table).At(p))
		if misfit == nil {
			continue
		}
		if i := slices.IndexFunc(topics, func(t string) bool { return writes(old, t, path) }); i < 0 || old.LakeURL != s.LakeURL ||
			silver.Fits(table, p, continuation.Inherit(old.For(topics[i]), p, table)) == nil {
			out = append(out, contradiction{Misfit: misfit, table: table, path: p, topics: topics, alone: len(paths) == 1})
		}
	}

	return out
}

// obstacle returns why a rebuild from some topics cannot resolve a contradiction, or nil.
func (s *connector) obstacle(ctx context.Context, n class.Node, old *config.Sink, c contradiction, topics []string) error {
	if err := rebuild.HasKeys(c.table, s.Sink, c.topics); err != nil {
		return err
	}
	known := n.Cluster.Topics(s.Name)
	existing := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		found := slices.ContainsFunc(known, func(t ownership.Topic) bool { return t.Name == topic })
		return len(known) > 0 && !found && old != nil && old.Reads(topic)
	})

	if c.table.Table().Path() != c.path { // it is the result of a rebuild so far, which starts over
		return nil
	}
	err := rebuild.RestoreFrom(c.table, s.Sink, rebuild.TopicsOf(s.Sink, c.table, existing), n.Cluster.Connectors).Check(ctx)
	if rebuild.IsRefusal(err) {
		return err
	}
	return nil
}

// writes reports whether a configuration, which may be nil, merges a topic into the tables at a path.
func writes(c *config.Sink, topic, path string) bool {
	return c != nil && c.Reads(topic) && c.SilverTable(topic) == path
}

// tablesOf returns the silver tables of a topic, or none if the lake cannot be read.
func (s *connector) tablesOf(ctx context.Context, lake store.Bucket, topic string) []string {
	tables, err := layout.Of(s.Sink, topic).Tables(layout.In(ctx, lake))
	if err != nil {
		return nil
	}
	return tables
}

// readTables yields the index of each path and the result of read for it. It reads several at a time, because a check has only a few
// seconds for all tables of a topic.
func readTables(paths []string, read func(path string) *delta.Snapshot) iter.Seq2[int, *delta.Snapshot] {
	return func(yield func(int, *delta.Snapshot) bool) {
		for first := 0; first < len(paths); first += checksAtOnce {
			tables := make([]*delta.Snapshot, min(checksAtOnce, len(paths)-first))
			group := guard.New()
			for i := range tables {
				group.Go(func() error {
					tables[i] = read(paths[first+i])
					return nil
				})
			}

			if panicked := group.Wait(); panicked != nil {
				panic(panicked) // checkTables reports it, so that no warning is silently missing.
			}
			for i, table := range tables {
				if !yield(first+i, table) {
					return
				}
			}
		}
	}
}

// nextTable returns the table that the next run of a task merges into, which is the new one during a rebuild. It is nil if the run will
// begin with no table, or if that is not known.
func nextTable(ctx context.Context, lake store.Bucket, path string) *delta.Snapshot {
	stored, err := lifecycle.Read(ctx, lake, path)
	if err != nil || stored.Pending == lifecycle.Rebuild {
		return nil
	}

	t, err := delta.Open(ctx, lake, path)
	if err != nil || t.Cached().NumFiles() == 0 { // the task rebuilds an empty table that does not fit
		return nil
	}
	if undo := rebuildlog.Of(t.Cached()).Undo(); undo != nil && !undo.HasRestored() {
		return nil
	}

	if stored.Rebuilds() {
		t, err = delta.Open(ctx, lake, path+"/"+stored.Dir)
		if err != nil {
			return nil
		}
	}

	return t.Cached()
}

// problems returns, for each key that tables contradict, an error if one of them cannot be rebuilt with it, and otherwise a note.
func (s *connector) problems(lake string, old *config.Sink, all []contradiction) (out []config.Problem) {
	byKey := map[string][]contradiction{}
	for _, c := range all {
		key := s.ForTopics(c.topics...).KeyName(c.Key)
		byKey[key] = append(byKey[key], c)
	}

	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		tables := byKey[key]
		if i := slices.IndexFunc(tables, func(c contradiction) bool { return c.obstacle != nil }); i >= 0 {
			out = append(out, config.Problem{Key: key, Reason: s.refusal(lake, old, tables[i], len(tables) > 1)})
			continue
		}
		var facts []string
		for _, c := range tables[:min(len(tables), maxTables)] {
			facts = append(facts, c.path+" "+c.Fact)
		}

		if len(tables) > maxTables {
			facts = append(facts, "…")
		}
		out = append(out, config.Problem{
			Key:    config.PlainKey(key), // A note is added to the definition of its property, and an override has none.
			Note:   true,
			Reason: restapi.ConflictNote + strings.Join(facts, "; ") + ".",
		})
	}

	return out
}

// refusal explains that a table cannot get the settings that it contradicts. others reports whether more tables contradict them.
func (s *connector) refusal(lake string, old *config.Sink, c contradiction, others bool) string {
	text := fmt.Sprintf("the table %s %s, and cannot be rebuilt with this setting", c.path, c.Fact)
	own := s.ForTopics(c.topics...)
	switch {
	case !slices.ContainsFunc(c.topics, func(t string) bool { return writes(old, t, s.SilverTable(t)) }) || old.LakeURL != s.LakeURL:
		text += ". The connector does not write it yet. To leave it as it is, add " +
			notice.Command(own.Settings("silver.path", "${connector}/"+own.SilverPath)...)
		if c.alone && rebuild.IsRefusal(c.obstacle) {
			text += ". To replace it once bronze contains all its rows, add " + notice.Command(own.Settings("silver.enabled", "false")...) +
				", and then run:\n" + own.RebuildCommand(lake, c.path, "silver.enabled", "true") + "\nAt present"
			return text + " " + c.obstacle.Error()
		}
		text += ". The reason"
	case others:
		text += " (to change only some tables, set " + config.OverrideKey("<topic>", c.Key) + ")"
	}

	return text + ": " + c.obstacle.Error()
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
		for _, skipped := range cluster.Board(c.Name, c.Version).Keys(kindSkippedTable) {
			topics = slices.DeleteFunc(topics, func(topic string) bool { return topic == skipped.Table })
		}
	}
	return topics
}

// noteUnusedOverrides keeps a notice for each topic that has settings, and that the broker does not have although topics.regex has found
// others. Its name may be misspelt, so that the intended table lacks the settings.
func (s *connector) noteUnusedOverrides(n class.Node, found []ownership.Topic) {
	names := make([]string, len(found))
	for i, t := range found {
		names[i] = t.Name
	}

	unused := slices.DeleteFunc(s.Overridden(), func(topic string) bool {
		return s.TopicsRegex == "" || len(names) == 0 || slices.Contains(names, topic)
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
			Key:    notice.Key{Kind: kindUnusedOverride, Subject: topic},
			Repair: notice.Command(remove...),
			Text: text + " If the name is wrong, remove these properties and set them for the correct topic. This notice is cleared when the " +
				"topic exists.",
		})
	}

	notice.Sync(n.Cluster.Board(s.Name, s.agreed.Version), notice.OfKinds(kindUnusedOverride), open...)
}
