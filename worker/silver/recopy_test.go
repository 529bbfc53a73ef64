package silver_test

import (
	"testing"

	"sluice.io/sluice/connectors/capture"
)

func TestKeylessTableReportsTheRowsOfTwoSnapshots(t *testing.T) {
	eachBatching(t, nil, func(m *migrated) {
		x := newWatched(m.t)
		m.alter("n:int32")

		// mergeRow merges a row of a snapshot of two rows.
		mergeRow := func(origin capture.Origin, last bool) {
			m.add(m.encoder.Copy("items",
				&capture.Copied{Table: m.table, Row: capturedRow("1"), Origin: origin, Commit: m.commit, Last: last, From: m.commit}))
			changes, err := x.w.dec.Decode(nil, &m.records[len(m.records)-1])
			x.must(err)
			x.merge(changes...)
		}

		first := m.origin()
		mergeRow(first, false)
		x.expect("during the first snapshot", 1)
		mergeRow(first, true)
		second := m.origin()
		mergeRow(second, false)
		x.open("silver/t")
		x.expect("during the second snapshot", 3, "snapshot-running")
		mergeRow(second, true)
		x.expect("after it", 2)
	})
}
