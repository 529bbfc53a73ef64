package decide

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/gather"
)

func TestATruncateWithoutAPositionDropsTheEarlierEventsOfItsTable(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		source *connectors.Source
		topic  string
		drops  bool
	}{
		"its table":     {&connectors.Source{Table: "orders"}, "u", true},
		"another table": {&connectors.Source{Table: "items"}, "t", false},
		"its topic":     {&connectors.Source{}, "t", true},
		"another topic": {&connectors.Source{}, "u", false},
		"no source":     {nil, "t", true},
	} {
		w := workOn("", "update@0 update@0 update@0")
		for _, e := range w.Events {
			e.Change.Source = &connectors.Source{Table: "orders"}
		}
		w.Truncates = []gather.Truncate{{Change: &connectors.Change{Source: c.source, Record: &connectors.Record{Topic: c.topic}}, After: 2}}

		w.applyTruncates()
		expect.Equal(t, []bool{w.Events[0].Drop, w.Events[1].Drop, w.Events[2].Drop}, []bool{c.drops, c.drops, false}, name)
	}
}

func TestATruncatedRowCountsAsAbsent(t *testing.T) {
	t.Parallel()

	for truncated, want := range map[int64]string{0: "row 1", 1: "row 1, replaces"} {
		w := workOn("update@10", "update@30")
		w.truncatedRows = rowSet{}
		w.truncatedRows.add(0, truncated)
		expect.Equal(t, w.ruling(), want, truncated)
	}
}
