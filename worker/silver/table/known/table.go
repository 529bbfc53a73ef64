package known

import (
	"log/slog"
	"math"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/historytime"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Table is the silver table as last loaded or committed.
type Table struct {
	Rows
	Version
	Indexes
	Memory
	Migrations
	// TruncatedFiles holds the files that are finished, while a truncate spans several commits.
	TruncatedFiles map[string]bool
	// Settled holds the keys whose rows are already committed, while a merge spans several commits.
	Settled map[fold.Hash]bool
	// MendBytes is roughly the most that one commit reads from stored rows. CutKeys is the most rows that one
	// commit ends for a truncate in a keyed history. The next commit does the rest. Zero selects the default of package decide.
	MendBytes int64
	CutKeys   int
	// RowMemory limits the stored rows that the merges of all tables hold. It may be nil.
	RowMemory *memshare.Pool
	// LentBytes is the part of RowMemory that the running merge has reserved, and needs only after it has read its stored rows.
	LentBytes int64
	// RowSizes caches the sizes of stored rows, by the path of their file.
	RowSizes map[string]table.RowSizes
	// NarrowHashes caches the hashes that the rows of a table without a key have if dropped columns are left out.
	NarrowHashes map[NarrowFile][]uint64
	// FileOffsets is only used if rows are appended and have no key.
	FileOffsets FileOffsets
	// SnapshotWait is how long the end of a complete snapshot waits for partitions that have not reached it.
	SnapshotWait time.Duration
	Recalls      bool   // whether unresolved values may be looked up in bronze
	Touched      uint64 // keeps the compiler from eliminating prefetch reads
}

// NarrowFile is a key of Table.NarrowHashes: a file, the schema with which it was read, and the columns that were left out.
type NarrowFile struct{ Path, Schema, Omitted string }

// Rows describes the columns and the key of the table.
type Rows struct {
	Config    *config.Sink
	Connector string
	// Lake is the URL of the lake, and Path the place of the table that readers see.
	Lake, Path string
	Log        *slog.Logger
	Columns    *evolve.Columns
	Held       *hiding.Held   // see LoadHolds
	Writer     *record.Writer // reuses the buffers of the last merge
	// Replaces reports whether this table is being rebuilt to take the place of the one at Path.
	Replaces bool
	// Decided reports whether Keys is final. If so, empty Keys means a keyless table.
	Decided bool
	Keys    []string
	Salting keyhash.Salting
	// Inserted names columns that describe the Kafka record, not the row. They do not identify keyless rows.
	Inserted []string
	KeyPlans map[*connectors.Shape]*KeyPlan
	// MayUseNewForms repeats the first answer of the function in silver.Options. It is nil if that is.
	MayUseNewForms func() bool
	// Sharded reports whether the source table is a part of the key (silver.shards).
	Sharded bool
	// ChosenKey is what corrections have decided about the key.
	ChosenKey rebuildlog.ChosenKey
	// Shapes caches the shapes of rows whose key was completed or spelled anew.
	Shapes map[Reshaped]*connectors.Shape
	// Compressed reports whether events that omit unchanged columns have been seen.
	Compressed  bool
	WarnedOrder bool // a warning about changes without a reliable order has been logged
}

// Migrations holds what the table needs to follow the migrations of its source.
type Migrations struct {
	// Migrating reports whether a migration has caused this rebuild.
	Migrating bool
	// SeveralTopics and ReplacesRows report whether the table that is rebuilt has more than one topic, and whether it has rows.
	SeveralTopics, ReplacesRows bool
	// FormerColumns has the source's columns as the table that readers see has last merged them, and DroppedColumns those that the source
	// had before that. They are only known for a table that hides columns, or is being rebuilt.
	FormerColumns, DroppedColumns []string
	// Abandoned is the newest generation whose copy will not come. The table ignores those between its own and this one.
	Abandoned logpos.Place
	// Requested is a snapshot that will replace the table if it proves complete, or nil.
	Requested *requested.Snapshot
}

// Reshaped is a key of Rows.Shapes.
type Reshaped struct {
	From *connectors.Shape
	Key  bool // its names are spelled like Rows.Keys
}

// Version is the version of the table that merges build on.
type Version struct {
	Delta   *delta.Table // nil until the first row creates the table
	Born    table.Birth
	Snap    *delta.Snapshot
	Loading *delta.Snapshot // the version being loaded, or nil
	Owner   table.Files     // settings for writing files, without a snapshot
	// LogTook is how long the last load took to read the table's log.
	LogTook time.Duration
	// GetsSequenceTimes reports whether the table gets the mark of package historytime if it is created.
	GetsSequenceTimes bool
}

// Indexes locates the rows of each key.
type Indexes struct {
	Index *index.Index
	Ended *index.Past // the ended versions of a history
	// Runs owns Index and Ended, and keeps them in the lake. It may be nil if they are only in memory.
	Runs *keyindex.Index
	// Loaded reports whether the index and the state match the version that merges build on.
	Loaded bool
	// Twice holds the keys that the table has more than once.
	Twice []fold.Hash
	// Broken, if not nil, is why merging has stopped. Verified is the mismatch count at the last successful check of a rebuilt index.
	Broken   error
	Verified int64
}

// Memory holds the state that rows cannot hold.
type Memory struct {
	Store       *mergestate.Store
	Questions   *mergestate.Questions
	State       *mergestate.State
	StateNumber int64 // number of the current state object, or -1
	// Unsaved reports whether the state has unwritten changes. Lazy counts the merges since progress was last written.
	Unsaved bool
	Lazy    int
	// Early has the tombstone records of earlier merges that wait for the first row, since only a row tells the table its key.
	Early []*connectors.Change
	// Watermarks are the highest Kafka times merged, in ms.
	Watermarks map[fold.PartKey]int64
	// Loss says how another writer has taken rows from the table, or is empty. It outlasts a State that is dropped before it is stored.
	Loss string
}

// Current returns the version being loaded, or else the loaded one, or nil.
func (v *Version) Current() *delta.Snapshot {
	if v.Loading != nil {
		return v.Loading
	}
	return v.Snap
}

// Files returns the data files of the current version.
func (v *Version) Files() *table.Files {
	f := v.Owner
	f.Snap = v.Current()
	return &f
}

// History reports whether the table has all versions of its rows (silver.scd.type=2).
func (m *Rows) History() bool { return m.Config.SilverSCDType == 2 }

// Sequenced reports whether column values order the changes of a row (silver.sequence.by). Keyless rows have no successive versions, so
// the source's order applies to them.
func (m *Rows) Sequenced() bool {
	return len(m.Config.SilverSequenceBy) > 0 && (m.Keyed() || !m.Decided)
}

// OrdersTimes reports whether ISO 8601 text in a column of silver.sequence.by counts as a time.
func (v *Version) OrdersTimes() bool {
	snap := v.Current()
	if snap == nil {
		return true
	}
	return snap.PropertyIs(table.PropSequenceTimes)
}

// TimeColumn returns the source column from which a history takes its times, or -1.
func (m *Table) TimeColumn() int {
	if !m.History() || !m.Sequenced() {
		return -1
	}

	isMarked := m.GetsSequenceTimes
	if snap := m.Current(); snap != nil {
		isMarked = historytime.IsMarked(snap)
	}

	k := m.Columns.Meant(m.Config.SilverSequenceBy[0])
	if !isMarked || k < 0 || !historytime.IsTime(m.Columns.Source[k].Type.Kind) {
		return -1
	}
	return k
}

// Identity returns what identifies a row of the table.
func (m *Table) Identity() record.Identity {
	id := record.Identity{Keys: m.Keys, Inserted: m.Inserted, Unindexed: m.Unindexed()}
	id.ComparesJSON = !m.Keyed() && m.recordsSecondRules()
	if m.State != nil {
		id.Topics = m.State.Topics
	}
	return id
}

// TableKeys returns the key index together with the current version.
func (m *Table) TableKeys() *follow.Keys {
	return &follow.Keys{Files: m.Files(), Identity: m.Identity(), Index: m.Index, Past: m.Ended}
}

// SetIndex makes k, as it is at the moment, the key index.
func (x *Indexes) SetIndex(k *keyindex.Index) { x.Runs, x.Index, x.Ended = k, k.Rows, k.Ended }

// PutEntry adds e to the index, in place of old if replaces is set.
func (x *Indexes) PutEntry(e, old index.Entry, replaces bool) {
	if replaces && old.Gone() {
		x.Index.FreeTombstone(old)
	}
	if !replaces || !x.Index.Replace(old, e) {
		x.Index.Insert(e)
	}
}

// IndexedFiles returns the ordinals of all files of the table.
func (x *Indexes) IndexedFiles() (all []uint32) {
	x.Index.Ordinals(func(o uint32, _ *index.File) { all = append(all, o) })
	return all
}

// RowWriter returns the writer, set up for the current columns.
func (m *Rows) RowWriter() *record.Writer {
	m.Writer.Columns = m.Columns
	return m.Writer
}

// Expiry returns the Kafka time, in ms, before which state may be dropped: the lowest watermark minus the retention. It ignores
// partitions that have been silent for a whole retention period, because their next record will be new.
func (m *Table) Expiry() int64 {
	if len(m.Watermarks) == 0 {
		return math.MinInt64
	}
	keep := m.Config.SilverTombstoneRetention.Milliseconds()
	high := int64(math.MinInt64)
	for _, ms := range m.Watermarks {
		high = max(high, ms)
	}

	low := high
	for _, ms := range m.Watermarks {
		if ms > high-keep {
			low = min(low, ms)
		}
	}

	return low - keep
}

// TombstoneExpiry is like Expiry for tombstones, which may last longer.
func (m *Table) TombstoneExpiry() int64 {
	expiry, life := m.Expiry(), m.Config.SilverTombstoneLife
	if life < 0 || expiry == math.MinInt64 {
		return math.MinInt64
	}
	return expiry - max(0, life-m.Config.SilverTombstoneRetention).Milliseconds()
}

// Due reports whether the end of a snapshot has waited long enough.
func (m *Table) Due(x *mergestate.Wait, nowMs int64) bool {
	return nowMs >= x.SinceMs+m.SnapshotWait.Milliseconds()
}

// MayRecall reports whether unresolved values can be looked up in bronze. Merged events must get their original stamps again, which
// requires a single source ordered by its positions.
func (m *Table) MayRecall() bool {
	return m.Recalls && m.Keyed() && !m.History() && !m.Sequenced() && !m.State.Lineages.Many() && !m.State.Lineages.Raised()
}
