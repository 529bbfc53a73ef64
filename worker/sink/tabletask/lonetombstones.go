package tabletask

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/record"
)

// A *tombstone record* is a Kafka record with a key and no value. A tableProgress has the progress of a task with many tables, as named
// numbers that are stored in the bronze table.

const routeFieldKey = "iceberg.tables.route-field"

// loneTombstones decides about the tombstones of a sink that upserts and routes by a field, which a tombstone does not have:
//
//	the tombstone                                        effect
//	directly follows a delete with its key               none, since the delete has said it all
//	is in a topic with the events of several sources     a notice, since the tables may have different rows with that key
//	any other                                            it goes to all tables that its topic feeds
//
// What the next run must know for that is saved with the table progress, which does not count the sources of rows that release 0.6 has
// merged, so a table with such rows raises the notice itself (gather/upserts.go).
type loneTombstones struct {
	run *tableRun
	// merged has the last delete of each partition up to the progress. inStep has those of the current step, which may
	// fail and be repeated.
	merged, inStep map[partitionKey]deleteRecord
	// reported has the topics for which the current step has raised a notice.
	reported map[string]bool
	// noted has the sources that the table progress is known to count.
	noted map[topicSource]bool
}

type topicSource struct {
	topic  string
	source *connectors.Source
}

// maxNotedSources limits loneTombstones.noted, since each decoder has its own copy of a source.
const maxNotedSources = 4096

// deleteRecord is the record of a delete, whether or not a table has got it.
type deleteRecord struct {
	tableProgress *tableProgress
	offset        int64
	key           []byte
}

func newLoneTombstones(run *tableRun) *loneTombstones {
	return &loneTombstones{
		run:      run,
		merged:   map[partitionKey]deleteRecord{},
		inStep:   map[partitionKey]deleteRecord{},
		reported: map[string]bool{},
		noted:    map[topicSource]bool{},
	}
}

// deleteSuffix returns the suffix of the progress entry with the offset of a partition's last delete. 1 is the version of this format.
func deleteSuffix(k partitionKey) string {
	return fmt.Sprintf("%s%s:%d", lakeformat.ProgressDeleted, k.topic, k.partition)
}

// sourcesSuffix returns the suffix of the progress entry that counts the source tables of a topic up to two. Each of those has an entry
// whose suffix also has a hash of its name. 1 is the version of this format.
func sourcesSuffix(topic string) string { return lakeformat.ProgressSources + topic }

func (t *loneTombstones) beginStep() {
	clear(t.inStep)
	clear(t.reported)
}

// finishStep is called when the tables have merged the changes of a step.
func (t *loneTombstones) finishStep() {
	maps.Copy(t.merged, t.inStep)
	for k, last := range t.inStep {
		suffix := deleteSuffix(k)
		last.tableProgress.at[suffix] = max(last.tableProgress.at[suffix], last.offset)
	}
}

// note sees each change whose record has a value, with the table progress of its bronze table.
func (t *loneTombstones) note(l *tableProgress, c *connectors.Change) {
	r := c.Record
	k := partitionKey{r.Topic, r.Partition}
	if c.Op == connectors.Delete {
		t.inStep[k] = deleteRecord{tableProgress: l, offset: r.Offset, key: append(t.inStep[k].key[:0], r.Key...)}
	}
	// After routing, Source names the destination, and its Origin is the table in the database.
	if c.Source != nil && c.Source.Origin != nil {
		t.countSource(l, topicSource{r.Topic, c.Source.Origin})
	}
}

// countSource adds a source table to the table progress.
func (t *loneTombstones) countSource(l *tableProgress, seen topicSource) {
	if t.noted[seen] {
		return
	}
	if len(t.noted) >= maxNotedSources {
		clear(t.noted)
	}
	t.noted[seen] = true

	sum := sha256.Sum256([]byte(record.TableKey(seen.source)))
	entry := fmt.Sprintf("%s:%x", sourcesSuffix(seen.topic), sum[:8])
	if _, isCounted := l.at[entry]; !isCounted && !hasSeveralSources(l, seen.topic) {
		l.at[entry] = 0
		l.at[sourcesSuffix(seen.topic)]++
	}
}

func hasSeveralSources(l *tableProgress, topic string) bool { return l.at[sourcesSuffix(topic)] > 1 }

// judge reports whether a tombstone goes to the tables. One with a source stands for a delete without a route, which gets a dead letter
// in place of the notice.
func (t *loneTombstones) judge(l *tableProgress, c *connectors.Change) (deletes bool, letters []connectors.DeadLetter) {
	if c.Source == nil {
		return t.deletesRow(l, c.Record), nil
	}

	t.note(l, c)
	switch {
	case t.run.cfg.For(c.Record.Topic).SilverDeleteMode == "ignore":
		return false, nil
	case !hasSeveralSources(l, c.Record.Topic):
		return true, nil
	}

	return false, []connectors.DeadLetter{{
		Record:    c.Record.Clone(),
		Connector: t.run.cfg.Name,
		Stage:     connectors.StageApply,
		Class:     connectors.ClassApply,
		Reason:    routed.RefusedDelete(t.run.cfg, routed.SeveralSources),
	}}
}

// deletesRow reports whether a tombstone goes to the tables. It raises a notice for one that should delete a row but cannot.
func (t *loneTombstones) deletesRow(l *tableProgress, tombstone *connectors.Record) bool {
	ignoresDeletes := t.run.cfg.For(tombstone.Topic).SilverDeleteMode == "ignore"
	if ignoresDeletes || t.reported[tombstone.Topic] || t.followsDelete(l, tombstone) {
		return false
	}

	if !hasSeveralSources(l, tombstone.Topic) {
		return true
	}

	t.reported[tombstone.Topic] = true
	notice.Or(t.run.env.Notices).Raise(notice.Notice{
		Kind:    gather.KindTombstonesIgnored,
		Table:   tombstone.Topic,
		Text:    gather.AmbiguousTombstone(tombstone),
		Repair:  "# If a filter drops the events of such rows, let it drop their tombstones too. Then dismiss this notice.",
		Reopens: true,
	})
	return false
}

func (t *loneTombstones) followsDelete(l *tableProgress, tombstone *connectors.Record) bool {
	k := partitionKey{tombstone.Topic, tombstone.Partition}
	last, known := t.inStep[k]
	if !known {
		last, known = t.merged[k]
	}
	if known {
		return last.offset == tombstone.Offset-1 && bytes.Equal(last.key, tombstone.Key)
	}

	// An earlier run has read the preceding record, and the table progress stores no keys.
	offset, stored := l.at[deleteSuffix(k)]
	return stored && offset == tombstone.Offset-1
}
