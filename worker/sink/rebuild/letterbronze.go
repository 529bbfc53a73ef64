package rebuild

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/admin"
)

// NotInBronze returns those of some dead letters whose records the bronze tables of a sink no longer have.
func NotInBronze(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, among deadletter.Set) (deadletter.Set, error) {
	records := recordSet{}
	topics := among.Topics()
	var read []string
	for _, topic := range topics {
		path := cfg.BronzeTable(topic)
		if slices.Contains(read, path) {
			continue
		}

		read = append(read, path)
		t, err := delta.Open(ctx, lake, path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := records.add(ctx, input{Snapshot: t.Cached(), path: path, topics: topics}, false); err != nil {
			return nil, err
		}
	}

	gone := deadletter.Set{}
	for p := range among.Places() {
		if !records.has(admin.Event{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset}) {
			gone.Add(p)
		}
	}
	return gone, nil
}
