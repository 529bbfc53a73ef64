package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/compact"
)

var orderShape = &connectors.Shape{
	Names: []string{"id", "customer_id", "status", "amount", "created_at", "updated_at", "details"},
	Types: []schema.Type{schema.Of(schema.Long), schema.Of(schema.Long), schema.Of(schema.String), schema.DecimalOf(12, 2),
		schema.Of(schema.Timestamp), schema.Of(schema.Timestamp), schema.Of(schema.String)},
}

const (
	dayUs = int64(24 * time.Hour / time.Microsecond)
	// scatteredShare is the number of daily updates of orders of any age, as a share of all orders: 300 of two million.
	scatteredShare = 300.0 / 2e6
)

// shop generates the changes of a table of orders with a serial key. Orders are created at a constant rate. The first three quarters
// arrive as a snapshot, and the others day by day.
type shop struct {
	copied, perDay, scattered int64
	events                    int64 // the number of changes so far
	rng                       *rand.Rand
}

func newShop(orders, days int) *shop {
	perDay := max(1, int64(orders/4/days))
	return &shop{
		copied:    int64(orders) - perDay*int64(days),
		perDay:    perDay,
		scattered: max(1, int64(float64(orders)*scatteredShare)),
		rng:       rand.New(rand.NewPCG(180, 2)),
	}
}

// createdUs returns the time at which an order was created.
func (s *shop) createdUs(id int64) int64 {
	return started*1000 + int64(float64(id)/float64(s.perDay)*float64(dayUs))/1e6*1e6
}

// change returns the next event. It happens when the order with the ID now is created.
func (s *shop) change(op connectors.Op, id, now int64, status string) connectors.Change {
	s.events++
	position := binary.BigEndian.AppendUint64(nil, uint64(s.events*64))
	order := rand.New(rand.NewPCG(uint64(id), 3))
	cents := binary.BigEndian.AppendUint32(nil, order.Uint32N(50_000))
	details := fmt.Sprintf(`{"cart":"%012x","channel":%q,"items":[{"sku":"SKU-%05d","quantity":%d}],`+
		`"shipping":{"country":%q,"postcode":"%05d"}}`,
		order.Uint64N(1<<48), []string{"web", "app", "store"}[order.IntN(3)], order.IntN(20_000), 1+order.IntN(4),
		[]string{"DE", "FR", "US", "JP"}[order.IntN(4)], order.IntN(100_000))

	nowUs := s.createdUs(now)
	return connectors.Change{
		Kind:       connectors.RowChange,
		Op:         op,
		Source:     rowSource,
		PosQuality: connectors.Exact,
		Position:   connectors.Position(position),
		SourceTsNs: nowUs * 1000,
		Record:     &connectors.Record{Topic: "shop.public.orders", Offset: s.events, TimestampMs: nowUs / 1000},
		Key:        connectors.Row{Shape: keyShape, Values: []connectors.Value{connectors.Int(schema.Long, id)}},
		After: connectors.Row{
			Shape: orderShape,
			Values: []connectors.Value{
				connectors.Int(schema.Long, id), connectors.Int(schema.Long, order.Int64N(200_000)), connectors.Text(status),
				connectors.Dec(string(cents), 2), connectors.Int(schema.Timestamp, s.createdUs(id)),
				connectors.Int(schema.Timestamp, nowUs), connectors.Text(details),
			},
		},
	}
}

// snapshot returns up to n rows of the first copy, beginning with an ID.
func (s *shop) snapshot(from, n int64) (changes []connectors.Change) {
	for id := from; id < min(from+n, s.copied); id++ {
		c := s.change(connectors.Insert, id, s.copied, "SHIPPED")
		c.Snapshot = connectors.SnapshotTrue
		c.After.Values[5] = connectors.Int(schema.Timestamp, s.createdUs(id+3*s.perDay))
		changes = append(changes, c)
	}
	return changes
}

// day returns the changes of a day. Each order is paid one day after it was created, and shipped after three. Some orders of any age
// are refunded.
func (s *shop) day(day int) (changes []connectors.Change) {
	first := s.copied + int64(day)*s.perDay
	for i := range s.perDay {
		now := first + i
		changes = append(changes, s.change(connectors.Insert, now, now, "NEW"))
		if id := now - s.perDay; id >= s.copied {
			changes = append(changes, s.change(connectors.Update, id, now, "PAID"))
		}
		if id := now - 3*s.perDay; id >= s.copied {
			changes = append(changes, s.change(connectors.Update, id, now, "SHIPPED"))
		}

		for range (i+1)*s.scattered/s.perDay - i*s.scattered/s.perDay {
			changes = append(changes, s.change(connectors.Update, s.rng.Int64N(now), now, "REFUNDED"))
		}
	}

	return changes
}

// writerCost is what the Merger spent on a table. The time to generate the changes is not included.
type writerCost struct {
	cpu                  float64 // seconds
	bytes                int64
	commits, compactions int64
}

// age writes the table with default settings. It calls copied after the first copy.
func (o *ReadOptions) age(ctx context.Context, s *shop, copied func() error) (writerCost, error) {
	var cost writerCost
	m, written, err := openWith(ctx, o.Work, compact.Options{})
	if err != nil {
		return cost, err
	}
	defer m.Close(ctx)

	// A worker finishes its maintenance whenever no changes are waiting.
	merge := func(changes []connectors.Change, thenIdle bool) error {
		batches := packBatches(m.Progress(progressKey)+1, changes)
		before, _ := usage()
		_, err := m.Merge(ctx, batches)
		if err == nil && thenIdle {
			_, err = maintain(ctx, m)
		}

		after, _ := usage()
		cost.cpu += after - before
		cost.commits++
		return err
	}

	copyRows := int64(o.CopyRows)
	for from := int64(0); from < s.copied; from += copyRows {
		if err := merge(s.snapshot(from, copyRows), from+copyRows >= s.copied); err != nil {
			return cost, err
		}
	}

	if err := copied(); err != nil {
		return cost, err
	}

	for day := range o.Days {
		changes := s.day(day)
		for chunk := range slices.Chunk(changes, (len(changes)+o.Commits-1)/o.Commits) {
			if err := merge(chunk, true); err != nil {
				return cost, err
			}
		}
	}

	cost.bytes, cost.compactions = written.n.Load(), m.Stats().Compactions
	return cost, nil
}
