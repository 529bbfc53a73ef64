package eventtable

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// eventsOf returns up to limit events of an aggregate, in order, starting with a version. It reads the files that may
// have some according to their statistics. A snapshot has the events below the offsets in bronze.Offsets; newer ones
// are in bronze and in the topic.
func eventsOf(ctx context.Context, s *delta.Snapshot, aggregateType, aggregateID string, from, limit int64) ([]*eventmodel.Event, error) {
	is := func(col int, op rows.Op, v connectors.Value) rows.Predicate {
		return rows.Term{Column: tableSchema.Fields[col].Name, Op: op, Value: v}
	}
	where := rows.And{
		is(events.ColAggregateType, rows.Eq, connectors.Text(aggregateType)), is(events.ColAggregateID, rows.Eq, connectors.Text(aggregateID)),
		is(events.ColEventVersion, rows.Ge, connectors.Int(schema.Long, from)),
	}
	if limit < math.MaxInt64-from { // versions have no gaps
		where = append(where, is(events.ColEventVersion, rows.Lt, connectors.Int(schema.Long, from+limit)))
	}

	var out []*eventmodel.Event
	for r, err := range rowsOf(ctx, s, rows.Options{Where: where}) {
		if err != nil {
			return nil, fmt.Errorf("events of %s: %w", eventmodel.Key(aggregateType, aggregateID), err)
		}
		e, err := events.EventOf(r)
		if err != nil {
			return nil, fmt.Errorf("event %s of %s: %w", r[events.ColEventID].Str, eventmodel.Key(aggregateType, aggregateID), err)
		}
		out = append(out, e)
	}

	slices.SortFunc(out, func(a, b *eventmodel.Event) int { return cmp.Compare(a.Version, b.Version) })
	return out, nil
}
