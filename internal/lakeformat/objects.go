package lakeformat

// Own is the directory for Sluice's own objects, both in a lake and in the directory of a table.
const Own = "_sluice/"

// These are the names, or the beginnings of the names, of objects relative to the lake.
const (
	Clusters        = Own + "clusters/"
	Mirrors         = Own + "mirrors/"
	Adopted         = Own + "adopted/"
	Defaults        = Own + "defaults.json"
	Sources         = Own + "sources/"
	Renames         = Own + "renames/"
	States          = Own + "states/"
	Verified        = Own + "verified/"
	Snapshots       = Own + "snapshots/"
	Dismissed       = Own + "dismissed/"
	Activity        = Own + "activity/"
	Backup          = Own + "backup/"
	Columns         = Own + "columns/"
	Tables          = Own + "tables/"
	Erased          = Own + "erased/"
	ErasureReceipts = Own + "erasures/receipts/"
	ErasuresDue     = Own + "erasures/due/"
	Dropped         = Own + "dropped/"
	Copies          = Own + "copies/"
	ErasureKeys     = Own + "erasures/keys/"
)

// These are the names, or the beginnings of the names, of objects relative to the directory of a table.
const (
	Usage          = Own + "usage.json"
	MergeState     = Own + "state/"
	Tombstones     = Own + "tombstones/"
	Pending        = Own + "pending/"
	Index          = Own + "index/"
	Sweeps         = Own + "sweeps/"
	Filling        = Own + "filling"
	RebuildRequest = Own + "again"
	RebuildCancel  = Own + "abort"
	Rebuild        = Own + "anew.json"
	RebuildUndo    = Own + "settings-before-rebuild.json"
	Abandoned      = Own + "gone.json"
	Copy           = Own + "snapshot.json"
	Letters        = Own + "letters/"
	Aggregates     = Own + "aggregates"
	Model          = Own + "model"
	Models         = Own + "models.json"
	Forgotten      = Own + "forgotten.json"
	Restore        = Own + "restore.json"
	LeftOut        = Own + "left-out-"
	WriteTest      = Own + "write-test-"
	GoldCheckpoint = "groups.checkpoint"
)

// Offsets is the directory, in a lake or in that of a table, for the tables that take the place of bronze for a sink without it.
const Offsets = Own + "offsets/"

// Need says what follows from losing an object.
type Need int

const (
	// Required objects must be backed up, and must not be deleted.
	Required Need = iota
	// Derived objects may be deleted while no node runs. Sluice writes new ones.
	Derived
)

// Object describes a kind of object for the manual, in Markdown.
type Object struct {
	Name    string
	Need    Need
	Writer  string
	Content string
	Expiry  string
}

// LakeObjects are the objects that belong to the lake as a whole.
var LakeObjects = []Object{
	{Clusters, Required, "each cluster", "its ID and its connectors, without secrets", "never"},
	{Mirrors, Required, "each mirror", "its connectors and dashboards", "never"},
	{Adopted, Required, "`cluster adopt`", "how far the adoption of a mirror has come", "never"},
	{Defaults, Required, "whoever begins the lake", "the lake's defaults for costs and `versions.max`", "never"},
	{Sources, Required, "each direct source", "its position in the database's log", "an hour after it is replaced"},
	{Renames, Required, "each source", "the earlier names of tables, for erasures", "never"},
	{States, Derived, "each sink with whole transactions", "versions of tables that belong together", "an hour after it is replaced"},
	{Offsets, Required, "each sink without bronze", "offsets and gaps of topics with several tables", "never"},
	{Verified, Derived, "verification", "when each table was verified, and the result", "when it is replaced"},
	{Snapshots, Required, "each sink that signals Debezium", "its requests for snapshots", "when it is replaced"},
	{Dismissed, Required, "the leader", "which notices of each connector were dismissed", "with the notices"},
	{Activity, Derived, "each node", "what has happened to each connector", "when it is replaced, or 30 days after its connector"},
	{Backup, Required, "`backup`, in its destination", "what the backup contains, and the rest of an interrupted run", "at a restore"},
	{Dropped, Required, "`table drop`", "the IDs of dropped tables, by which a backup tells them from lost ones", "never"},
	{Columns, Derived, "table tasks", "which configured columns have been seen, and the fingerprints of salts", "never"},
	{Tables, Derived, "table tasks", "which tables look alike, to recognize renamed ones", "never"},
	{Erased, Required, "erasures", "hashes and column names that keep erased values from returning", "never"},
	{ErasureReceipts, Required, "erasures", "receipts", "never"},
	{ErasuresDue, Required, "erasures", "the work that remains", "when the erasure is complete"},
	{Copies, Required, "publications", "where catalogs store copies of tables, for erasures", "with the copies of a dropped table"},
	{ErasureKeys, Required, "erasures", "hashes that recognize a repeated request", "never"},
}

// TableObjects are the objects that belong to one table.
var TableObjects = []Object{
	{Usage, Derived, "vacuum", "the size of the table and of its old versions", "when it is replaced"},
	{MergeState, Required, "the merge", "what silver remembers besides its rows", "some merges after it is replaced"},
	{Tombstones, Required, "the merge", "deleted keys", "`silver.tombstone.retention.ms`"},
	{Pending, Required, "the merge", "changes that wait for other changes", "when no state refers to it"},
	{Index, Derived, "the merge", "the key index of a large table", "an hour after it is written, once it is replaced"},
	{Sweeps, Required, "the merge and `connector sweep`", "decisions about rows that a snapshot lacked", "never"},
	{Offsets, Required, "a sink without bronze", "start offsets and gaps of the table's topics", "never"},
	{Filling, Required, "the table task", "marks a table whose first copy is incomplete", "when the copy is complete"},
	{RebuildRequest, Required, "`table rebuild`", "requests a rebuild", "when the rebuild begins"},
	{RebuildCancel, Required, "`table rebuild --cancel`", "cancels a rebuild", "when the rebuild is discarded"},
	{Rebuild, Required, "the table task", "where the replacement of the table is built", "when the rebuild ends"},
	{RebuildUndo, Required, "`table rebuild`", "the settings that a cancellation restores", "when the rebuild ends"},
	{Abandoned, Required, "the table task", "marks a migration whose source table was dropped", "when the table is rebuilt"},
	{Copy, Required, "a sink with `schema.follow`", "where a requested snapshot is in bronze", "when the table is replaced"},
	{Letters, Required, "`connector letters`", "which dead letters were retried or dismissed", "when it is replaced"},
	{Aggregates, Derived, "an event store", "the current versions of aggregates", "when it is replaced"},
	{Model, Required, "an event store", "the hash of the expressions of a read model", "when it is replaced"},
	{Models, Required, "an event store", "the expressions of its current and former models", "when it is replaced"},
	{Forgotten, Required, "an event store", "how many erased aggregates a history omits", "when it is replaced"},
	{Restore, Required, "`events restore`", "the progress of a restore", "when it is replaced"},
	{LeftOut, Required, "`events restore`", "the events that a restore left out", "never"},
	{GoldCheckpoint, Derived, "gold", "the groups from which an aggregate resumes", "when it is replaced"},
	{WriteTest, Derived, "a node whose writes have failed", "zeros, to test whether it can write again", "at once"},
}
