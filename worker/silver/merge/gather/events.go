package gather

import (
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Event is one change that takes part in the merge.
type Event struct {
	// Change is nil while the change is packed. See Template, Unpack and Gatherer.Peek.
	Change *connectors.Change
	ref    packed.Ref
	Stamp  fold.Stamp
	Hash   fold.Hash
	Next   int32 // index of the key's next event, or -1
	// Op is the operation. It is Delete for tombstone records.
	Op   connectors.Op
	Drop bool
	// NoNull is set if the after image is known to have no NULL, which saves reading it again.
	NoNull bool
	// whole caches wholeRow, computed while the row was in the CPU cache. It is valid for column generation gen-1; gen
	// is 0 if it was not computed.
	whole bool
	gen   int
	// Again is, in a keyless table, the offset below which this event may already have arrived. It is 0 if the event cannot be a repeat.
	Again int64
}

// Truncate is a truncate, or the end of a complete snapshot.
type Truncate struct {
	Change *connectors.Change
	Stamp  fold.Stamp
	After  int // events before this index came earlier
}

// Partition is the Gatherer's state for one topic partition.
type Partition struct {
	Key fold.PartKey
	gen uint32
	// topic is the index of the topic in State.Topics.
	topic int
	// stamped and positioned report whether the merge has seen a change of the partition, and one with a position.
	stamped, positioned bool
	// lin is the partition's lineage for linOf, the source seen last.
	lin   *fold.PartLineage
	linOf *fold.SourceLineage
	// MaxMs is the highest Kafka time.
	MaxMs   int64
	Deletes []mergestate.Delete // deletes that may be followed by their tombstone record, oldest first
}

// counts counts the outcomes of a merge's changes.
type counts struct {
	Events, Deleted, Duplicates, Stale, Expired, Unfilled, Complex int
}

// Gatherer turns the changes of one merge into events.
type Gatherer struct {
	Table   *known.Table
	Counts  counts
	Mapping Mapping
	findings
	lastLookup
	shapes
	unpacking
	wholeRows  wholeRows
	typing     typing
	State      *mergestate.State
	Partitions map[fold.PartKey]*Partition
	NowMs      int64
	// Merged is set if the changes were merged before. They then get their original stamps and do not advance the lineages.
	Merged    bool
	Events    []Event
	Truncates []Truncate
	Ends      []Truncate // ends of complete snapshots, in the order read
	snaps     fold.Snapshots
	early     []*connectors.Change // tombstone records that came before the table had a key
	// positioned caches positionedTopics.
	positioned map[string]bool
	Letters    []connectors.DeadLetter
	// textOrders caches chooseTextOrder. earlyReads has the IDs of the records that noteEarlyRead has found.
	textOrders []textOrder
	earlyReads map[string]bool

	projections map[projectionID]projection
}

// New returns a Gatherer that works on its own copy of the table's state.
func New(t *known.Table, now time.Time) Gatherer {
	return Gatherer{
		Table:      t,
		State:      t.State.Clone(),
		Partitions: map[fold.PartKey]*Partition{},
		NowMs:      now.UnixMilli(),
		Mapping:    mappingOf(t.Config),
	}
}

// SetPending replaces the pending events of a key.
func (g *Gatherer) SetPending(h fold.Hash, events []mergestate.Event) {
	g.StateChanged = g.State.Pending.Set(h, events) || g.StateChanged
}

// findings records what the changes revealed about their sources.
type findings struct {
	generations
	numberedShapes
	holding
	HasNulls     bool // an after image may have a NULL
	Filtered     bool // a filter has dropped a change
	Marks        []Mark
	snapshots    bool // a change is from a source that can take snapshots
	Mixed        bool
	Reached      bool
	NewEpochs    []string
	StateChanged bool // the state must be written
	// SurplusEvent is the ID of the first event with fields beyond silver.columns.max.
	SurplusEvent string
	// mayShowOtherKeys reports whether a row has not had exactly the values of its record's key.
	mayShowOtherKeys bool
	// lackedKeys has the topics and columns that noteHiddenKey has examined.
	lackedKeys [][2]string
	// hadTypes reports whether the last row had a schema, if hasSeenRow is set.
	hasSeenRow, hadTypes bool
}

// lastLookup caches the lookups for the previous change, which the next one usually shares.
type lastLookup struct {
	lastTopic string
	lastPart  int32
	part      *Partition
	lastSrc   *connectors.Source
	src       *fold.SourceLineage
	tableSrc  *connectors.Source // the source that table names
	table     string
	noted     *connectors.Source // the last source that noteTable saw in lastTopic
	shard     [2]string          // a source table, and its text
	askedKey  keyQuestion
	keyAt     int    // the answer to askedKey
	shownAt   [8]int // the last results of findShown
	KeyBuf    []byte

	lastRun    snapshotRun
	lastRunPos string // the position that the rows of lastRun get
}
