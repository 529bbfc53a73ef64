package sink

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
)

// A topic without bronze has an offsets table in its place. If it feeds only one silver table, the offsets are committed there with the
// rows, and those in the offsets table lag behind.

// opener returns a function that opens the tables of the connector's lake through the node's cache.
func (s *connector) opener(ctx context.Context, n class.Node) layout.Open {
	return func(path string) (*delta.Snapshot, error) {
		table, err := n.Snapshot(ctx, s.LakeURL, path)
		if errors.Is(err, delta.ErrNotTable) {
			return nil, nil
		}
		return table, err
	}
}

// catchUp stores the offsets of silver in the offsets tables among some tables, which are by topic, and replaces those with the result.
// Whatever changes the progress of a bronze table then works for them too.
func (s *connector) catchUp(ctx context.Context, n class.Node, tables map[string]*delta.Snapshot) error {
	for topic, table := range tables {
		if table.Table().Path() != s.OffsetsTable(topic) {
			continue
		}

		leading, err := layout.Of(s.Sink, topic).LeadingOffsets(s.opener(ctx, n))
		if err != nil {
			return err
		}
		if err := bronze.RaiseOffsets(ctx, table.Table(), s.Name, topic, leading); err != nil {
			return err
		}
		tables[topic] = table.Table().Cached()
	}

	return nil
}
