package cli

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/silver/table"
)

func TestDryRunSaysWhyRecordsWouldWait(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false format.append.table.field=kind silver.path=silver/${table}")
	s.awaitRows("silver/visits", 9)
	s.awaitRows("silver/others", 3)

	const dryRun, with = "table rebuild silver/visits --dry-run", " topic.override.visits.silver."
	s.run(0, dryRun, "!wait")
	s.run(0, dryRun+with+"columns.types=zip:long"+with+"filter=after.n>2", "!wait")
	s.run(0, dryRun+with+"columns.exclude=zip", "wait in Kafka .* hides more")
	s.run(0, dryRun+with+"columns.computed={'zip':size(after.zip)}", "wait in Kafka .* hides more")
}

func TestNewPartitionsMakeNoRecordsWait(t *testing.T) {
	t.Parallel()
	s := newVisits(t, "bronze.enabled=false silver.columns.mask=ok silver.columns.mask.salt=pepper")
	s.awaitRows("silver/visits", 12)

	s.run(0, "table rebuild silver/visits --dry-run silver.partition.by=kind", "!wait", "!not a column")
	s.run(0, "table rebuild silver/visits --dry-run silver.partition.by=day(ts) silver.columns.types=zap:int,n:int", `"zap".*"ts"`, `!"n"`)
	s.run(0, "connector put visits --patch silver.partition.by=kind")
	s.run(0, "table rebuild silver/visits --dry-run", "!wait")
}

// newFailedRebuild returns a shop whose rebuild with some settings has failed for a missing file, and which has got twelve events since.
func newFailedRebuild(t *testing.T, settings string) *shop {
	s := newVisits(t, "bronze.enabled=false silver.partition.by=kind")
	s.awaitRows("silver/visits", 12)
	s.run(0, "connector stop visits")
	s.until("connector status visits", "STOPPED")
	s.run(0, rebuildVisits+settings)
	s.deleteOthers(s.visitFiles())
	s.run(0, "connector resume visits")
	s.until("connector notices visits", "rebuild-abandoned")

	s.sendVisits(13, 24)
	return s
}

// wantMatches checks how many rows of the kind "visits" meet a condition.
func (s *shop) wantMatches(condition string, n int) {
	s.t.Helper()
	query := "SELECT count(*) AS n FROM silver.visits WHERE kind = 'visits' AND " + condition
	if got := s.page([]string{"sluice", "sql", "-o", "csv", query}); !strings.Contains(got, fmt.Sprintf("n\n%d\n", n)) {
		s.t.Errorf("want %d rows with %s, got %s", n, condition, got)
	}
}

func TestFailedRebuildLeavesTheOldPropertiesButHidesColumns(t *testing.T) {
	t.Parallel()
	s := newFailedRebuild(t, "silver.filter=after.n<5 silver.columns.types=zip:long silver.partition.by=day(at) "+
		"silver.columns.mask=ok silver.columns.mask.salt=pepper")
	s.awaitRows("silver/visits", 24)
	s.wantMatches("zip LIKE '0%'", 18)
	s.wantMatches("ok = 'yes'", 9)

	// The same change is no longer deferred when it is made again.
	s.run(0, "table rebuild silver/visits --reveal --cancel --yes")
	s.run(0, "connector put visits --patch topic.override.visits.silver.partition.by=day(at)")
	s.until("connector notices visits", "conflicts with the current value of silver.partition.by")
}

func TestCommitsDuringACopyDoNotCountAsItsSuccess(t *testing.T) {
	pageAt := func(version int64, receipt string) *tablePage {
		page := &tablePage{}
		page.Version = version
		page.Configuration = map[string]string{table.PropBronze: "false", apitypes.RebuildReceiptProperty: receipt}
		return page
	}

	w := rebuildWatch{before: pageAt(5, "earlier")}
	for receipt, want := range map[string]bool{"earlier": false, "new": true} {
		if got := w.replaced(pageAt(500, receipt)); got != want {
			t.Errorf("with the %s receipt, the table counts as replaced: %t", receipt, got)
		}
	}
}
