package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestStoredLandmarksOfVersion1GiveTheStartOfASnapshot(t *testing.T) {
	last := &connectors.Record{Topic: "t", Offset: 9}
	stored := `[{"source":"s","role":0,"epoch":1,"pos":"YTE=","read_ns":1,"source_ns":5},` +
		`{"source":"s","role":2,"epoch":1,"pos":"YjE=","read_ns":2,"source_ns":5,"event":"` + last.EventID() + `"}]`

	g := Gatherer{State: mergestate.New()}
	g.State.Findings.Put(mergestate.Finding{Kind: "snapshot-landmarks1", Subject: "t", Text: stored})
	start, isCertain := g.SnapshotStart(last, fold.Stamp{Epoch: 1, Pos: "b"})
	expect.Equal(t, start, fold.Stamp{Epoch: 1, Pos: "a", Exact: true})
	expect.Equal(t, isCertain, true)
}
