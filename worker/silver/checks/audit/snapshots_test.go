package audit

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// snapshotEnd returns the last row of a snapshot in Debezium's envelope.
func snapshotEnd(connector, table string) gather.Mark {
	c := &connectors.Change{Snapshot: connectors.SnapshotLast, Record: &connectors.Record{Topic: "t"}, Raw: connectors.Raw{Source: "{}"}}
	c.Source = &connectors.Source{Connector: connector, Table: table}
	return gather.Mark{Change: c, Stamp: fold.Stamp{Epoch: 1, Pos: "1"}}
}

func TestSnapshotsAreTrackedForALimitedNumberOfRelationalTables(t *testing.T) {
	t.Parallel()

	merge := checkWith(t, "", nil)
	documents, surplus, again := snapshotEnd("mongodb", "documents"), snapshotEnd("mysql", "surplus"), snapshotEnd("mysql", "0")
	again.Stamp.Pos = "2"
	merge.w.Marks = []gather.Mark{documents}
	for i := range maxSources {
		merge.w.Marks = append(merge.w.Marks, snapshotEnd("mysql", fmt.Sprint(i)))
	}
	merge.w.Marks = append(merge.w.Marks, surplus, again)

	merge.trackSnapshots()
	sources := merge.auditState.Sources
	expect.Equal(t, len(sources), maxSources)
	expect.Equal(t, sources[merge.sourceOf(documents.Change)], snapshots{})
	expect.Equal(t, sources[merge.sourceOf(again.Change)].Covered, positionOf(again.Stamp))
}

func TestWhichSuspectsASnapshotMakesUpFor(t *testing.T) {
	t.Parallel()

	seen := snapshots{Covered: "5", CoveredUs: 50, Ended: true}
	for name, c := range map[string]struct {
		suspect suspect
		want    bool
	}{
		"at its position":               {suspect{Symptom: unknownRow, At: "5", Us: 60}, true},
		"before its rows were read":     {suspect{Symptom: unknownRow, At: "6", Us: 49}, true},
		"afterwards":                    {suspect{Symptom: unknownRow, At: "6", Us: 50}, false},
		"a collision with an older row": {suspect{Symptom: collision, After: "4", At: "6", Us: 60}, true},
		"a collision within it":         {suspect{Symptom: collision, After: "5", At: "5"}, false},
		"its end was missing":           {suspect{Symptom: unfinished, At: "6", Us: 60}, true},
	} {
		expect.Equal(t, seen.covers(c.suspect), c.want, name)
	}
}

func TestTheMissingEndOfASnapshotMayHaveAnyKey(t *testing.T) {
	t.Parallel()

	topics := &askedTopics{}
	a := New(checkWith(t, "", nil).table, topics, time.Now)
	expect.Must(a.explain(t.Context(), &auditState{}, suspect{Symptom: unfinished, Topic: "t"}))
	expect.Equal(t, topics.missing, upstream.Missing{Topic: "t", AnyKey: true})
}
