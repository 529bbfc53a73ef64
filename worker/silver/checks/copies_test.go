package checks

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// copyRow merges a row of a snapshot of PostgreSQL, after which the table has a file. It reports whether rows then count as doubled.
func copyRow(t *testing.T, wt *Watcher, position string, second int64) bool {
	w := workOn(wt, "x")
	e := &w.Events[0]
	e.Op, e.Stamp.Pos = connectors.Read, position
	e.Change.Source = &connectors.Source{Connector: "postgresql"}
	e.Change.Position, e.Change.SourceTsNs = connectors.Position(position), second*1e9
	e.Change.Snapshot = connectors.SnapshotLast
	e.Change.Record.TimestampMs = wt.table.Snap.Metadata.CreatedTime + 1
	wt.checkCopy(w)
	commit(w)

	options := delta.CreateOptions{Schema: wt.table.Snap.Schema(), Files: []*delta.Add{{Path: "f", Size: 1}}}
	wt.table.Snap = expect.Must(delta.Create(t.Context(), mem.New("lake"), "s", options)).Cached()
	_, isDoubled := wt.table.State.Findings.Get(kindDoubled, "")
	return isDoubled
}

func TestOnlyASecondSnapshotDoublesTheRowsOfATableWithoutAKey(t *testing.T) {
	t.Parallel()

	own := func(commit uint64) string { return string(logpos.Append(nil, commit, 0, 1)) }
	for name, c := range map[string]struct {
		settings, first, second string
		otherTopics             []mergestate.Topic
		want                    bool
	}{
		"Sluice's source":    {"", own(1), own(2), nil, true},
		"Debezium":           {"", "1", "2", nil, true},
		"several sources":    {"", "1", "2", []mergestate.Topic{{Name: "u"}}, false},
		"appended events":    {appends, "1", "2", nil, false},
		"rows that are kept": {"silver.snapshot.sweep=false", own(1), own(2), nil, false},
	} {
		wt := watcherWith(t, c.settings)
		wt.table.State.Topics = append(wt.table.State.Topics, c.otherTopics...)
		for range 2 {
			expect.Equal(t, copyRow(t, wt, c.first, 1), false, name)
		}
		expect.Equal(t, copyRow(t, wt, c.second, 2), c.want, name)
	}
}
