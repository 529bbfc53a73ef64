package controlplane

import (
	"context"
	"errors"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink"
)

// newestInBronze returns the last records of a direct source's topic, from the first of some sinks that has stored any.
func (cs *Connectors) newestInBronze(
	ctx context.Context, formats *cdc.Registry, sinks map[string]*config.Sink, topic string,
) ([]connectors.Record, error) {
	for _, name := range slices.Sorted(maps.Keys(sinks)) {
		s := sinks[name]
		if !s.Reads(topic) {
			continue
		}

		table, err := cs.Snapshot(ctx, s.LakeURL, s.BronzeTable(topic))
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}

		decoder, err := sink.Decoder(formats, s.For(topic))
		if err != nil {
			return nil, err
		}

		end := bronze.Offsets(table, name, topic)[0]
		newest := bronze.PickOptions{Topic: topic, From: max(end-sampleRecords, 0), To: end, Want: func(int32, int64) bool { return true }}
		records := recordsByOffset{}
		for _, err := range bronze.Pick(ctx, table, records.decoder(decoder), newest) {
			if err != nil {
				return nil, err
			}
		}

		if len(records) > 0 {
			return records.sorted(), nil
		}
	}

	return nil, nil
}

// recordsByOffset is a decoder that keeps the records as they are, and makes no changes of them.
type recordsByOffset map[int64]connectors.Record

// Decode implements connectors.Decoder.
func (m recordsByOffset) Decode(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	m[r.Offset] = *r
	return dst, nil
}

// decoder returns m with the ability of the table's own decoder to reconstruct the values that bronze does not store whole.
func (m recordsByOffset) decoder(own connectors.Decoder) connectors.Decoder {
	rebuilder, ok := own.(connectors.Rebuilder)
	if !ok {
		return m
	}
	return struct {
		recordsByOffset
		connectors.Rebuilder
	}{m, rebuilder}
}

func (m recordsByOffset) sorted() (records []connectors.Record) {
	for _, offset := range slices.Sorted(maps.Keys(m)) {
		records = append(records, m[offset])
	}
	return records
}
