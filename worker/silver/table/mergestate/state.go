package mergestate

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// State is what the merge of one table remembers.
type State struct {
	Lineages *fold.Lineages
	// Topics holds each topic's first source table and, for topics without positions, the generation of its partitions.
	Topics []Topic
	// Truncates holds the newest truncate of each source table, which keeps older rows out.
	Truncates []Truncate
	// Waits are the ends of complete snapshots that some partitions have not reached yet.
	Waits []Wait
	// Sweeps are the ends of snapshots that wait for an operator, at most one for each source table.
	Sweeps []Sweep
	// Findings are what is known to be wrong in the rows of the table.
	Findings Findings
	// Deletes are the newest few deletes of each partition whose tombstone record has not been seen.
	Deletes []Delete
	Pending Pending
	// Unresolved are the keys whose carried values must be checked against bronze.
	Unresolved []fold.Hash
	// Watermarks are the highest merged Kafka timestamps by partition, in ms. A change to them alone does not cause a write.
	Watermarks map[fold.PartKey]int64
	// Segments and Tombs together hold the tombstones: Segments in separate objects, Tombs inline.
	Segments []Segment
	Tombs    []Tomb
}

// New returns the state of a table before its first merge.
func New() *State { return &State{Lineages: fold.NewLineages()} }

// Clone copies the state, so that a failed merge leaves no trace. Data that is never modified in place is shared.
func (s *State) Clone() *State {
	c := *s
	c.Lineages = s.Lineages.Clone()
	c.Topics = slices.Clone(s.Topics)
	c.Truncates = slices.Clone(s.Truncates)
	c.Waits = slices.Clone(s.Waits)
	c.Sweeps = slices.Clone(s.Sweeps)
	c.Deletes = slices.Clone(s.Deletes)
	c.Pending = s.Pending.clone()
	c.Unresolved = slices.Clone(s.Unresolved)
	c.Segments = slices.Clone(s.Segments)
	c.Tombs = slices.Clip(s.Tombs) // appended to, never changed
	return &c
}

// Topic describes a topic's partitions and source tables.
type Topic struct {
	Name         string
	Generation   uint32
	MaxPartition int32
	// Table is the first source table seen in the topic, or "" if no event named one. Rows of other source tables carry their
	// table's name themselves.
	Table string
	// Mixed reports whether the table holds rows of several source tables that do not name their source, because they were
	// merged by a release without the _cdc_source column.
	Mixed bool
	// Apart reports whether, in a keyless table, rows of Table are distinct from equal rows of other source tables. Older
	// releases do not set it.
	Apart bool
}

// Truncate is the newest truncate of a source table.
type Truncate struct {
	// Topic is the topic that delivered the truncate; Table names the source table.
	Topic, Table string
	Stamp        fold.Stamp
	AtMs         int64 // start of retention: its Kafka timestamp, or when it was merged if that is later
	Us           int64 // source commit time in µs; 0 if stored by a release that does not record it
	// Snapshot marks a complete snapshot: rows committed before it that it does not contain are removed.
	Snapshot bool
	// Loose reports whether positions cannot show what was committed before it, as with a Postgres snapshot.
	Loose bool
}

// Takes reports whether t removes a change or row of its source table that has the older sequence at and the commit time us, in
// µs. Commit times decide where positions cannot. That includes different epochs, since a partition may not have seen yet that
// a new log began. Equal times imply the same log.
func (t *Truncate) Takes(at fold.Stamp, us int64) bool {
	if t.Stamp.CommitOrdered() && at.CommitOrdered() {
		return !t.Has(at)
	}
	if t.Loose && connectors.Position(at.Pos).First() {
		us += firstUs
	}
	if t.Has(at) {
		return false
	}

	committedEarlier := us < t.Us || t.Us == 0
	return committedEarlier || (!t.Loose && (at.Epoch == t.Stamp.Epoch || (us == t.Us && at.Pos < t.Stamp.Pos)))
}

// firstUs is how much earlier than the timestamp of a snapshot's rows the first transaction after the snapshot may have
// committed, in µs. The connector takes that timestamp last.
const firstUs = 60e6

// Has reports whether t is a snapshot and at is the sequence of its rows.
func (t *Truncate) Has(at fold.Stamp) bool {
	return t.Snapshot && t.Stamp.EndsBelow(at)
}

// Delete is a delete that a tombstone record may follow.
type Delete struct {
	Topic     string
	Partition int32
	Offset    int64
	Hash      fold.Hash
}

// Row is a row image whose columns are identified by their source names.
type Row struct {
	Names  []string
	Values []connectors.Value
	Rescue []string // raw JSON by column, "" for none; may be nil
	// Stamp is that of the row's event. From, which may be nil, overrides it for columns supplied by other events.
	Stamp fold.Stamp
	From  []*fold.Stamp
	Meta  fold.Meta
	// Table names the source table, or is "" if the topic implies it.
	Table string
	// Origin, Deleted and Unresolved are as in fold.Image. Only the first release sets Guess: see fold.Image.MarkGuessed.
	Origin                     string
	Deleted, Guess, Unresolved bool
}

// Tomb records that a key was deleted or, in a keyless table, that a row was removed.
type Tomb struct {
	Hash fold.Hash
	// Seq is the sequence of the delete.
	Seq fold.Seq
	// Add is, in a keyless table, the sequence of the insert that the delete cancelled, or "" if that has not arrived.
	Add fold.Seq
	// AtMs is the Kafka timestamp of the delete.
	AtMs int64
}

// Segment describes an object that holds tombstones or pending events.
type Segment struct {
	Name  string // relative to the table's _sluice folder
	Count int64
	Size  int64
	// NewestMs is the highest AtMs in it.
	NewestMs int64
}
