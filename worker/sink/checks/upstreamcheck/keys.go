package upstreamcheck

import (
	"context"
	"math"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/keycopy"
	"sluice.io/sluice/worker/privacy/scrub"
)

// sampledRecords is the number of records that KeyCopies reads.
const sampledRecords = 1000

// KeyCopies implements upstream.Topics. Only bronze has the values from before the masks and transforms.
func (t *Topics) KeyCopies(ctx context.Context, topic, sourceTable string) ([]string, error) {
	table, err := layout.In(ctx, t.Lake)(t.Config.BronzeTable(topic))
	if table == nil {
		return nil, err
	}

	cfg := t.Config.For(topic)
	scrubber, err := scrub.New(t.Formats, cfg)
	if err != nil {
		return nil, err
	}
	decoder, err := t.decoder(topic)
	if err != nil {
		return nil, err
	}

	originals, err := oldestRows(ctx, table, scrubber.Decoder(), topic)
	if err != nil {
		return nil, err
	}
	rows, err := oldestRows(ctx, table, decoder, topic)
	if err != nil {
		return nil, err
	}

	byEvent := map[string]*connectors.Change{}
	for i := range originals {
		byEvent[originals[i].Record.EventID()] = &originals[i]
	}

	detector := keycopy.New(cfg, scrubber, notice.Discard, &keycopy.Samples{})
	for _, row := range rows {
		if original := byEvent[row.Record.EventID()]; original != nil && (row.Source == nil || row.Source.Table == sourceTable) {
			detector.Compare(original, &row, original.Record)
		}
	}
	return detector.Certain, nil
}

// oldestRows returns the first row of each of the oldest records of a topic in a bronze table.
func oldestRows(ctx context.Context, table *delta.Snapshot, decoder connectors.Decoder, topic string) (rows []connectors.Change,
	err error) {
	picked := 0
	isWanted := func(int32, int64) bool {
		picked++
		return picked <= sampledRecords
	}

	for found, err := range bronze.Pick(ctx, table, decoder, bronze.PickOptions{Topic: topic, To: math.MaxInt64, Want: isWanted}) {
		if err != nil {
			return nil, err
		}
		for _, c := range found.Changes {
			if c.Kind == connectors.RowChange && c.Sub == 0 && !c.After.IsZero() {
				rows = append(rows, c)
			}
		}

		if picked >= sampledRecords {
			break
		}
	}

	return rows, nil
}
