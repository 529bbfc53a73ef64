package admin

import (
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// withState returns a table whose state has the sources a and b.
func withState(t *testing.T, properties map[string]string) *delta.Table {
	merged, st := tableOf(t, properties), mergestate.New()
	st.Lineages.Source("a")
	st.Lineages.Raise("b")

	c := merged.NewCommit(merged.Cached())
	id := progress.Of(merged.Cached(), "c").StateID()
	expect.NoError(t, replaceState(t.Context(), mergestate.NewStore(merged.Bucket(), "s"), c, id, -1, st))
	expect.NoError(t, c.Do(t.Context()).Err)
	return merged
}

func lastCommit(t *testing.T, of *delta.Table) (info *delta.CommitInfo) {
	version := expect.Must(of.Snapshot(t.Context())).Version
	for e, err := range of.Commits(t.Context(), version, version) {
		expect.NoError(t, err)
		info = e.CommitInfo
	}
	return info
}

func TestANewEpochIsForOneSourceOrForAll(t *testing.T) {
	t.Parallel()

	for source, want := range map[string]string{"": "map[a:2 b:3]", "b": "map[b:3]"} {
		merged := withState(t, nil)
		expect.Prints(t, expect.Must(RaiseEpoch(t.Context(), merged.Bucket(), "s", "c", source)), want)
		expect.Equal(t, lastCommit(t, merged).OperationParameters["epoch of b"], "3")
	}
}

func TestASequenceRulesOutEpochsOnlyInATableWithAKey(t *testing.T) {
	t.Parallel()

	for keys, want := range map[string]string{table.EncodeKeys(nil): "", table.EncodeKeys([]string{"n"}): "silver.sequence.by=n"} {
		merged := withState(t, map[string]string{table.PropKeys: keys, table.PropSequence: "n"})
		_, err := RaiseEpoch(t.Context(), merged.Bucket(), "s", "c", "")
		expect.Error(t, err, want, keys)
	}
}

func TestAPurgeCommitsOnlyIfAFailedCommitHasLeftAState(t *testing.T) {
	t.Parallel()

	merged := withState(t, nil)
	expect.NoError(t, PurgeStates(t.Context(), merged))
	expect.Equal(t, merged.Cached().Version, 1)

	abandoned := merged.NewCommit(merged.Cached())
	expect.Must(raiseEpochs(t.Context(), merged.Cached(), abandoned, "c", ""))
	expect.NoError(t, PurgeStates(t.Context(), merged))
	expect.Equal(t, lastCommit(t, merged).Operation, "ERASE")
}
