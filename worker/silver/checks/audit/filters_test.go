package audit

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

func dropsOf(conditions ...string) (drops []drop) {
	for _, text := range conditions {
		drops = append(drops, drop{Condition: conditionDigest(text)})
	}
	return drops
}

func TestAReplacementInheritsTheConditionsThatHaveDroppedChanges(t *testing.T) {
	t.Parallel()

	var old mergestate.Findings
	new(stateCache).store(&old, auditState{Drops: dropsOf("a", "c", "d")})
	m := checkWith(t, "", nil).table
	for range 2 {
		InheritDrops(m, old, "a && b && c")
		expect.Equal(t, new(stateCache).load(m.State.Findings).Drops, dropsOf("a", "c"))
		expect.Equal(t, m.Unsaved, true)
	}
}

func TestOnlyRefetchedRowsMakeUpForAFormerFilter(t *testing.T) {
	t.Parallel()

	both := dropsOf("after.a>1", "after.b>1")
	for name, c := range map[string]struct {
		progressKey string
		rows        int
		want        []drop
	}{
		"a reset":              {progress.RefetchedKey("t"), 1, both[1:]},
		"a reset without rows": {progress.RefetchedKey("t"), 0, both},
		"new rows":             {progress.AppendedKey("t", 1), 1, both},
	} {
		merge := checkWith(t, noBronze+"silver.filter=after.b>1", nil)
		merge.auditState.Drops = slices.Clone(both)
		merge.w.Progress = map[string]int64{progress.AppendedKey("t", 0): 5, c.progressKey: 1}
		merge.w.Winners = make([]decide.Winner, c.rows)
		merge.trackFilters()
		expect.Equal(t, merge.auditState.Drops, c.want, name)
	}

	for settings, want := range map[string]string{"": "sluice table rebuild", noBronze: "sluice connector stop c"} {
		text, repair := describeDrops(checkWith(t, settings, nil).table)
		expect.Contains(t, text, "A filter dropped changes")
		expect.Contains(t, repair, want)
	}
}
