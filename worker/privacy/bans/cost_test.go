package bans

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/worker/privacy/scrub"
)

// The scrubbers in these tests have no decoder, so a second decoding would panic.

func TestEventsAfterAnErasureAreDecodedOnce(t *testing.T) {
	dec, err := formats.Default().New("debezium", cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	decode := func(rec *connectors.Record) ([]connectors.Change, error) { return dec.Decode(nil, rec) }
	g := &Guard{topic: NewTopic(Options{}), decode: decode, bans: New(), scrubber: &scrub.Scrubber{}}
	g.bans.addSelection(&scrub.Selection{UntilMs: map[string]int64{"hash": 1766300005000}, BySourceTime: true})
	event := func(ms string) *connectors.Record {
		value := `{"op":"c","after":{"id":1},"source":{"connector":"postgresql","lsn":1,"ts_ms":` + ms + `}}`
		return &connectors.Record{TimestampMs: 1766300009000, Value: []byte(value)}
	}
	if _, changes, err := g.decodeStorable(event("1766300005001")); err != nil || len(changes) != 1 {
		t.Errorf("the record has %d changes: %v", len(changes), err)
	}
	if g.changesAfterErasures(event("1766300005000")) != nil {
		t.Error("an old event that arrives late is not searched")
	}
}

func TestAlternatingShapesAreDecodedOnce(t *testing.T) {
	w := newColumnWatch(&Options{}, &Bans{columns: []*ColumnBan{{Names: []string{"pin"}}}}, &scrub.Scrubber{})
	shapes := []*connectors.Shape{{Names: []string{"a"}}, {Names: []string{"b"}}}
	for _, shape := range shapes {
		w.sightings[rowKind{shape: shape}] = &sighting{names: shape.Names}
	}

	for i := range 4 {
		rec := &connectors.Record{}
		if err := w.see(rec, &connectors.Change{Record: rec, After: connectors.Row{Shape: shapes[i%2]}}); err != nil {
			t.Error(err)
		}
	}
}
