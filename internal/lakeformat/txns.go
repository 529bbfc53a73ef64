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
	TxnHidden      = "sluice-hidden1"
	TxnValues      = "sluice-values1/"

	TxnGoldResumable = "sluice-gold1-resumable/"
	TxnGoldDiscards  = "sluice-gold1-discards"
	TxnGoldRebuild   = "sluice-gold1-rebuild"
	TxnGoldClean     = "sluice-gold1-clean/"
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
	{TxnHidden, "0.13", withTable, "rebuilds and gold", "the last rebuild whose earlier versions expire, since they show hidden values"},
	{TxnValues, "0.13", withTable, "the merge", "counts the values without a schema in a column of numbers"},
	{TxnGoldResumable, "0.10", notInSilver, "gold", "the last progress of a writer that knows checkpoints"},
	{TxnGoldDiscards, "0.10", notInSilver, "rebuilds and erasures", "invalidates the checkpoint of a gold table"},
	{TxnGoldRebuild, "0.13", notInSilver, "rebuilds", "the discard with which a gold table was last asked to rebuild"},
	{TxnGoldClean, "0.13", notInSilver, "gold", "the first version without the values that such a rebuild has hidden"},
}

// These are parts of the names of txns that begin with TxnProgress.
const (
	ProgressFrom             = "#from/"
	ProgressTopic            = "#topic/"
	ProgressAgain            = "#again"
	ProgressOffset           = "#offset:"
	ProgressPassed           = "#passed:"
	ProgressOffsets          = "#offsets"
	ProgressFiles            = "#files"
	ProgressRead             = "#read:"
	ProgressCounted          = "#counted"
	ProgressSettled          = "#settled"
	ProgressLetters          = "#letters"
	ProgressAppended         = "#appended:"
	ProgressAppendedID       = "#appended-id:"
	ProgressLate             = "#late:"
	ProgressRefetched        = "#refetched:"
	ProgressTable            = "#table/"
	ProgressViews            = "#views/"
	ProgressSwitch           = "#switch1"
	ProgressAudited          = "#audited1:"
	ProgressFiltered         = "#filtered1:"
	ProgressReviewed         = "#reviewed1:"
	ProgressDeleted          = "#deleted1:"
	ProgressSources          = "#sources1:"
	ProgressCopyInput        = "#copy:input"
	ProgressCopyFiles        = "#copy:files"
	ProgressCopySince        = "#copy:since"
	ProgressCopyUntil        = "#copy:until"
	ProgressCopyPosition     = "#copy:position"
	ProgressCopyRows         = "#copy:rows"
	ProgressCopyKept         = "#copy:kept"
	ProgressCopyRepeated     = "#copy:repeated"
	ProgressCopyInBronze     = "#copy:in-bronze"
	ProgressCopyFiltered     = "#copy:filtered"
	ProgressCopyExpired      = "#copy:expired"
	ProgressCopyNewRetention = "#copy:new-retention"
	ProgressCopyMissing      = "#copy:missing"
	ProgressRegained         = "#regained1:"
)

// ProgressKeys are the numbers that a sink commits with its progress.
var ProgressKeys = []Stored{
	{ProgressFrom, "0.2", withTable, "the merge", "numbers the bronze tables that a path has had"},
	{ProgressTopic, "0.2", withTable, "the merge", "the last of them that a Kafka topic has fed"},
	{ProgressAgain, "0.1", withTable, "the merge", "progress that has started over"},
	{ProgressOffset, "0.4", withRows, "the table task", "the merged offset of a partition"},
	{ProgressPassed, "0.6", withRows, "the table task", "the same for one of many tables"},
	{ProgressOffsets, "0.4", withRows, "the table task", "the bronze version of those offsets"},
	{ProgressFiles, "0.1", untilUndo, "the table task", "the version of a backlog, whose merged rows `#VERSION` counts"},
	{ProgressRead, "0.4", untilUndo, "the table task", "the highest offset read from a backlog"},
	{ProgressCounted, "0.4", untilUndo, "the table task", "the rows read from backlogs"},
	{ProgressSettled, "0.4", untilUndo, "the table task", "that count when the merged offsets last moved"},
	{ProgressLetters, "0.3", untilUndo, "the table task", "the last retry of dead letters"},
	{ProgressAppended, "0.6", Fate{Replaced, Kept}, "the merge", "the offset after the highest appended record"},
	{ProgressAppendedID, "0.7", withTable, "the merge", "the Kafka topic of those offsets"},
	{ProgressLate, "0.7", withTable, "the merge", "counts appends below that offset"},
	{ProgressRefetched, "0.7", withTable, "resets and undos", "counts commits of records that were fetched again"},
	{ProgressTable, "0.1", notInSilver, "sinks", "lists one of a topic's many tables"},
	{ProgressViews, "0.2", notInSilver, "the table task", "the views or routes for which the progress is valid"},
	{ProgressSwitch, "0.11", notInSilver, "the table task", "even while the progress depends on an unfinished rebuild"},
	{ProgressAudited, "0.8", notInSilver, "the table task", "a table whose audit has waited"},
	{ProgressFiltered, "0.8", notInSilver, "the table task", "a filter that has dropped a change"},
	{ProgressReviewed, "0.13", notInSilver, "the table task", "the settings with which no table needs a correction"},
	{ProgressDeleted, "0.7", notInSilver, "the table task", "the last delete of a partition"},
	{ProgressSources, "0.7", notInSilver, "the table task", "counts a topic's source tables, up to two"},
	{ProgressCopyInput, "0.7", inReplacement, "rebuilds", "a digest of what the copy depends on"},
	{ProgressCopyFiles, "0.7", inReplacement, "rebuilds", "a digest of the old table's files"},
	{ProgressCopySince, "0.8", inReplacement, "rebuilds", "the version after which files are copied"},
	{ProgressCopyUntil, "0.8", inReplacement, "rebuilds", "the version up to which they are copied"},
	{ProgressCopyPosition, "0.7", inReplacement, "rebuilds", "the next row to copy"},
	{ProgressCopyRows, "0.7", inReplacement, "rebuilds", "rows taken from the old table"},
	{ProgressCopyKept, "0.8", inReplacement, "rebuilds", "rows kept"},
	{ProgressCopyRepeated, "0.8", inReplacement, "rebuilds", "rows with a repeated key"},
	{ProgressCopyInBronze, "0.8", inReplacement, "rebuilds", "rows that bronze restores"},
	{ProgressCopyFiltered, "0.8", inReplacement, "rebuilds", "rows filtered out"},
	{ProgressCopyExpired, "0.8", inReplacement, "rebuilds", "rows that had expired"},
	{ProgressCopyNewRetention, "0.8", inReplacement, "rebuilds", "rows that a new retention drops"},
	{ProgressCopyMissing, "0.8", inReplacement, "rebuilds", "rows of missing files"},
	{ProgressRegained, "0.9", withTable, "undos", "the next row to take back after a failure"},
}
