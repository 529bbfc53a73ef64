package silver

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestATableStartsOverAtAGenerationOnlyIfItLosesNothing(t *testing.T) {
	t.Parallel()

	const history = "silver.scd.type=2"
	for name, c := range map[string]struct {
		settings, topic, generation string
		replacesRows, want          bool
	}{
		"current rows":                   {"", "t", "1-4-0", true, true},
		"another topic":                  {"", "u", "1-5-0", false, false},
		"an empty history":               {history, "t", "1-5-0", false, true},
		"a history with rows":            {history, "t", "1-5-0", true, false},
		"a history that gets older rows": {history, "t", "1-4-0", false, false},
	} {
		m := withoutTable(t, "cdc.format=debezium "+c.settings)
		m.ReplacesRows = c.replacesRows
		from := &connectors.Record{Topic: c.topic, Headers: []connectors.Header{{Key: logpos.HeaderGeneration, Value: []byte(c.generation)}}}
		batches := packBatches([]Batch{{}, {Changes: []connectors.Change{{Kind: connectors.RowChange, Op: connectors.Insert, Record: from}}}})
		expect.Equal(t, m.mayStartOver("t", logpos.Place{Log: 1, Commit: 5}, batches), c.want, name)
	}
}

func TestAMigrationNeedsTheOldStateOnlyIfATableHidesColumns(t *testing.T) {
	t.Parallel()

	const masked = "silver.columns.mask=n"
	expect.NoError(t, withoutTable(t, masked).requireFormerColumns(t.Context(), oldTable{}))

	m := dueToBeSorted(t, 100)
	expect.NoError(t, m.requireFormerColumns(t.Context(), oldTable{}))

	m.Config = sinkWith(masked)
	expect.NoError(t, m.requireFormerColumns(t.Context(), oldTable{state: mergestate.New()}))
	expect.Error(t, m.requireFormerColumns(t.Context(), oldTable{}), "s cannot be read")
}

func TestANewTableWaitsForTheFirstRecordOfItsGeneration(t *testing.T) {
	t.Parallel()

	existing := dueToBeSorted(t, 100)
	for name, c := range map[string]struct {
		change func(*mergeAttempt)
		waits  bool
	}{
		"older records":     {func(*mergeAttempt) {}, true},
		"a migration":       {func(a *mergeAttempt) { a.Superseded, a.merger.Migrating = false, true }, true},
		"no generation":     {func(a *mergeAttempt) { a.Superseded = false }, false},
		"a changed state":   {func(a *mergeAttempt) { a.StateChanged = true }, false},
		"known columns":     {func(a *mergeAttempt) { a.merger.Columns = existing.Columns }, false},
		"an existing table": {func(a *mergeAttempt) { a.merger.Delta = existing.Delta }, false},
	} {
		a := withoutTable(t, "").newAttempt()
		a.Superseded = true
		c.change(a)
		expect.Equal(t, a.beforeGeneration(), c.waits, name)
	}
}

func TestARebuildInheritsNothingFromADamagedTable(t *testing.T) {
	t.Parallel()

	m := withoutTable(t, "bronze.enabled=false")
	expect.NoError(t, m.inheritLosses(t.Context(), oldTable{}))
	expect.NoError(t, m.inheritGenerations(t.Context(), oldTable{}))
	expect.Equal(t, m.isCompared || m.Unsaved, false)
}

func TestAReplacementIsNotCreatedWhileItsTableCannotBeRead(t *testing.T) {
	t.Parallel()

	lake := storetest.Wrap(mem.New("lake"))
	m := newMerger(Options{Bucket: lake, Path: "s/_rebuild-01234567", Connector: "c", Config: sinkWith("")})
	expect.Must(m.firstProperties(t.Context())) // A missing table has nothing to pass on.

	lake.Fail(storetest.Any, "s/_delta_log/", errors.New("slow down"))
	expect.Error(t, m.create(t.Context(), nil), "slow down")
}

func TestARebuildStoresTheLossesThatItCannotRestore(t *testing.T) {
	t.Parallel()

	lost := []checks.Loss{{Version: 1, Cause: "FSCK", Rows: 3}}
	for name, c := range map[string]struct {
		bronze           string
		losses           []checks.Loss
		wasUnsaved, want bool
	}{
		"without bronze":    {"false", lost, false, true},
		"with bronze":       {"true", lost, false, false},
		"an earlier change": {"false", nil, true, true},
	} {
		old := oldTable{snap: dueToBeSorted(t, 100).Snap, state: mergestate.New()}
		checks.NoteLosses(&old.state.Findings, c.losses)

		m := withoutTable(t, "bronze.enabled="+c.bronze)
		m.Unsaved = c.wasUnsaved
		expect.NoError(t, m.inheritLosses(t.Context(), old))
		expect.Equal(t, m.Unsaved, c.want, name)
	}
}
