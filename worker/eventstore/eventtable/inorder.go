package eventtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// ErrSealed reports that an event cannot be made from its row, which does not say by which key its personal data is encrypted.
var ErrSealed = errors.New("it has encrypted personal data, and the event table does not record which key encrypted it")

// sealed matches an encrypted member, which has at least a nonce and a tag.
var sealed = regexp.MustCompile(`"sealed:[A-Za-z0-9+/]{38,}"`)

// Placed is an event with its place in the topic.
type Placed struct {
	*eventmodel.Event
	Partition int32
	Offset    int64
}

// Between yields the events whose offsets are in [from, to), in no order. want, if it is not nil, selects among them.
func Between(ctx context.Context, s *delta.Snapshot, from, to int64,
	want func(partition int32, offset int64) bool) iter.Seq2[Placed, error] {
	offset := tableSchema.Fields[events.ColOffset].Name
	where := rows.And{rows.Term{Column: offset, Op: rows.Ge, Value: connectors.Int(schema.Long, from)},
		rows.Term{Column: offset, Op: rows.Lt, Value: connectors.Int(schema.Long, to)}}
	return func(yield func(Placed, error) bool) {
		for r, err := range rowsOf(ctx, s, rows.Options{Where: where}) {
			if err != nil {
				yield(Placed{}, fmt.Errorf("read %s: %w", s.Table().URL(), err))
				return
			}
			p := Placed{Partition: int32(r[events.ColPartition].Int), Offset: r[events.ColOffset].Int}
			if want != nil && !want(p.Partition, p.Offset) {
				continue
			}

			p.Event, err = events.EventOf(r)
			if err == nil && sealed.Match(p.Data) {
				err = ErrSealed
			}
			if err != nil {
				yield(Placed{}, fmt.Errorf("event %s in %s: %w", r[events.ColEventID].Str, s.Table().URL(), err))
				return
			}
			if !yield(p, nil) {
				return
			}
		}
	}
}

// windowEvents is about the number of events that InOrder has in memory.
const windowEvents = 200_000

// InOrder yields all events, those of each aggregate in order. It reads the table once for each windowEvents.
func InOrder(ctx context.Context, s *delta.Snapshot) iter.Seq2[Placed, error] {
	return func(yield func(Placed, error) bool) {
		ends, err := windowEnds(ctx, s)
		if err != nil {
			yield(Placed{}, fmt.Errorf("read %s: %w", s.Table().URL(), err))
			return
		}

		from := int64(0)
		for _, to := range ends {
			var window []Placed
			for p, err := range Between(ctx, s, from, to, nil) {
				if err != nil {
					yield(Placed{}, err)
					return
				}
				window = append(window, p)
			}

			slices.SortFunc(window, func(a, b Placed) int { return cmp.Compare(a.Offset, b.Offset) })
			for _, p := range window {
				if !yield(p, nil) {
					return
				}
			}
			from = to
		}
	}
}

// windowEnds returns offsets that cut the table into parts of about windowEvents.
func windowEnds(ctx context.Context, s *delta.Snapshot) (ends []int64, err error) {
	const step = 1 << 10
	var counts []int // for each step of offsets
	for b, err := range rows.Scan(ctx, s, rows.Options{Columns: []string{tableSchema.Fields[events.ColOffset].Name}, Reuse: true}) {
		if err != nil {
			return nil, err
		}
		for i := range int(b.Record.NumRows()) {
			at := int(max(columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Long), i).Int, 0) / step)
			counts = append(counts, make([]int, max(at+1-len(counts), 0))...)
			counts[at]++
		}
	}

	sum := 0
	for i, n := range counts {
		sum += n
		if sum >= windowEvents || i == len(counts)-1 {
			ends, sum = append(ends, int64(i+1)*step), 0
		}
	}
	return ends, nil
}
