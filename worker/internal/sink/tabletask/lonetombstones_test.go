package tabletask

import (
	"maps"
	"testing"

	"sluice.io/sluice/connectors"
)

// Bronze tables store these names, so every later release must read them.
func TestGoldenTombstoneEntries(t *testing.T) {
	golden := map[string]int64{
		"#deleted1:shop:3":                2,
		"#sources1:shop":                  2,
		"#sources1:shop:1b612776ebb9119c": 0,
		"#sources1:shop:5c6c797496ffa502": 0,
	}

	written := &ledger{at: map[string]int64{}}
	lone := newLoneTombstones(nil)
	for offset, table := range []string{"a", "b", "c"} {
		lone.note(written, &connectors.Change{
			Op:     connectors.Delete,
			Source: &connectors.Source{Origin: &connectors.Source{DB: "d", Schema: "s", Table: table}},
			Record: &connectors.Record{Topic: "shop", Partition: 3, Offset: int64(offset)},
		})
	}

	lone.finishStep()
	if !maps.Equal(written.at, golden) {
		t.Errorf("the entries are %v", written.at)
	}

	stored := &ledger{at: golden}
	tombstone := &connectors.Record{Topic: "shop", Partition: 3, Offset: 3}
	if !hasSeveralSources(stored, "shop") || !newLoneTombstones(nil).followsDelete(stored, tombstone) {
		t.Error("the next run does not understand the entries")
	}
}

func TestATombstoneFollowsOnlyTheLastDeleteOfItsPartition(t *testing.T) {
	record := func(partition int32, offset int64, key string) *connectors.Record {
		return &connectors.Record{Topic: "shop", Partition: partition, Offset: offset, Key: []byte(key)}
	}

	entries := &ledger{at: map[string]int64{}}
	lone := newLoneTombstones(nil)
	step := func(deletes ...*connectors.Record) {
		lone.beginStep()
		for _, r := range deletes {
			lone.note(entries, &connectors.Change{Op: connectors.Delete, Record: r})
		}
	}

	step(record(0, 4, "a"), record(1, 2, "z"), record(1, 9, "b"), record(2, 1, "c"))
	lone.finishStep()
	step(record(1, 20, "d")) // This step fails.
	step(record(2, 6, "e"))

	for tombstone, want := range map[*connectors.Record]struct{ now, inNextRun bool }{
		record(0, 5, "a"):  {true, true},
		record(1, 10, "b"): {true, true},
		record(2, 7, "e"):  {true, false},
		record(0, 5, "b"):  {false, true},
		record(0, 6, "a"):  {},
		record(0, 10, "b"): {},
		record(1, 21, "d"): {},
		record(3, 1, "a"):  {},
	} {
		now, inNextRun := lone.followsDelete(entries, tombstone), newLoneTombstones(nil).followsDelete(entries, tombstone)
		if now != want.now || inNextRun != want.inNextRun {
			t.Errorf("%s with the key %s follows a delete: %t, and in the next run: %t", tombstone.EventID(), tombstone.Key, now, inNextRun)
		}
	}
}
