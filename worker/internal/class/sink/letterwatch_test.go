package sink

import (
	"testing"

	"sluice.io/sluice/internal/letter"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/sink/layout"
)

func TestASnapshotResolvesDeadLettersOnceItsTableOrItsTaskHasMergedIt(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"", routed} {
		s := newFilledScene(t, settings+"silver.keys=n")
		isMerged := func() bool {
			records := s.progressOf("t").Cached()
			w := &letterWatch{GapWatch: &GapWatch{Config: s.sink.Sink, Topic: "t", Lake: s.lake}, covering: records}
			return expect.Must(w.merged(t.Context(), records))
		}
		expect.Equal(t, isMerged(), true, settings)

		version := s.storeInBronze("t", letter.Place{Offset: 1})
		expect.Equal(t, isMerged(), false, settings)

		s.addTxn(s.progressOf("t"), layout.LedgerApp("c", s.sink.SilverPath), version)
		expect.Equal(t, isMerged(), settings == routed, settings)

		s.storeInBronze("t", letter.Place{Partition: 1, Offset: 1})
		expect.Equal(t, isMerged(), false, settings)
	}
}
