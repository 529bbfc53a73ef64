// Package gapcheck decides whether the records that follow a gap in bronze make up for it.
//
// They do if they contain a complete snapshot, or a truncate, of each source table. The end of a snapshot is marked, but that is not
// enough: the gap may have taken its first rows. So each partition with a gap needs one of these proofs that the snapshot began later:
//
//   - the partition has a record after the gap that is older than the snapshot;
//   - it has the row that is marked as the snapshot's first;
//   - the snapshot was written to Kafka after the gap was found;
//   - the gap ends where a generation begins, and the row that is marked as the snapshot's first is in that generation or a later one.
package gapcheck

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/bronze"
)

// Options describe the tables that have the gaps.
type Options struct {
	// Truncates reports whether they apply truncates.
	Truncates bool
	// ManyTables means that the topic has several source tables. Those that have had no record since the gaps need a snapshot, too.
	ManyTables bool
}

// Search looks for the snapshots that cover some gaps of one topic. Records may be added in any order, and more than once.
type Search struct {
	o       Options
	gaps    []bronze.Gap
	ends    map[int32]int64 // of the gaps, by partition
	foundMs int64           // of the newest gap
	// amidSnapshot means that the gap may have been found while its snapshot was being written, so that later rows prove nothing.
	amidSnapshot bool

	// boundaries has, by partition, the first record after the gap that cannot be in the middle of a snapshot.
	boundaries map[int32]place
	tables     map[sourceTable]map[string]*snapshot // the snapshots are keyed by their position
	snapshots  int

	read  *delta.Snapshot      // the version of bronze that Read has finished
	named map[sourceTable]bool // tables of which Read has picked a record
}

// maxSnapshots limits the positions that a Search remembers (D9). Snapshots at further ones cover nothing.
const maxSnapshots = 1 << 14

type sourceTable struct{ db, schema, name string }

func (t sourceTable) clone() sourceTable {
	return sourceTable{strings.Clone(t.db), strings.Clone(t.schema), strings.Clone(t.name)}
}

// place is where and when a record was written.
type place struct {
	partition int32
	offset    int64
	ms        int64
	// log and commit are the position of a record from one of Sluice's sources. log is empty for any other.
	log    string
	commit uint64
}

func placeOf(r *connectors.Record) place {
	at := place{partition: r.Partition, offset: r.Offset, ms: r.TimestampMs}
	header, _ := r.Header(logpos.HeaderPosition)
	if log, commit, _, ok := logpos.Parse(string(header)); ok {
		at.log = log
		at.commit = commit
	}
	return at
}

func (p place) before(q place) bool {
	if p.partition == q.partition {
		return p.offset < q.offset
	}
	return p.ms < q.ms
}

// snapshot is what was seen of the snapshots at one position. A database without changes gives all its snapshots the same one. The copies
// of Sluice's sources are a series of cuts, and are known by the rows of the first.
type snapshot struct {
	firstRows map[int32]place // by partition
	marked    *place          // the last row that is marked as a first one
	end       *place          // the last end
	// early is what was written before the gaps were found, and late what was written afterwards.
	early, late struct{ rows, end bool }
}

// New returns a Search for gaps of one topic, of which there is at least one.
func New(gaps []bronze.Gap, o Options) *Search {
	s := &Search{
		o:          o,
		gaps:       gaps,
		ends:       map[int32]int64{},
		boundaries: map[int32]place{},
		named:      map[sourceTable]bool{},
		tables:     map[sourceTable]map[string]*snapshot{},
	}

	for _, g := range gaps {
		s.ends[g.Partition] = g.End
		s.foundMs = max(s.foundMs, g.FoundMs)
	}
	return s
}

// Add takes a change of the topic.
func (s *Search) Add(c *connectors.Change) {
	if c.Source == nil || (c.Kind != connectors.RowChange && c.Kind != connectors.TruncateTable) {
		return
	}
	table := sourceTable{c.Source.DB, c.Source.Schema, c.Source.Table}
	if s.tables[table] == nil {
		s.tables[table.clone()] = map[string]*snapshot{}
	}

	at := placeOf(c.Record)
	if at.offset < s.ends[at.partition] {
		return
	}

	switch {
	case c.Kind == connectors.TruncateTable && s.o.Truncates: // a snapshot without rows
		snap := s.snapshotAt(table, "truncate "+c.Record.EventID())
		snap.addRow(at, true, s.foundMs)
		snap.addEnd(at, s.foundMs)
		s.addBoundary(at)
	case c.Snapshot.InitialSnapshot():
		s.addSnapshotRow(table, c, at)
	default:
		s.addBoundary(at)
	}
}

func (s *Search) addSnapshotRow(table sourceTable, c *connectors.Change, at place) {
	own := string(c.Position)
	first := own
	if at.log != "" {
		from, _ := c.Record.Header(logpos.HeaderFrom)
		own = at.log + "-" + strconv.FormatUint(at.commit, 10)
		first = at.log + "-" + string(from)
	}

	marked := c.Snapshot == connectors.SnapshotFirst || c.Snapshot == connectors.SnapshotFirstInCollection
	s.snapshotAt(table, own).addRow(at, marked, s.foundMs)
	if c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection {
		s.snapshotAt(table, first).addEnd(at, s.foundMs)
		s.addBoundary(at)
	}
}

func (s *Search) addBoundary(at place) {
	if old, ok := s.boundaries[at.partition]; !ok || at.before(old) {
		s.boundaries[at.partition] = at
	}
}

func (s *Search) snapshotAt(table sourceTable, position string) *snapshot {
	snap := s.tables[table][position]
	if snap != nil {
		return snap
	}

	snap = &snapshot{firstRows: map[int32]place{}}
	if s.snapshots < maxSnapshots {
		s.tables[table][strings.Clone(position)] = snap
		s.snapshots++
	}
	return snap
}

func (n *snapshot) addRow(at place, marked bool, foundMs int64) {
	if old, ok := n.firstRows[at.partition]; !ok || at.before(old) {
		n.firstRows[at.partition] = at
	}
	if marked && (n.marked == nil || n.marked.before(at)) {
		n.marked = new(at)
	}

	if at.ms > foundMs {
		n.late.rows = true
	} else {
		n.early.rows = true
	}
}

func (n *snapshot) addEnd(at place, foundMs int64) {
	if n.end == nil || n.end.before(at) {
		n.end = new(at)
	}
	if at.ms > foundMs {
		n.late.end = true
	} else {
		n.early.end = true
	}
}

// Covered reports whether the records that were added cover the gaps.
func (s *Search) Covered() bool {
	for _, snapshots := range s.tables {
		covered := false
		for _, snap := range snapshots {
			covered = covered || s.complete(snap)
		}
		if !covered {
			return false
		}
	}

	return len(s.tables) > 0
}

// complete reports whether a snapshot has ended, and no gap has taken any of its rows.
func (s *Search) complete(n *snapshot) bool {
	if n.end == nil || len(n.firstRows) == 0 {
		return false
	}
	marked := n.marked != nil && !n.end.before(*n.marked)
	continuesEarlier := s.amidSnapshot || (n.early.rows && !n.early.end)
	if (n.late.rows && n.late.end && !continuesEarlier) || (marked && n.marked.ms > s.foundMs) {
		return true
	}

	for partition, end := range s.ends {
		if marked && (n.marked.partition == partition || (lakeformat.IsGenerationBase(end) && n.marked.offset >= end)) {
			continue
		}
		if boundary, ok := s.boundaries[partition]; !ok || !n.follows(boundary) {
			return false
		}
	}

	return true
}

// follows reports whether the snapshot's rows in the partition of a boundary all come after it.
func (n *snapshot) follows(boundary place) bool {
	for _, row := range n.firstRows {
		if row.log != "" && row.log == boundary.log && boundary.commit > row.commit {
			return false // Sluice's sources send changes while they copy
		}
	}

	if row, ok := n.firstRows[boundary.partition]; ok {
		return boundary.before(row)
	}
	for _, row := range n.firstRows {
		if !boundary.before(row) {
			return false
		}
	}
	return true
}
