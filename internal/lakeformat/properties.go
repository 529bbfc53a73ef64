package lakeformat

// These are properties of Delta tables.
const (
	PropKeys              = "sluice.keys"
	PropKeyMask           = "sluice.keys.mask"
	PropKeyMaskList       = "sluice.keys.mask.list"
	PropSalt              = "sluice.mask.fingerprint"
	PropSequence          = "sluice.sequence.by"
	PropSequenceTimes     = "sluice.sequence.times"
	PropHistoryTimes      = "sluice.history.times"
	PropRules             = "sluice.rules"
	PropAppend            = "sluice.append"
	PropTransformConfigs  = "sluice.append.recipes"
	PropTypeMap           = "sluice.types"
	PropFieldIDs          = "sluice.field-ids"
	PropSort              = "sluice.sort"
	PropOwnCatalog        = "sluice.catalog.own"
	PropManaged           = "sluice.properties"
	PropBronze            = "sluice.bronze"
	PropContinued         = "sluice.continue"
	PropKeptFieldIDs      = "sluice.continue.field-ids"
	PropVersionsMax       = "sluice.versions.max"
	PropVersionsRetention = "sluice.versions.retention.ms"
	PropVersionsConnector = "sluice.versions.connector"
	PropErasedVersions    = "sluice.versions.erased"
	PropHistoryDropped    = "sluice.history.dropped"
	PropFence             = "sluice.fence"
	PropRetention         = "sluice.retention1"
	PropRefusedRetention  = "sluice.retention1.refused"
	PropRefusedFilter     = "sluice.rebuild1.refused-filter"
	PropRefusedTypes      = "sluice.rebuild1.refused-types"
	PropRebuilding        = "sluice.rebuilding"
	PropRebuildOrder      = "sluice.rebuild1.order"
	PropDeferred          = "sluice.rebuild1.deferred"
	PropRebuildReceipt    = "sluice.rebuild1.receipt"
	PropRebuildOrigin     = "sluice.rebuild1.origin"
	PropUndo              = "sluice.rebuild1.undo"
	PropUndoFailure       = "sluice.rebuild1.undo-failure"
	PropRecipe            = "sluice.recipe1"
	PropChosenKey         = "sluice.keys.chosen1"
	PropRestorePoint      = "sluice.point1"
	PropPace              = "sluice.pace"
	PropGoldQuery         = "sluice.gold.query"
	PropGoldDialect       = "sluice.gold.dialect"
	PropGoldSources       = "sluice.gold.sources"
	PropGoldStar          = "sluice.gold.star"
	PropGoldConnector     = "sluice.gold.connector"
	PropGoldPath          = "sluice.gold.path"
)

// Properties are the properties of Delta tables.
var Properties = []Stored{
	{PropKeys, "0.1", withRows, "the merge", "the key columns"},
	{PropKeyMask, "0.1", withRows, "the merge", "how the key columns are masked, and since 0.12 whether keys are hashed with a salt"},
	{PropKeyMaskList, "0.10", withRows, "the merge", "in a table without a key, that value and the masks that it stands for"},
	{PropSalt, "0.6", withRows, "the merge", "a fingerprint of the masks' salt"},
	{PropSequence, "0.1", withRows, "the merge", "the columns that order changes"},
	{PropSequenceTimes, "0.7", withRows, "the merge", "those columns compare text as times"},
	{PropHistoryTimes, "0.12", withRows, "the merge and rebuilds", "the history, or its replacement, takes its times from the first of them"},
	{PropRules, "0.13", withRows, "the merge", "the version of the rules that match rows without a key, and order rows by columns"},
	{PropAppend, "0.6", withRows, "the merge", "the table is appended"},
	{PropTransformConfigs, "0.7", withRows, "the merge", "the settings with which its rows were made"},
	{PropTypeMap, "0.5", withRows, "the merge", "the mapping of whole types"},
	{PropFieldIDs, "0.6", withRows, "the merge", "the version of derived field IDs"},
	{PropSort, "0.8", withRows, "the merge", "the sort order"},
	{PropOwnCatalog, "0.6", withRows, "the merge", "the sink has its own catalog"},
	{PropManaged, "0.5", withRows, "connectors", "which properties the connector has set"},
	{PropBronze, "0.7", untilUndo, "the merge", "`false` if bronze may lack rows"},
	{PropContinued, "0.7", untilUndo, "`silver.continue`", "the table that this one continues"},
	{PropKeptFieldIDs, "0.7", withRows, "`silver.continue`", "that table's field IDs, which a replacement inherits"},
	{PropVersionsMax, "0.4", withTable, "maintenance", "how many versions are kept"},
	{PropVersionsRetention, "0.4", withTable, "maintenance", "how long versions are kept"},
	{PropVersionsConnector, "0.4", withTable, "maintenance", "the connector that has set those two"},
	{PropErasedVersions, "0.4", withTable, "erasures", "the versions that the last erasure deleted"},
	{PropHistoryDropped, "0.3", withTable, "erasures", "changes before old versions are deleted"},
	{PropFence, "0.6", withTable, "erasures and undos", "refuses writers with an earlier configuration"},
	{PropRetention, "0.8", withRows, "the table task", "the retention that was last applied"},
	{PropRefusedRetention, "0.8", withRows, "rebuilds", "the retention of a failed rebuild"},
	{PropRefusedFilter, "0.8", withRows, "rebuilds", "the filter of a failed rebuild"},
	{PropRefusedTypes, "0.8", withRows, "rebuilds", "the types of a failed rebuild"},
	{PropRebuilding, "0.7", untilSwitch, "rebuilds and undos", "writers must pause"},
	{PropRebuildOrder, "0.8", untilSwitch, "rebuilds", "what was requested"},
	{PropDeferred, "0.8", untilSwitch, "rebuilds", "the settings that wait for the switch"},
	{PropRebuildReceipt, "0.8", afterRebuild, "rebuilds", "the last rebuild's counts of rows"},
	{PropRebuildOrigin, "0.8", afterRebuild, "rebuilds", "what an undo returns to"},
	{PropUndo, "0.8", Fate{Replaced, Replaced}, "undos", "the progress of an undo"},
	{PropUndoFailure, "0.9", untilSwitch, "undos", "why the last undo has failed"},
	{PropRecipe, "0.13", withRows, "the table task", "digests of the settings that its rows have had, and the corrections that were tried"},
	{PropChosenKey, "0.13", withRows, "rebuilds", "the key or the shard that a correction has chosen"},
	{PropRestorePoint, "0.9", notInSilver, "sinks", "the point to which a topic can return, in its offsets table"},
	{PropPace, "0.2", notInSilver, "bronze", "commits are paced by their price"},
	{PropGoldQuery, "0.2", notInSilver, "gold", "the query"},
	{PropGoldDialect, "0.4", notInSilver, "gold", "its SQL dialect"},
	{PropGoldSources, "0.2", notInSilver, "gold", "the tables that it reads"},
	{PropGoldStar, "0.3", notInSilver, "gold", "the columns that `*` stands for"},
	{PropGoldConnector, "0.2", notInSilver, "gold", "the table's connector"},
	{PropGoldPath, "0.2", notInSilver, "gold", "the table's path"},
}
