package tabletask

import (
	"context"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/packed"
)

// A table does not remember the tombstones that arrive before its first row, and it may not even exist by then. Suppose that the insert of
// row 7 is a dead letter, and that a tombstone follows it. Retrying the insert alone would bring the row back. So a retry merges the later
// tombstones of its keys again, together with its rows. A tombstone that the table has had already changes nothing (D5).

// recordKey is the key of a record in one partition of a topic.
type recordKey struct {
	partition int32
	key       string
}

func recordKeyOf(r *connectors.Record) recordKey { return recordKey{r.Partition, string(r.Key)} }

// tableKey is a record key in one silver table.
type tableKey struct {
	path string
	recordKey
}

// newestChange is the last change of a record key.
type newestChange struct {
	offset int64
	// isMergedDelete means that it deletes the row, and is not part of the retry.
	isMergedDelete bool
}

func (r *letterRetry) noteIfNewest(c *connectors.Change) {
	key := recordKeyOf(c.Record)
	if c.Kind == connectors.Control || c.Record.Offset < r.newest[key].offset {
		return
	}

	deletes := c.Op == connectors.Delete || c.Kind == connectors.Tombstone
	r.newest[key] = newestChange{c.Record.Offset, deletes && !r.Wanted.Has(deadletter.PlaceOf(c.Record))}
}

// laterTombstones returns the tombstones in a bronze table that may delete some retried rows. Those that are unresolved dead letters are
// left to the operator. It also fills letterRetry.newest.
func (s *letterStates) laterTombstones(ctx context.Context, in *delta.Snapshot, topic string,
	retried []*packed.Pack) ([]connectors.Change, error) {
	cfg := s.run.cfg.For(topic)
	if cfg.Appends() {
		return nil, nil
	}

	places, err := recordsSince(ctx, in, topic, firstOffsets(retried))
	if err != nil {
		return nil, fmt.Errorf("search %s for the keys of dead letters: %w", in.Table().URL(), err)
	}
	if places.Len() == 0 {
		return nil, nil
	}

	dec, err := s.run.env.Decoders(s.run.cfg)(topic) // The retry's own decoder is in the middle of a file.
	if err != nil {
		return nil, err
	}

	o := bronze.PickOptions{Topic: topic}
	o.From, o.To = places.Span()
	o.Want = func(partition int32, offset int64) bool {
		return places.Has(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset})
	}

	unresolved := s.known.Without(s.index().Known(s.run.cfg.Name).Resolved)
	var tombstones []connectors.Change
	deletes := map[recordKey][]int64{}
	for found, err := range bronze.Pick(ctx, in, dec, o) {
		if err != nil {
			return nil, err
		}

		for _, c := range found.Changes {
			s.retry.noteIfNewest(&c)
			if c.Op == connectors.Delete && c.Record.Value != nil {
				key := recordKeyOf(c.Record)
				deletes[key] = append(deletes[key], c.Record.Offset)
			}

			if c.Kind == connectors.Tombstone && !unresolved.Has(deadletter.PlaceOf(c.Record)) {
				own := c.Own() // The original would keep its whole batch in memory.
				own.Record = c.Record.Clone()
				tombstones = append(tombstones, *own)
			}
		}
	}

	// The tombstone of a delete event adds nothing, and that event may be for another table. Under upserts, the two must be adjacent.
	return slices.DeleteFunc(tombstones, func(c connectors.Change) bool {
		return c.Record.Value == nil && slices.ContainsFunc(deletes[recordKeyOf(c.Record)], func(offset int64) bool {
			return offset == c.Record.Offset-1 || (offset < c.Record.Offset && !cfg.Upserts())
		})
	}), nil
}

// firstOffsets returns the lowest offset of each record key among the rows in some packs.
func firstOffsets(packs []*packed.Pack) map[recordKey]int64 {
	first := map[recordKey]int64{}
	for _, pack := range packs {
		for _, c := range pack.All() {
			if c.Kind != connectors.RowChange || len(c.Record.Key) == 0 {
				continue
			}

			key := recordKeyOf(c.Record)
			if offset, seen := first[key]; !seen || c.Record.Offset < offset {
				first[key] = c.Record.Offset
			}
		}
	}

	return first
}

// recordsSince returns the records of some keys in a bronze table, from an offset for each key on. It reads no values.
func recordsSince(ctx context.Context, in *delta.Snapshot, topic string, since map[recordKey]int64) (deadletter.Set, error) {
	from := int64(math.MaxInt64)
	for _, offset := range since {
		from = min(from, offset)
	}

	o := rows.Options{
		Columns: []string{"partition", "offset", "kafka_key"},
		Where: rows.And{
			rows.Term{Column: "topic", Op: rows.Eq, Value: connectors.Text(topic)},
			rows.Term{Column: "offset", Op: rows.Ge, Value: connectors.Int(schema.Long, from)},
		},
		Parallel: 1,
	}

	places := deadletter.Set{}
	for b, err := range rows.Scan(ctx, in, o) {
		if err != nil {
			return nil, err
		}

		for i := range int(b.Record.NumRows()) {
			partition := int32(columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Integer), i).Int)
			offset := columnar.ValueAt(b.Record.Column(1), schema.Of(schema.Long), i).Int
			key := columnar.ValueAt(b.Record.Column(2), schema.Of(schema.Binary), i).Str
			if first, isWanted := since[recordKey{partition, key}]; isWanted && offset >= first {
				places.Add(apitypes.RecordPlace{Topic: topic, Partition: partition, Offset: offset})
			}
		}
	}

	return places, nil
}
