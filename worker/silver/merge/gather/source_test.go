package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestATruncateIsKnownByItselfOrByANewerOneOfItsTable(t *testing.T) {
	t.Parallel()

	at := func(position string) fold.Stamp { return fold.Stamp{Epoch: 1, Pos: position, Exact: true} }
	for name, c := range map[string]struct {
		settings, position string
		applied            mergestate.Truncate
		want               bool
	}{
		"an older one":             {"", "5", mergestate.Truncate{Topic: "t", Stamp: at("4")}, false},
		"a newer one":              {"", "5", mergestate.Truncate{Topic: "t", Stamp: at("6")}, true},
		"a snapshot":               {"", "5", mergestate.Truncate{Topic: "t", Stamp: at("6"), Snapshot: true}, false},
		"another topic":            {"", "5", mergestate.Truncate{Topic: "u", Stamp: at("6")}, false},
		"no position":              {"", "", mergestate.Truncate{Topic: "t", Stamp: at("")}, false},
		"itself in a history":      {"silver.scd.type=2", "5", mergestate.Truncate{Topic: "t", Stamp: at("5")}, true},
		"a newer one in a history": {"silver.scd.type=2", "5", mergestate.Truncate{Topic: "t", Stamp: at("6")}, false},
	} {
		m := mergesWith(c.settings)
		m.Table.State.Truncates = []mergestate.Truncate{{Topic: "other"}, c.applied}
		expect.Equal(t, m.knownTruncate(new(truncation()), at(c.position)), c.want, name)
	}
}

func TestOffsetsOrderATruncateOnlyAmongTheKeyedRowsOfItsPartition(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings string
		earlier  changes
		want     bool
	}{
		"no rows":           {"", nil, true},
		"its partition":     {"", changes{insert("id=1", "")}, true},
		"another partition": {"", changes{insert("id=1", "", inPartition("t", 1))}, false},
		"another topic":     {"", changes{insert("id=1", "", inPartition("u", 0))}, false},
		"a position":        {"", changes{insert("id=1", "", atSecond(1))}, false},
		"no key":            {"", changes{insert("", "n=1")}, false},
		"a sequence":        {"silver.sequence.by=id", changes{insert("id=1", "")}, false},
	} {
		m := mergesWith(c.settings)
		m.next(c.earlier...)
		expect.Equal(t, m.offsetsOrder(new(truncation())), c.want, name)
	}
}

func TestAHistoryRemembersEachTruncateWithoutAPositionOnce(t *testing.T) {
	t.Parallel()

	m := mergesWith("silver.scd.type=2")
	ahead := func(c *connectors.Change) { c.Record.TimestampMs = 9000 }
	m.next(insert("id=1", ""), truncation(), truncation(ahead))
	m.offset--
	m.next(truncation(ahead))
	m.again(truncation())

	var got [][3]int64
	for _, kept := range m.State.Truncates {
		got = append(got, [3]int64{kept.Stamp.Off, kept.Stamp.Ts, kept.AtMs})
	}
	expect.Equal(t, got, [][3]int64{{2, 1e6, 5000}, {3, 9e6, 9000}}, "retention begins now at the earliest")
}

func TestASnapshotSweepsNothingInATopicWhoseRowsAreMixed(t *testing.T) {
	t.Parallel()

	for isMixed, want := range map[bool]int{false: 1, true: 0} {
		m := mergesWith("")
		m.next(insert("id=1", "", atSecond(1)))
		m.State.Topics[0].Mixed = isMixed
		m.next(insert("id=1", "", atSecond(2), endsSnapshot))
		expect.Equal(t, len(m.Ends), want)
		expect.Equal(t, m.Mixed, isMixed)
	}
}
