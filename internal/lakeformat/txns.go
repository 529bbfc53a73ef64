package lakeformat

// These are the names, or the beginnings of the names, of txns.
const (
	TxnProgress    = "sluice/"
	TxnBegin       = "sluice-begin/"
	TxnGeneration  = "sluice-generation/"
	TxnShortened   = "sluice-shortened1/"
	TxnAmended     = "sluice-amended"
	TxnSurvivor    = "sluice-survivor1/"
	TxnRestored    = "sluice-restored/"
	TxnStart       = "sluice-start1/"
	TxnReset       = "sluice-reset1/"
	TxnSwitches    = "sluice-offsets1/switches"
	TxnDeadLetters = "sluice-dead/"
	TxnLetterState = "sluice-letters/"
	TxnPause       = "sluice-hold1/until"
	TxnRelease     = "sluice-hold1/released"
	TxnReplaced    = "sluice-anew/"
	TxnFenced      = "sluice-rebuild1-fenced/"
	TxnDeferred    = "sluice-rebuild1-deferred/"
	TxnUndo        = "sluice-undo1/"
	TxnLoadTime    = "sluice-loaded1"

	TxnGoldResumable = "sluice-gold1-resumable/"
	TxnGoldDiscards  = "sluice-gold1-discards"
)

// Txns are the counters in Delta logs. A txn never falls and is never removed, so one that is restored continues under a new name.
var Txns = []Stored{
	{TxnProgress, "0.1", withRows, "connectors", "offsets, topic IDs, merged versions, the merge state and gold's clock"},
	{TxnBegin, "0.3", notInSilver, "bronze", "expired records and gaps"},
	{TxnGeneration, "0.4", notInSilver, "bronze", "the generations of a recreated topic"},
	{TxnShortened, "0.9", notInSilver, "bronze", "a partition has become shorter"},
	{TxnAmended, "0.9", notInSilver, "bronze", "the last version with rows that were amended since"},
	{TxnSurvivor, "0.4", notInSilver, "bronze", "a silver table has rows that bronze has lost"},
	{TxnRestored, "0.3", notInSilver, "`events restore`", "the former ID of a restored topic"},
	{TxnStart, "0.7", notInSilver, "`silver.continue`", "the offsets of the takeover"},
	{TxnReset, "0.6", notInSilver, "resets and undos", "the offsets to fetch again"},
	{TxnSwitches, "0.7", notInSilver, "sinks", "counts the changes of `bronze.enabled`"},
	{TxnDeadLetters, "0.1", notInSilver, "sinks", "the offsets of dead letters"},
	{TxnLetterState, "0.3", notInSilver, "`connector letters`", "the current state of dead letters"},
	{TxnPause, "0.7", withTable, "the merge", "until when other writers pause"},
	{TxnRelease, "0.7", withTable, "the merge", "ends that pause"},
	{TxnReplaced, "0.2", withTable, "rebuilds, undos and gold", "all rows were replaced"},
	{TxnFenced, "0.8", withTable, "rebuilds", "a rebuild was discarded"},
	{TxnDeferred, "0.8", notInSilver, "rebuilds", "a table may have deferred settings"},
	{TxnUndo, "0.8", notInSilver, "undos", "the offsets were reset for an undo"},
	{TxnLoadTime, "0.10", withTable, "the merge", "the latest `_cdc_loaded_at`, in milliseconds"},
	{TxnGoldResumable, "0.10", notInSilver, "gold", "the last progress of a writer that knows checkpoints"},
	{TxnGoldDiscards, "0.10", notInSilver, "rebuilds and erasures", "invalidates the checkpoint of a gold table"},
}

// These are parts of the names of txns that begin with TxnProgress.
const (
	FeedFrom             = "#from/"
	FeedTopic            = "#topic/"
	FeedAgain            = "#again"
	FeedOffset           = "#offset:"
	FeedPassed           = "#passed:"
	FeedOffsets          = "#offsets"
	FeedFiles            = "#files"
	FeedRead             = "#read:"
	FeedCounted          = "#counted"
	FeedSettled          = "#settled"
	FeedLetters          = "#letters"
	FeedAppended         = "#appended:"
	FeedAppendedID       = "#appended-id:"
	FeedLate             = "#late:"
	FeedRefetched        = "#refetched:"
	FeedTable            = "#table/"
	FeedViews            = "#views/"
	FeedSwitch           = "#switch1"
	FeedAudited          = "#audited1:"
	FeedFiltered         = "#filtered1:"
	FeedDeleted          = "#deleted1:"
	FeedSources          = "#sources1:"
	FeedCopyInput        = "#copy:input"
	FeedCopyFiles        = "#copy:files"
	FeedCopySince        = "#copy:since"
	FeedCopyUntil        = "#copy:until"
	FeedCopyPosition     = "#copy:position"
	FeedCopyRows         = "#copy:rows"
	FeedCopyKept         = "#copy:kept"
	FeedCopyRepeated     = "#copy:repeated"
	FeedCopyInBronze     = "#copy:in-bronze"
	FeedCopyFiltered     = "#copy:filtered"
	FeedCopyExpired      = "#copy:expired"
	FeedCopyNewRetention = "#copy:new-retention"
	FeedCopyMissing      = "#copy:missing"
	FeedRegained         = "#regained1:"
)

// Feeds are the numbers that a sink commits with its progress.
var Feeds = []Stored{
	{FeedFrom, "0.2", withTable, "the merge", "numbers the bronze tables that a path has had"},
	{FeedTopic, "0.2", withTable, "the merge", "the last of them that a Kafka topic has fed"},
	{FeedAgain, "0.1", withTable, "the merge", "progress that has started over"},
	{FeedOffset, "0.4", withRows, "the table task", "the merged offset of a partition"},
	{FeedPassed, "0.6", withRows, "the table task", "the same for one of many tables"},
	{FeedOffsets, "0.4", withRows, "the table task", "the bronze version of those offsets"},
	{FeedFiles, "0.1", untilUndo, "the table task", "the version of a backlog, whose merged rows `#VERSION` counts"},
	{FeedRead, "0.4", untilUndo, "the table task", "the highest offset read from a backlog"},
	{FeedCounted, "0.4", untilUndo, "the table task", "the rows read from backlogs"},
	{FeedSettled, "0.4", untilUndo, "the table task", "that count when the merged offsets last moved"},
	{FeedLetters, "0.3", untilUndo, "the table task", "the last retry of dead letters"},
	{FeedAppended, "0.6", Fate{Replaced, Kept}, "the merge", "the offset after the highest appended record"},
	{FeedAppendedID, "0.7", withTable, "the merge", "the Kafka topic of those offsets"},
	{FeedLate, "0.7", withTable, "the merge", "counts appends below that offset"},
	{FeedRefetched, "0.7", withTable, "resets and undos", "counts commits of records that were fetched again"},
	{FeedTable, "0.1", notInSilver, "sinks", "lists one of a topic's many tables"},
	{FeedViews, "0.2", notInSilver, "the table task", "the views or routes for which the progress is valid"},
	{FeedSwitch, "0.11", notInSilver, "the table task", "even while the progress depends on an unfinished rebuild"},
	{FeedAudited, "0.8", notInSilver, "the table task", "a table whose audit has waited"},
	{FeedFiltered, "0.8", notInSilver, "the table task", "a filter that has dropped a change"},
	{FeedDeleted, "0.7", notInSilver, "the table task", "the last delete of a partition"},
	{FeedSources, "0.7", notInSilver, "the table task", "counts a topic's source tables, up to two"},
	{FeedCopyInput, "0.7", inReplacement, "rebuilds", "a digest of what the copy depends on"},
	{FeedCopyFiles, "0.7", inReplacement, "rebuilds", "a digest of the old table's files"},
	{FeedCopySince, "0.8", inReplacement, "rebuilds", "the version after which files are copied"},
	{FeedCopyUntil, "0.8", inReplacement, "rebuilds", "the version up to which they are copied"},
	{FeedCopyPosition, "0.7", inReplacement, "rebuilds", "the next row to copy"},
	{FeedCopyRows, "0.7", inReplacement, "rebuilds", "rows taken from the old table"},
	{FeedCopyKept, "0.8", inReplacement, "rebuilds", "rows kept"},
	{FeedCopyRepeated, "0.8", inReplacement, "rebuilds", "rows with a repeated key"},
	{FeedCopyInBronze, "0.8", inReplacement, "rebuilds", "rows that bronze restores"},
	{FeedCopyFiltered, "0.8", inReplacement, "rebuilds", "rows filtered out"},
	{FeedCopyExpired, "0.8", inReplacement, "rebuilds", "rows that had expired"},
	{FeedCopyNewRetention, "0.8", inReplacement, "rebuilds", "rows that a new retention drops"},
	{FeedCopyMissing, "0.8", inReplacement, "rebuilds", "rows of missing files"},
	{FeedRegained, "0.9", withTable, "undos", "the next row to take back after a failure"},
}
