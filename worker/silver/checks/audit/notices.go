package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/merge/routed"
)

// KindIncomplete is the kind of the notices about changes that never reached Kafka.
const KindIncomplete = "source-table-incomplete"

const (
	kindLostRows = "rows-lost"
	kindCollide  = "keys-collide"
)

// Notices returns the notices that the table's audit state calls for.
func (a *Auditor) Notices() (open []notice.Notice) {
	if a == nil {
		return nil
	}

	m := a.table
	l := a.cache.load(m.State.Findings)
	add := func(kind, subject, text, repair string) {
		key := notice.Key{Kind: kind, Table: m.Path, Subject: subject}
		open = append(open, notice.Notice{Key: key, Text: text, Repair: repair})
	}
	if slices.ContainsFunc(l.Drops, a.filter.lacks) {
		text, repair := describeDrops(m)
		add(kindLostRows, "filter", text, repair)
	}

	if s := l.proof(collision); s != nil {
		add(kindCollide, "silver.keys", fmt.Sprintf("The key (%s) is not unique: the event %s belongs to another source row than the one that "+
			"had its key, so the table holds only one of them. Bronze still contains both.", strings.Join(m.Keys, ", "), s.event()),
			notice.Advise(m.Rebuild("silver.keys", s.Columns),
				"That rebuilds the table with the source's key. If you want only the newest row of each key, dismiss this notice."))
	}

	if s := l.proof(unlogged); s != nil {
		add(KindIncomplete, "supplemental-logging", fmt.Sprintf("The update %s has no value for the column %s in either image, although the "+
			"row had one. Oracle logs only the changed columns of %s, so updates overwrite the others with empty values.", s.event(), s.Columns,
			s.table()),
			notice.Advise(fmt.Sprintf("# In Oracle, run: ALTER TABLE %s ADD SUPPLEMENTAL LOG DATA (ALL) COLUMNS;\n%s", s.table(),
				upstream.SnapshotAdvice(m.Config, s.Collection)), "If the column is a LOB, also set lob.enabled=true in Debezium.", clearedBySnapshot))
	} else if s := cmp.Or(l.proof(unfinished), l.proof(unknownRow), l.proof(contradiction)); s != nil {
		add(KindIncomplete, "", s.describe(l.Sources[s.Source]), notice.Advise(upstream.SnapshotAdvice(m.Config, s.Collection),
			clearedBySnapshot))
	}

	// This comes last, because a notice of its kind takes the place of a later KindIncomplete.
	if text, repair := describeHidden(m); text != "" {
		add(kindLostRows, "hidden-columns", text, repair)
	}
	return open
}

const clearedBySnapshot = "This notice is cleared when a complete snapshot has arrived."

// describe says what a suspect shows about missing changes.
func (s *suspect) describe(n snapshots) string {
	const skipped = "Rows may be missing or outdated, because Debezium has probably skipped changes, for example after losing its " +
		"replication slot or its offsets"

	switch {
	case s.Symptom == unfinished:
		return fmt.Sprintf("The snapshot of %s broke off: changes such as %s follow it, but its last row never arrived. Rows may be missing or "+
			"outdated.", s.table(), s.event())
	case s.Symptom == contradiction:
		return fmt.Sprintf("The before image of the update %s differs from the table's row in the column %s. %s, or rows of %s were "+
			"changed without events.", s.event(), s.Columns, skipped, s.table())
	case n.Ended:
		return fmt.Sprintf("The event %s updates a row of %s that the table never had. %s.", s.event(), s.table(), skipped)
	}

	return fmt.Sprintf("The event %s updates a row of %s that the table never had. Rows may be missing or outdated, because either the "+
		"table was added to Debezium without a snapshot, or "+
		"Debezium has skipped changes.", s.event(), s.table())
}

func (s *suspect) event() string {
	r := connectors.Record{Topic: s.Topic, Partition: s.Partition, Offset: s.Offset}
	return r.EventID()
}

// table returns the last two parts of the source table's name.
func (s *suspect) table() string {
	parts := strings.Split(s.Collection, ".")
	return strings.Join(parts[max(0, len(parts)-2):], ".")
}

// SnapshotAdvice returns the lines of a repair that make Debezium send a source table again.
func SnapshotAdvice(sink *config.Sink, s *connectors.Source) string {
	return upstream.SnapshotAdvice(sink, collectionOf(s))
}

// collectionOf returns the name of a source table in Debezium's signals.
func collectionOf(s *connectors.Source) string {
	s = routed.InDatabase(s)
	if s.Connector == "sqlserver" || s.Connector == "oracle" || s.Connector == "informix" {
		return s.DB + "." + s.Schema + "." + s.Table
	}
	return strings.TrimPrefix(cmp.Or(s.Schema, s.DB)+"."+s.Table, ".") // A flattened event may only have its topic.
}
