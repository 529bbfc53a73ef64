package checks

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

func TestEachLossCountsOnce(t *testing.T) {
	first, second := Loss{Version: 4, Cause: "a", Rows: 10}, Loss{Version: 9, Cause: "b", Rows: 3}
	var findings mergestate.Findings
	var changes []bool
	for _, found := range [][]Loss{{first}, {first}, {first, second}, {second}} {
		changes = append(changes, NoteLosses(&findings, found))
	}

	const golden = `{"version":9,"cause":"b","rows":13}`
	if stored, _ := findings.Get("missing-rows1", ""); stored.Text != golden || !slices.Equal(changes, []bool{true, false, true, false}) {
		t.Errorf("the table stores %s after the changes %v, want %s", stored.Text, changes, golden)
	}
}

func TestLostRowsAreReportedUntilAllAreFetchedAgainEvenAfterARebuild(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, appends+noBronze)
	var old mergestate.Findings
	expect.Equal(t, InheritLosses(&wt.table.State.Findings, old), false)
	for version := range int64(2) {
		NoteLosses(&old, []Loss{{Version: version + 1, Cause: "FSCK", Rows: 50}})
		expect.Equal(t, InheritLosses(&wt.table.State.Findings, old), true)
	}

	for _, step := range []struct{ progressKey, want string }{
		{progress.AppendedKey("t", 0), "missing 100 of its rows: FSCK."},
		{progress.RefetchedKey("t"), "missing 40 of its rows"},
		{progress.RefetchedKey("t"), "[]"},
	} {
		w := workOn(wt, "a")
		w.Progress = map[string]int64{step.progressKey: 1}
		w.Winners = make([]decide.Winner, 60)
		wt.Look(t.Context(), w)
		commit(w)
		expect.Contains(t, fmt.Sprint(shown(wt)), step.want)
	}
}

func TestATableThatWasSetBackHasItsNoticeAtOnce(t *testing.T) {
	t.Parallel()

	wt := watcherWith(t, "")
	wt.ReportLostRows("a RESTORE")
	wt.ReportLostRows("a RESTORE")

	n := wt.reporter.(*notice.List).All()[0]
	expect.Equal(t, n.Key, notice.Key{Kind: kindLostRows, Table: "s"})
	expect.Equal(t, []any{n.Text, expect.WithoutAdvice(n.Repair), n.Reopens, n.Count}, []any{LostRows("a RESTORE").Text, wt.rebuild(), true,
		int64(1)})
}

func TestALossWithoutACountIsInheritedOnce(t *testing.T) {
	t.Parallel()

	var rebuilt mergestate.Findings
	for _, cause := range []string{"FSCK", "a RESTORE"} {
		old := mergestate.Findings{LostRows(cause)}
		expect.Equal(t, InheritLosses(&rebuilt, old), true, cause)
		expect.Equal(t, InheritLosses(&rebuilt, old), false, cause)
	}
}
