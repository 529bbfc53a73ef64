package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func withHeader(key, value string) option {
	return func(c *connectors.Change) {
		c.Record.Headers = append(c.Record.Headers, connectors.Header{Key: key, Value: []byte(value)})
	}
}

func inGeneration(place string) option { return withHeader(logpos.HeaderGeneration, place) }

func describes(table string) option {
	return func(c *connectors.Change) {
		c.Kind, c.ControlKind = connectors.Control, connectors.Description
		withHeader(logpos.HeaderTable, table)(c)
	}
}

// awaitingCopy returns a table that is made of the generation 1-5-0 of the topic t.
func awaitingCopy(settings string) *merges {
	m := mergesWith(settings)
	m.Table.State.Findings.PutGeneration(mergestate.Generation{Topic: "t", Since: logpos.ParsePlace("1-5-0"), Copy: mergestate.CopyAwaited})
	return m
}

func TestEarlierAndAbandonedGenerationsAreLeftOut(t *testing.T) {
	t.Parallel()

	for generation, want := range map[string]int{"1-4-0": 0, "1-5-0": 1, "1-6-0": 0, "1-7-0": 0, "1-8-0": 1} {
		m := awaitingCopy("")
		m.Table.Abandoned = logpos.ParsePlace("1-7-0")
		m.next(insert("id=1", "", inGeneration(generation), withHeader(logpos.HeaderPosition, generation)))
		expect.Equal(t, len(m.Events), want, generation)
		expect.Equal(t, m.Superseded, generation == "1-4-0", generation)
	}
}

func TestRecordsOfOtherProducersCountOnceTheirPartitionHasReachedTheGeneration(t *testing.T) {
	t.Parallel()

	m := awaitingCopy("topics=t,u")
	for partition := range int32(9) {
		at := inPartition("t", partition)
		m.next(insert("id=1", "", inPartition("u", partition), atSecond(1)), insert("id=2", "", at),
			insert("id=3", "", at, inGeneration("1-5-0"), atSecond(1)), insert("id=4", "", at))

		var ids []int64
		for _, e := range m.Events {
			ids = append(ids, e.Change.Key.Values[0].Int)
		}
		expect.Equal(t, ids, []int64{1, 3, 4}, partition)
	}
}

func TestWhatEndsAnAwaitedCopy(t *testing.T) {
	t.Parallel()

	marked, later := inGeneration("1-5-0"), withHeader(logpos.HeaderPosition, "1-6-0")
	last := func(c *connectors.Change) { c.Snapshot = connectors.SnapshotLastInCollection }
	described := func(table string) connectors.Change { return insert("", "", marked, describes(table)) }
	first, second := described(`{"copied":true,"parts":2}`), described(`{"copied":true,"part":1,"parts":2}`)

	for name, c := range map[string]struct {
		sent changes
		want mergestate.Copy
	}{
		"one partition twice":  {changes{first, first}, mergestate.CopyAwaited},
		"both partitions":      {changes{second, first}, mergestate.CopyMerged},
		"a table that is gone": {changes{described(`{"gone":true}`)}, mergestate.CopyAbandoned},
		"a table that is back": {changes{described(`{"gone":true}`), first}, mergestate.CopyAwaited},
		"a marked last row":    {changes{insert("id=1", "", marked, last)}, mergestate.CopyAwaited},
		"an unmarked row":      {changes{insert("id=1", "", later)}, mergestate.CopyAwaited},
		"an unmarked last row": {changes{insert("id=1", "", later, last)}, mergestate.CopyMerged},
		"an unmarked truncate": {changes{truncation(later)}, mergestate.CopyMerged},
	} {
		m := awaitingCopy("")
		m.next(c.sent...)
		m.next()
		expect.Equal(t, m.State.Findings.Generation("t").Copy, c.want, name)
	}
}

func TestOnlyATableThatEvolvesAndKeepsNoRowsFollowsItsGeneration(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]bool{"": true, "silver.scd.type=2": false, "schema.evolution.add=ignore": false} {
		m := awaitingCopy(settings)
		m.next(insert("id=1", "", inGeneration("1-5-0")))
		expect.Equal(t, m.follows(), want, settings)
	}
}

func TestADescriptionGivesATableItsKeyUnlessItLacksAConfiguredColumn(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string]string{"": "[true [id] 2]", "silver.keys=n": "[true [n] 2]", "silver.keys=gone": "[false [] 0]"} {
		m := mergesWith(settings)
		m.next(insert("id=1", "n=2", fromPostgres, describes("{}")))
		expect.Prints(t, []any{m.Described, m.Table.Keys, len(m.Table.Columns.Source)}, want, settings)
	}
}

func TestAReplayedDescriptionChangesNoColumns(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.again(insert("id=1", "n=2", fromPostgres, describes("{}")))
	expect.Equal(t, len(m.Table.Columns.Source), 0)
}

func TestARequestedSnapshotHasTheSourceOfTheOtherChanges(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct{ change, row connectors.Source }{
		"whole events":      {connectors.Source{DB: "shop", Table: "orders"}, connectors.Source{DB: "crm", Table: "users"}},
		"flattened events":  {connectors.Source{Table: "t"}, connectors.Source{Table: "t"}},
		"only the table":    {connectors.Source{Table: "orders"}, connectors.Source{Table: "users"}},
		"only the database": {connectors.Source{DB: "shop", Table: "t"}, connectors.Source{DB: "crm", Table: "t"}},
	} {
		change, row := insert("id=1", ""), insert("id=2", "")
		change.Source = &c.change
		row.Source = &c.row
		row.Op = connectors.Read

		m := mergesWith("")
		m.Table.Requested = &requested.Snapshot{Topic: "t", Database: "shop", Table: "orders"}
		m.next(change, row)
		expect.Equal(t, m.SeveralSources(), false, name)
	}
}
