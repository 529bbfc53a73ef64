package bronze

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// Progress is how far a partition is in a bronze table (D1).
//
// It belongs to topic and partition, whatever the name of the connector was. If the name changes, the new connector
// continues where the old one stopped, and moves the progress under all names. So a writer with an old name is refused
// (D2), and a connector that returns to an old name continues at the right place.
type Progress struct {
	// Next is the next offset to read, or -1 if the partition was never read. It includes Base.
	Next int64
	// Base is what the current Generation adds to Kafka's offsets.
	Base int64
	// txns are the entries of the table, one for each name, that of the connector first. From is -1 if there is no
	// entry.
	txns []tableio.Step
	// beingReset is set by an Appender for a partition with a pending reset. During a Refetch, Next and txns are those of the reset.
	beingReset bool
}

// ProgressOf returns a partition's progress for a connector. topicID is Kafka's id of the topic, or "" if it is not
// known. The error is ErrTopicChanged if the progress belongs to another topic with the same name.
func ProgressOf(s *delta.Snapshot, connector, topic, topicID string, partition int32) (Progress, error) {
	p := Progress{Next: -1, txns: []tableio.Step{{App: AppID(connector, topic, partition), From: -1}}}
	ids, at := map[string]int64{}, map[string]int64{}
	var current Generation
	for x := range s.Txns() {
		name, what, ok := writerOf(x.AppID, topic)
		switch {
		case !ok:
			if g, ok := parseGeneration(x.AppID, x.Version, topic); ok && g.Base > current.Base {
				current = g
			}
		case what == "id":
			ids[name] = x.Version
		case what == strconv.Itoa(int(partition)):
			at[name] = x.Version
		}
	}

	if current.Base > 0 {
		if !current.reads(topicID) {
			return p, topicChanged(s, topic, topicID)
		}
		p.Base = current.Base
		clear(ids) // they are those of the first generation
	}

	want, known := ids[connector]
	if topicID != "" {
		want, known = OriginalTopic(s, topicNumber(topicID)), true
	}
	another := func(name string) bool {
		id, ok := ids[name]
		return ok && known && id != want
	}

	others, same := 0, 0
	for name := range ids {
		if another(name) {
			others++
		} else {
			same++
		}
	}

	if _, ours := at[connector]; another(connector) || (others > 0 && same == 0 && !ours) {
		return p, topicChanged(s, topic, topicID)
	}

	for name, next := range at {
		switch {
		case another(name):
			continue
		case name == connector:
			p.txns[0].From = next
		default:
			p.txns = append(p.txns, tableio.Step{App: AppID(name, topic, partition), From: next})
		}
		p.Next = max(p.Next, next, p.Base) // a former writer may have begun a partition that the generation did not know
	}

	slices.SortFunc(p.txns[1:], func(a, b tableio.Step) int { return cmp.Compare(a.App, b.App) })
	return p, nil
}

// Offsets returns the next offsets of all partitions of a topic in a table, for a connector. Use KafkaOffsets to compare them with Kafka's.
func Offsets(s *delta.Snapshot, connector, topic string) map[int32]int64 {
	out := map[int32]int64{}
	for x := range s.Txns() {
		_, what, ok := writerOf(x.AppID, topic)
		id, err := strconv.ParseInt(what, 10, 32)
		if !ok || err != nil {
			continue
		}
		if p, err := ProgressOf(s, connector, topic, "", int32(id)); err == nil && p.Next >= 0 {
			out[int32(id)] = p.Next
		}
	}

	return out
}

// Writers returns the connectors that have appended a topic to a table, sorted.
func Writers(s *delta.Snapshot, topic string) (names []string) {
	for x := range s.Txns() {
		if name, _, ok := writerOf(x.AppID, topic); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Steps returns the steps that move the progress to an offset, under all names.
func (p Progress) Steps(to int64) []tableio.Step {
	steps := slices.Clone(p.txns)
	for i := range steps {
		steps[i].To = to
	}
	return steps
}

// moved returns the progress after it was moved to an offset.
func (p Progress) moved(to int64) Progress {
	if len(p.txns) == 1 && p.txns[0].From == to {
		return p
	}
	next := Progress{Next: to, Base: p.Base, txns: slices.Clone(p.txns), beingReset: p.beingReset}
	for i := range next.txns {
		next.txns[i].From = to
	}
	return next
}

// writerOf parses the name of a txn that AppID or TopicAppID has returned for a topic, into the connector and the
// partition or "id".
func writerOf(app, topic string) (connector, what string, ok bool) {
	rest, ok := strings.CutPrefix(app, appPrefix)
	if !ok {
		return "", "", false
	}

	owner, last, ok := strings.CutLast(rest, "/")
	if !ok {
		return "", "", false
	}
	connector, ok = strings.CutSuffix(owner, "/"+topic)
	return connector, last, ok && connector != ""
}

// TopicNumbers returns what a table knows of the ids of its topics in their first generation, whose offsets are Kafka's.
func TopicNumbers(s *delta.Snapshot) []int64 {
	var out []int64
	for x := range s.Txns() {
		if strings.HasPrefix(x.AppID, appPrefix) && strings.HasSuffix(x.AppID, "/id") {
			out = append(out, x.Version)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Notice makes all partitions continue from the current table after another part of this node has found out that the
// old one is gone or was replaced. Otherwise a quiet topic would notice that only with its next record. It sends no
// requests.
func (a *Appender) Notice() {
	a.mu.Lock()
	tableIDs := slices.Collect(maps.Keys(a.tableIDs))
	a.mu.Unlock()

	for _, table := range tableIDs {
		if table == "" {
			continue
		}

		// The table is looked up after the IDs, since a first commit may have created it just now.
		if t := a.opts.Tables.Opened(a.opts.Bucket, a.opts.Path); t == nil || t.Cached().Metadata.ID != table {
			a.reseekAll()
			return
		}
	}
}

// reseekAll drops everything that is not committed, and makes all partitions continue at the offsets in the table (D2).
func (a *Appender) reseekAll() {
	a.log.Warn("the table's progress has changed: another writer moved it, or the table was deleted or replaced; resuming from its current " +
		"progress")
	a.reseekAllQuietly()
}

// reseekAllQuietly is reseekAll without the warning.
func (a *Appender) reseekAllQuietly() {
	a.mu.Lock()
	a.reseeks++
	partitions := a.partitions()
	a.mu.Unlock()

	for _, p := range partitions {
		p.interrupt(ErrReseek)
	}
}
