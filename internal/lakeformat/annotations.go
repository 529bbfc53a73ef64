package lakeformat

// These are keys in the metadata of columns.
const (
	ColumnName      = "sluice.name"
	ColumnNames     = "sluice.names"
	ColumnField     = "sluice.field"
	ColumnAliases   = "sluice.formerNames"
	ColumnForm      = "sluice.form"
	ColumnPostgres  = "sluice.postgres"
	ColumnBackfill  = "sluice.backfill"
	ColumnWiden     = "sluice.widen"
	ColumnFixed     = "sluice.fixed"
	ColumnJSON      = "sluice.json"
	ColumnTimeOfDay = "sluice.time-of-day"
	ColumnLoadTime  = "sluice.load-time"
	ColumnDocuments = "sluice.documents"
	ColumnNumberID  = "sluice.number-id"
	ColumnTyping    = "sluice.typing"
)

// ColumnKeys are the keys in the metadata of columns.
var ColumnKeys = []Stored{
	{ColumnName, "0.1", withRows, "the merge", "its name at the source"},
	{ColumnNames, "0.3", withRows, "the merge", "all names that it has had there"},
	{ColumnField, "0.6", withRows, "the merge", "its identifier at the source"},
	{ColumnAliases, "0.6", withRows, "the merge", "the aliases of a member without an identifier"},
	{ColumnForm, "0.2", withRows, "the merge", "how the source encodes it"},
	{ColumnPostgres, "0.4", withRows, "the merge", "its definition in PostgreSQL"},
	{ColumnBackfill, "0.3", withRows, "the merge", "the default for older rows"},
	{ColumnWiden, "0.6", withRows, "the merge", "a widening that waits for a rewrite"},
	{ColumnFixed, "0.7", withRows, "the merge", "values do not change its type"},
	{ColumnJSON, "0.7", withRows, "the merge", "its nested type was inferred from JSON"},
	{ColumnTimeOfDay, "0.8", withRows, "`silver.continue`", "it had Iceberg's type `time`"},
	{ColumnLoadTime, "0.10", withRows, "the merge", "it is Sluice's `_cdc_loaded_at`, and not the source's"},
	{ColumnDocuments, "0.13", withRows, "the merge", "how its table stores MongoDB's documents"},
	{ColumnNumberID, "0.13", withRows, "the merge", "it is an `_id` whose first value was an integer"},
	{ColumnTyping, "0.13", withRows, "the merge", "it is text because it has no type yet, or has outgrown another"},
}

// These are tags of data files.
const (
	TagEncodings = "sluice.encodings"
	TagFilters   = "sluice.filters"
	TagSorted    = "sluice.sorted"
)

// FileTags are the tags of data files in Delta logs.
var FileTags = []Stored{
	{TagEncodings, "0.8", withRows, "all writers", "the class of its encodings"},
	{TagFilters, "0.9", withRows, "all writers", "it has no Bloom filters for numbers"},
	{TagSorted, "0.8", withRows, "maintenance", "a fingerprint of its sort order"},
}

// These are properties of Iceberg tables, and entries in the summaries of their snapshots.
const (
	EntryTable              = "sluice.table"
	EntryLocation           = "sluice.location"
	EntryCopyOf             = "sluice.copy-of"
	EntryCopied             = "sluice.copied"
	EntryLowerCase          = "sluice.lower-case"
	ManifestVectors         = "sluice.vectors"
	EntrySorted             = "sluice.sorted"
	EntryVectorizationOff   = "sluice.vectorization-off"
	EntryKeptSnapshots      = "sluice.keep-snapshots-through"
	EntryPreviousSnapshot   = "sluice.previous-snapshot"
	EntryPreviousLayout     = "sluice.previous-layout"
	EntryPreviousProperties = "sluice.previous-properties"
	EntryPreviousOffsets    = "sluice.previous-offsets"
	SummaryFormat           = "sluice.export-version"
	SummaryReadAt           = "sluice.read-at-ms"
	SummaryWhole            = "sluice.whole-transactions"
	SummaryPlain            = "sluice.plain-encodings"
	SummaryContent          = "sluice.content"
	SummaryHistoryDropped   = "sluice.history-dropped"
	SummaryFollows          = "sluice.follows-version"
	SummaryFirstCommit      = "sluice.first-commit-ms"
)

// IcebergKeys are the properties of Iceberg tables, and the entries in the summaries of their snapshots.
var IcebergKeys = []Stored{
	{EntryTable, "0.3", notInSilver, "publishing", "marks an entry of Sluice"},
	{EntryLocation, "0.6", notInSilver, "publishing", "the URL of its Delta table"},
	{EntryCopyOf, "0.10", notInSilver, "publishing", "the same, if the catalog stores copies"},
	{EntryCopied, "0.10", notInSilver, "publishing", "what was last copied"},
	{EntryLowerCase, "0.11", notInSilver, "publishing", "its columns have lower-case names"},
	{CopiesPrefix, "0.10", notInSilver, "publishing", "begins the directories of its copies"},
	{ManifestVectors, "0.10", notInSilver, "publishing", "identifies a manifest's deletion vectors"},
	{EntrySorted, "0.8", notInSilver, "publishing", "Sluice has set its sort order"},
	{EntryVectorizationOff, "0.8", notInSilver, "publishing", "Sluice has turned off vectorized reads"},
	{EntryKeptSnapshots, "0.7", notInSilver, "publishing", "keeps the previous sink's snapshots"},
	{EntryPreviousSnapshot, "0.7", notInSilver, "publishing", "that sink's last snapshot"},
	{EntryPreviousLayout, "0.7", notInSilver, "publishing", "its layout"},
	{EntryPreviousProperties, "0.7", notInSilver, "publishing", "its properties"},
	{EntryPreviousOffsets, "0.7", notInSilver, "publishing", "its offsets"},
	{SummaryFormat, "0.4", notInSilver, "exports", "the format of a snapshot"},
	{SummaryReadAt, "0.3", notInSilver, "exports", "when the Delta table was read"},
	{SummaryWhole, "0.4", notInSilver, "exports", "the snapshot shows whole transactions"},
	{SummaryPlain, "0.8", notInSilver, "publishing", "its files have only plain encodings"},
	{SummaryContent, "0.6", notInSilver, "publishing", "a digest of its files and schema"},
	{SummaryHistoryDropped, "0.6", notInSilver, "publishing", "the last erasure before it"},
	{SummaryFollows, "0.7", notInSilver, "publishing", "the last Delta version before it"},
	{SummaryFirstCommit, "0.7", notInSilver, "publishing", "the time of its first Delta commit"},
}
