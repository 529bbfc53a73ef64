package arch

import (
	"go/ast"
	"testing"

	"sluice.io/sluice/internal/notice"
)

// noticeTests names, for each kind of notice, a test that brings about its cause.
var noticeTests = map[string]string{
	"bronze-expired":             "cmd/sluice/node.TestIncidents",
	"bronze-gap":                 "cmd/sluice/node.TestIncidents",
	"catalog-credentials":        "cmd/sluice/node.TestRefusedDataPathIsANotice",
	"catalog-overwritten":        "cmd/sluice/node.TestPublishedTablesFollowTheLake",
	"catalog-disturbed":          "internal/lake/iceberg/publisher.TestAVanishedEntryNeedsAttention",
	"catalog-history-short":      "cmd/sluice/node.TestAppendedTableTellsStreamsHowFarItReaches",
	"catalog-incomplete":         "cmd/sluice/node.TestCatalogThatRefusesIsANotice",
	"column-emptied":             "worker/sink.TestAnEmptiedColumnHasANoticeUntilASnapshotArrives",
	"column-erased":              "worker/erase.TestNoticeSaysHowToStoreAnErasedColumnAgain",
	"column-held":                "worker/erase.TestANewTenantWaitsAndLosesNoValue",
	"column-limit":               "worker/silver.TestFieldsBeyondTheColumnLimitAreRescued",
	"column-lost":                "cmd/sluice/node.TestGoldWatchesItsInputs",
	"column-renamed":             "worker/silver.TestOneCommandJoinsARenamedColumn",
	"column-unknown":             "worker/sink/tabletask.TestNamesThatMatchNoColumn",
	"credentials-sent-elsewhere": "cmd/sluice/node.TestCredentialsOfTheNodeStayAtHome",
	"database-unchecked":         "worker/sink/checks/dbcheck.TestAnUnreachableDatabaseIsOnlyANotice",
	"dead-letters":               "cmd/sluice/node.TestIncidents",
	"dead-letters-retry":         "worker.TestIdleTablesMissNothing",
	"disk-nearly-full":           "worker.TestNearlyFullDiskRaisesNotice",
	"encrypted-fields":           "connectors/schemaregistry.TestEncryptedFields",
	"erasure-incomplete":         "worker/erase.TestFormerNamesOfAColumn",
	"erasure-waits":              "cmd/sluice/node.TestEraseWaitsForGold",
	"event-type-unknown":         "connectors/cdc/events.TestNoticesOfModels",
	"event-value-missing":        "connectors/cdc/events.TestAGapHasANoticeUntilItsReadModelChanges",
	"event-keys-missing":         "cmd/sluice/node.TestAStoreWithoutItsKeysNeedsAttention",
	"events-lost":                "cmd/sluice/node.TestStartOfTheLogIsDeleted",
	"events-overwritten":         "worker/silver.TestAppendedEventsInTableWithKey",
	"file-missing":               "cmd/sluice/node.TestIncidents",
	"heartbeats-stopped":         "cmd/sluice/node.TestHeartbeatsStop",
	"input-abandoned":            "worker/controlplane.TestATableThatItsSourceNoLongerReadsIsAbandoned",
	"keys-collide":               "worker/silver.TestCollidingKeys",
	"lake-missing":               "cmd/sluice/node/clusterstate.TestAClusterWaitsForItsLake",
	"large-values-lost":          "worker/silver.TestLargeValuesThatArriveAsNull",
	"mask-lost":                  "worker/silver.TestLostMaskStaysUntilItIsApplied",
	"memory-exceeded":            "worker.TestANodeReportsThatItExceedsItsMemory",
	"old-versions":               "worker/sink/retention.TestNoticeOffersTheLimit",
	"order-as-text":              "worker/silver.TestTextThatSortsDifferentlyIsANoticeWithAFix",
	"outbox-envelope-unclear":    "connectors/cdc/outbox.TestColumns",
	"outbox-row-skipped":         "worker/eventstore/relay.TestRowsBeforeABadOne",
	"outbox-rows-lost":           "worker/eventstore/relay.TestLostRowsNeedAttention",
	"override-reveals":           "worker/silver.TestATopicsOwnListThatShowsAHiddenColumnIsReported",
	"override-unused":            "cmd/sluice/cli.TestSettingsForOneTable",
	"personal-data-unprotected":  "connectors/cdc/events.TestNoticesOfModels",
	"properties-ignored":         "cmd/sluice/node.TestLakehouseSinkWarnsAboutIcebergProperties",
	"query-fails":                "cmd/sluice/node.TestGoldThatFailsOnAValue",
	"rebuild-abandoned":          "cmd/sluice/node.TestIncidents",
	"rebuild-needed":             "cmd/sluice/cli.TestTableWaitsForItsRebuild",
	"rebuild-running":            "cmd/sluice/cli.TestCancelRebuild",
	"records-unrouted":           "cmd/sluice/node.TestRecordsWithoutARouteAreCounted",
	"retention-shortened":        "cmd/sluice/tests/scenarios.TestOperatorStories",
	"rows-lost":                  "cmd/sluice/node.TestIncidents",
	"schema-changed":             "worker/silver.TestWhichSchemaChangesNeedAttention",
	"schemas-missing":            "worker/silver.TestNoticeOfMissingSchemasEnds",
	"schemas-unopened":           "worker/sink.TestUnopenedSchemasInATableOfPayloadsAreReported",
	"secret-provider-unknown":    "cmd/sluice/node.TestUnknownProviders",
	"snapshot-due":               "cmd/sluice/tests/scenarios.TestSnapshotStories",
	"snapshot-running":           "worker/silver.TestKeylessTableReportsTheRowsOfTwoSnapshots",
	"sort-blocked":               "worker/silver.TestSortReportsColumnsThatItCannotUse",
	"sort-running":               "worker/silver.TestSortTakesOldPartitionsNewestFirst",
	"source-copy-blocked":        "worker/source.TestABlockedCopyIsPutOffForTwiceAsLongEachTime",
	"source-deleted":             "worker/controlplane.TestReadersLearnThatATopicHasLostItsSource",
	"source-held-up":             "worker/source.TestALogThatTheServerHoldsBackIsANotice",
	"source-log-lost":            "worker/source.TestAGapIsFollowedByCopiesOfAllTables",
	"source-log-retained":        "worker/source.TestRetainedLogIsANoticeFromAGiBOrHalfTheLimit",
	"source-no-tables":           "worker/source.TestASourceWithoutTablesSaysSo",
	"source-statement-logged":    "worker/source.TestALoggedStatementIsRepairedByDifference",
	"source-table-differs":       "worker/source/reverify.TestADifferenceThatAUserFindsIsANotice",
	"source-table-gone":          "worker/source.TestATableThatLeavesTheSelectionIsANoticeUntilItIsBack",
	"source-table-incomplete":    "worker/source.TestAWarningAboutATableIsANoticeUntilItsCauseEnds",
	"source-table-skipped":       "worker/source.TestATableWithAProblemIsSkippedUntilItIsFixed",
	"source-table-stale":         "worker/source.TestAChangeWithoutEventsIsANoticeIfNoCopyIsAllowed",
	"source-value-changed":       "worker/source.TestAChangedValueIsNoticedUntilACopyLacksIt",
	"standby-missing":            "cmd/sluice/node.TestInformationAlarmsNobody",
	"state-lost":                 "worker/gold.TestTableWithoutItsStateHasANotice",
	"sweep-waits":                "worker/silver.TestSweepEndsWithItsCause",
	"table-has-two-clusters":     "cmd/sluice/node/clusterstate.TestConflictEndsWithItsCause",
	"table-has-two-writers":      "worker/controlplane.TestOverlapThatExists",
	"table-renamed":              "worker/silver.TestOneCommandJoinsARenamedTable",
	"time-unreadable":            "worker/silver.TestUnreadableTimesAreANoticeWithAFix",
	"time-unset":                 "worker/silver/checks.TestTheNoticeOfAFindingFollowsTheConfiguration",
	"tombstones-ignored":         "worker/sink.TestTombstonesUnderUpserts",
	"topic-gone":                 "worker.TestTopicThatAPatternNoLongerFinds",
	"topic-unfinished":           "cmd/sluice/tests/simulation.TestTheBacklogOfARemovedTopic",
	"transaction-open":           "cmd/sluice/node.TestIncidents",
	"transactions-behind":        "worker/source/barriercoordinator.TestASourceWithoutMarksIsReported",
	"type-not-applied":           "worker/silver.TestSchemaChangesAreNoticesAndHistory",
	"unmasked-fields":            "connectors/schemaregistry.TestMaskedFields",
	"value-rescued":              "worker/silver.TestSchemaChangesAreNoticesAndHistory",
	"values-readable":            "worker/silver.TestNewMaskOnExistingRows",
	"versions-expired":           "worker/sink/retention.TestNearlyFullDisk",
}

func TestEachKindOfNoticeHasATest(t *testing.T) {
	exists := map[string]bool{}
	for _, s := range sources(t) {
		for _, declaration := range s.file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && s.test {
				exists[s.pkg+"."+f.Name.Name] = true
			}
		}
	}

	for _, kind := range notice.Kinds() {
		if name := noticeTests[kind.Name]; !exists[name] {
			t.Errorf("the test %q of the notice %s does not exist: name one in noticeTests that opens and clears it.", name, kind.Name)
		}
	}
}
