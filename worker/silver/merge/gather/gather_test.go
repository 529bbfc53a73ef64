package gather

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestWhatBecomesOfAChange(t *testing.T) {
	t.Parallel()

	const ignores, former = "silver.delete.mode=ignore", "silver.keys.former=old,id:text "
	whole := func(c *connectors.Change) { c.BeforeQuality = connectors.BeforeFull }
	noKey := func(c *connectors.Change) { c.Key = connectors.Row{} }
	filtered := func(c *connectors.Change) { c.Filtered = true }

	noRow := func(c *connectors.Change) { c.After = connectors.Row{} }
	for name, c := range map[string]struct {
		settings, key   string
		change          connectors.Change
		counted, events int
		refusal         string
	}{
		"no row":                    {"", "id=1", insert("id=1", "", noRow), 1, 0, "has no row image"},
		"no row and no key":         {"", "", insert("", ""), 1, 0, "has no row image"},
		"no before image":           {"", "", deletion("a=1", noKey), 1, 0, "no complete before image"},
		"an ignored delete":         {ignores, "", deletion("a=1", noKey, whole), 1, 0, ""},
		"a filtered row":            {ignores, "", deletion("a=1", noKey, whole, filtered), 1, 1, ""},
		"an insert without deletes": {ignores, "", insert("", "a=1"), 1, 1, ""},
		"an ignored tombstone":      {ignores, "id=1", tombstoneOf("id=1"), 1, 0, ""},
		"an unreadable tombstone":   {"", "id=1", tombstoneOf("_key=#a"), 1, 0, "the key cannot be read"},
		"a refused truncate":        {"silver.truncate.mode=dead-letter", "id=1", truncation(), 1, 0, "is dead-letter"},
		"a key of another type":     {"", "id=1", insert("id=x", ""), 1, 0, "store old and new keys as text"},
		"the same from a database":  {"", "id=1", insert("id=x", "", atSecond(6)), 1, 0, "requires a new table"},
		"a declared key is NULL":    {"silver.columns.types=id:long", "id=1", insert("id=null", ""), 1, 0, "is NULL or empty"},
		"a part of it is NULL":      {"silver.columns.types=id:long", "id=1 n=1", insert("id=null n=1", ""), 1, 1, ""},

		"a former key":           {former, "id=1", insert("old=1", "", atSecond(4)), 0, 0, ""},
		"its former type":        {former, "id=1", insert("id=x", "", atSecond(4)), 0, 0, ""},
		"its tombstone":          {former, "id=1", tombstoneOf("old=1"), 0, 0, ""},
		"its partition lags":     {former, "id=1", insert("old=1", "", atSecond(9), inPartition("t", 1)), 0, 0, ""},
		"the present key":        {former, "id=1", insert("id=2", "", atSecond(4)), 1, 1, ""},
		"the former key returns": {former, "id=1", insert("old=1", "", atSecond(5)), 1, 0, "the event's key is (old)"},
		"it has no position":     {former, "id=1", insert("old=1", ""), 1, 0, "the event's key is (old)"},
		"an expected key":        {former + "silver.keys=id", "id=1", insert("old=1", "id=1", atSecond(4)), 1, 1, ""},
		"an unexpected key":      {former + "silver.keys=id", "id=1", insert("new=1", "id=1"), 1, 0, "id:text,id silver.keys="},
	} {
		m := mergesWith(c.settings)
		m.next(insert(c.key, "a=1", atSecond(5)))
		m.next(c.change)
		expect.Equal(t, []int{m.Counts.Events, len(m.Events)}, []int{c.counted, c.events}, name)
		expect.Contains(t, m.refusals(), c.refusal, name)
		for _, l := range m.Letters {
			expect.Prints(t, []any{l.Connector, l.Record.EventID(), l.Class != ""}, "[c t-0-2 true]", name)
		}
	}
}

func TestTheStateIsWrittenOnlyIfAChangeRevealsSomething(t *testing.T) {
	t.Parallel()

	restarted := func(c *connectors.Change) { c.SourceTsNs = 1000e9 }
	for name, c := range map[string]struct {
		change    connectors.Change
		isChanged bool
		epochs    int
	}{
		"the next position":  {insert("id=1", "", atSecond(6)), false, 0},
		"a new topic":        {tombstoneOf("id=1", inPartition("v", 0)), true, 0},
		"a known partition":  {tombstoneOf("id=1", inPartition("u", 2)), false, 0},
		"a higher partition": {tombstoneOf("id=1", inPartition("u", 3)), true, 0},
		"the first position": {insert("id=1", "", inPartition("u", 2), atSecond(6)), true, 0},
		"a new log":          {insert("id=1", "", atSecond(1), restarted), true, 1},
	} {
		m := mergesWith("")
		m.next(insert("id=1", "", atSecond(5)), insert("id=2", "", inPartition("u", 2)))
		m.next(c.change)
		expect.Equal(t, m.StateChanged, c.isChanged, name)
		expect.Equal(t, len(m.NewEpochs), c.epochs, name)
	}
}

func TestAMergeRemembersWhatAnyOfItsChangesHasShown(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.Table.Columns.SetLimit(1)
	odd := insert("id=1", "a=1 b=null", atSecond(5))
	odd.Filtered = true
	odd.Record.TimestampMs = 3000
	m.next(insert("id=0", ""), odd, insert("id=2", "c=1"), insert("id=x", ""))

	expect.Equal(t, []bool{m.Filtered, m.HasNulls, m.Reached}, []bool{true, true, true})
	expect.Equal(t, m.SurplusEvent, "t-0-2")
	expect.Equal(t, m.Partitions[fold.PartKey{Topic: "t"}].MaxMs, 3000)
	expect.Contains(t, m.refusals(), takeSnapshot)
}

func TestWhichSnapshotsSweepTheirTable(t *testing.T) {
	t.Parallel()

	for settings, want := range map[string][2]int{
		"":                            {1, 0},
		"silver.scd.type=2":           {0, 1},
		"silver.snapshot.sweep=false": {},
		"silver.delete.mode=ignore":   {},
		"silver.sequence.by=id":       {},
	} {
		m := mergesWith(settings)
		unnamed := func(c *connectors.Change) { c.Source.Table = "" }
		m.next(insert("id=1", "", endsSnapshot), insert("id=2", "", atSecond(1), endsSnapshot, unnamed),
			insert("id=3", "", atSecond(1), endsSnapshot, fromPostgres))
		expect.Equal(t, [2]int{len(m.Ends), len(m.Truncates)}, want, settings)
		for _, end := range slices.Concat(m.Ends, m.Truncates) {
			expect.Equal(t, end.After, 2, settings)
			expect.Equal(t, m.StateTruncate(&end).Loose, true, settings)
		}
	}
}

func TestRowsOfUnknownSourcesRefuseATruncateUnlessItWasApplied(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		settings string
		second   int64
		letters  int
	}{{"", 4, 0}, {"", 5, 0}, {"", 6, 1}, {"silver.scd.type=2", 4, 1}, {"silver.scd.type=2", 5, 0}} {
		m := mergesWith(c.settings)
		m.next(insert("id=1", "", atSecond(1)), truncation(atSecond(5)))
		m.State.Truncates = []mergestate.Truncate{*m.StateTruncate(&m.Truncates[0])}
		m.State.Topics[0].Mixed = true

		m.next(truncation(atSecond(c.second)))
		expect.Equal(t, len(m.Letters), c.letters, c)
		expect.Equal(t, m.SeveralSources(), true, c)
	}
}

func TestAnExpectedRowIsRefusedLikeAMergedOne(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ settings, key, want string }{
		{"", "ID=1", ""}, {"", "", "it has no key"}, {"", "other=1", "the event's key is (other)"}, {"silver.keys=id", "", ""},
	} {
		m := mergesWith(c.settings)
		m.next(insert("id=1", "a=1"))
		img, _, refusal := m.Expected(new(insert(c.key, "A=2")))
		expect.Contains(t, refusal, c.want, c)
		if img != nil {
			expect.Equal(t, img.Vals[1:], rowOf("a=2").Values, c)
		}
	}
}

func TestEveryColumnOfASequenceOrdersChanges(t *testing.T) {
	t.Parallel()

	m := mergesWith("silver.sequence.by=n,at")
	for _, row := range []string{
		"n=1 at=2025-01-01T12:00:00+05:00", "n=1 at=2025-01-01T08:00:00Z", "n=1 at=9999-01-01T00:00:00Z", "n=1 at=9999-12-31T23:00:00-05:00",
		"n=2 at=a", "n=2 at=b",
	} {
		previous := m.Events
		m.next(insert("id=1", row))
		if previous != nil && previous[0].Stamp.Pos >= m.Events[0].Stamp.Pos {
			t.Errorf("%s is not newer than the row before it", row)
		}
	}
}

func TestAnAppendedTableRemembersTwoRecordTypes(t *testing.T) {
	t.Parallel()

	m := mergesWith("cdc.format=append")
	for i, name := range []string{"Placed", "Placed", "Shipped", "Paid"} {
		m.next(insert("", "n=1", func(c *connectors.Change) { c.After.Shape.Record = name }))
		m.NoteRecordTypes()
		expect.Equal(t, m.StateChanged, i%2 == 0, i)
		expect.Equal(t, m.StoresOtherTypes("Placed"), name == "Paid", i)
	}
}

func TestBothImagesOfOlderEventsGetTheDefault(t *testing.T) {
	t.Parallel()

	whole := func(c *connectors.Change) { c.BeforeQuality = connectors.BeforeFull }
	m := mergesWith("")
	m.next(insert("id=1", "tier=2", atSecond(5)), deletion("id=2", whole, atSecond(4)), deletion("id=3", whole, atSecond(6)))
	m.Table.Columns.Source[1].Backfill = &evolve.Backfill{Kind: schema.Long, Int: 7, Us: 5e6}
	m.Backfill()
	expect.Equal(t, m.Events[1].Change.Before.Values, rowOf("id=2 tier=7").Values)
	expect.Equal(t, m.Events[2].Change.Before.Values, rowOf("id=3").Values)

	m.next(insert("id=4", "", atSecond(3)))
	m.Backfill()
	expect.Equal(t, m.Events[0].Change.After.Values, rowOf("id=4 tier=7").Values)
}

func TestTimesDecideWhichRowsGetADefaultUnlessBothSidesHavePositions(t *testing.T) {
	t.Parallel()

	at := func(position string) fold.Stamp { return fold.Stamp{Epoch: 1, Pos: position} }
	for name, c := range map[string]struct {
		sequence []byte
		row      fold.Stamp
		us       int64
		want     bool
	}{
		"a lower position":         {at("5").Append(nil), at("4"), 6, true},
		"a higher position":        {at("5").Append(nil), at("6"), 4, false},
		"a row without a position": {at("5").Append(nil), at(""), 6, false},
		"the same time":            {nil, at("6"), 5, true},
		"a later time":             {nil, at("4"), 6, false},
	} {
		b := &evolve.Backfill{Sequence: c.sequence, Us: 5}
		expect.Equal(t, Backfills(b, c.row, c.us), c.want, name)
		b.Always = true
		expect.Equal(t, Backfills(b, c.row, c.us), true, name)
	}
}
