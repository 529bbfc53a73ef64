package sink

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/layout"
)

func TestASnapshotResolvesDeadLettersOnceItsTableOrItsTaskHasMergedIt(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"", routed} {
		s := newFilledScene(t, settings+"silver.keys=n")
		expect.Equal(t, s.hasMergedAll("t"), true, settings)

		version := s.storeInBronze("t", apitypes.RecordPlace{Offset: 1})
		expect.Equal(t, s.hasMergedAll("t"), false, settings)

		s.addTxn(s.progressOf("t"), layout.TableProgressApp("c", s.sink.SilverPath), version)
		expect.Equal(t, s.hasMergedAll("t"), settings == routed, settings)

		s.storeInBronze("t", apitypes.RecordPlace{Partition: 1, Offset: 1})
		expect.Equal(t, s.hasMergedAll("t"), false, settings)
	}
}

// One of many tables never records a version of bronze without records, and its task does so only after a minute.
func TestAVersionWithoutRecordsDoesNotKeepDeadLettersOpen(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"", routed} {
		s := newFilledScene(t, settings+"silver.keys=n")
		s.addTxn(s.progressOf("t"), "maintenance", 1)
		expect.Equal(t, s.hasMergedAll("t"), true, settings)

		s.storeInBronze("t", apitypes.RecordPlace{Partition: 2})
		expect.Equal(t, s.hasMergedAll("t"), false, settings)
	}
}

// hasMergedAll reports whether a snapshot in the newest version of a topic's bronze table counts as merged.
func (s *scene) hasMergedAll(topic string) bool {
	records := s.progressOf(topic).Cached()
	w := &letterWatch{GapWatch: &GapWatch{Config: s.sink.Sink, Topic: topic, Lake: s.lake}, covering: records}
	return expect.Must(w.merged(s.t.Context(), records))
}
