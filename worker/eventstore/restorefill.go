package eventstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/eventtable"
)

// Limits of the records that a restore has in memory (D9), and of a batch. The default limit of brokers is a MiB.
const (
	maxWindowBytes = 64 << 20
	maxBatchBytes  = 500 << 10
)

// WindowRecords is the number of records that are read from the lake at once, unless they are large. Tests lower it.
var WindowRecords = int64(100_000)

var errWindowFull = errors.New("too many bytes")

// window has the next records of each partition. Where no event lies it has a barrier, which all readers skip.
type window struct {
	from    []int64
	records [][]connectors.Record
	known   [][]bool // whether a source has told what lies there
	bytes   int
	single  bool // it has one offset, so it cannot be smaller
}

func newWindow(from, targets []int64, lo, hi int64) *window {
	w := &window{from: from, records: make([][]connectors.Record, len(from)), known: make([][]bool, len(from)), single: hi-lo == 1}
	now := time.Now().UnixMilli()
	for p := range from {
		n := int(max(min(hi, targets[p])-from[p], 0))
		w.records[p], w.known[p] = slices.Repeat([]connectors.Record{{TimestampMs: now}}, n), make([]bool, n)
	}
	return w
}

// claim reports whether the window has an offset of which nothing is known yet, and takes it as known.
func (w *window) claim(partition int32, offset int64) bool {
	if int(partition) >= len(w.from) {
		return false
	}
	i := offset - w.from[partition]
	if i < 0 || i >= int64(len(w.known[partition])) || w.known[partition][i] {
		return false
	}
	w.known[partition][i] = true
	return true
}

// put sets the record of an event at an offset that was claimed.
func (w *window) put(rec connectors.Record) error {
	rec.Headers = slices.DeleteFunc(slices.Clone(rec.Headers), func(h connectors.Header) bool { return h.Key == eventmodel.HeaderAt })
	w.records[rec.Partition][rec.Offset-w.from[rec.Partition]] = rec
	w.bytes += len(rec.Value)
	if w.bytes > maxWindowBytes && !w.single {
		return errWindowFull
	}
	return nil
}

// fill writes records to the new topic, until it has all of them or the time is over.
func (r *restore) fill(ctx context.Context, until time.Time) error {
	targets := r.targets()
	logs, ends := make([]*kafka.Log, len(targets)), make([]int64, len(targets))
	for p := range logs {
		logs[p] = r.client.Log(r.c.Topic, int32(p), r.c.producer(int32(p)))
		defer logs[p].Close()
	}

	if err := forPartitions(ctx, len(logs), func(ctx context.Context, p int) (err error) {
		ends[p], err = logs[p].Resume(ctx)
		return err
	}); err != nil {
		return err
	}

	for width, wrote := max(WindowRecords/int64(len(logs)), 1), false; ; {
		lo := int64(math.MaxInt64)
		r.Written = 0
		for p, end := range ends {
			r.Written += min(end, targets[p])
			if end < targets[p] {
				lo = min(lo, end)
			}
		}

		if r.Written == r.Total || (wrote && time.Now().After(until)) {
			return nil
		}

		w := newWindow(slices.Clone(ends), targets, lo, lo+width)
		err := r.collect(ctx, w, lo, lo+width)
		if errors.Is(err, errWindowFull) {
			width = max(width/4, 1)
			continue
		}
		if err == nil {
			err = forPartitions(ctx, len(logs), func(ctx context.Context, p int) error { return r.append(ctx, logs[p], &ends[p], w.records[p]) })
		}

		wrote = true
		if err != nil {
			return err
		}
	}
}

func forPartitions(ctx context.Context, n int, f func(ctx context.Context, partition int) error) error {
	g, ctx := guard.WithContext(ctx)
	turns := make(chan struct{}, 16)
	for p := range n {
		g.Go(func() error {
			turns <- struct{}{}
			defer func() { <-turns }()
			return f(ctx, p)
		})
	}

	return g.Wait()
}

// collect reads the events with offsets in [lo, hi) into a window. Bronze comes first, since it has the records as they were: their
// headers identify repeated commands. The event table has the events without them.
func (r *restore) collect(ctx context.Context, w *window, lo, hi int64) error {
	put := func(rec connectors.Record) error {
		kind, id, _ := eventmodel.ParseKey(string(rec.Key))
		if p, err := r.c.PartitionOf(kind, id); err != nil || p != rec.Partition {
			return class.Invalidf("the lake contains events in partition %d that the current configuration routes to another partition: delete "+
				"the event store and topic %s, then recreate the event store with its original events.partitions and events.route",
				rec.Partition, r.c.Topic)
		}
		return w.put(rec)
	}

	for _, t := range r.note.Tail {
		if !w.claim(t.Partition, t.Offset) {
			continue
		}

		rec := connectors.Record{Partition: t.Partition, Offset: t.Offset, TimestampMs: t.TimestampMs, Key: t.Key, Value: t.Value}
		for _, h := range t.Headers {
			rec.Headers = append(rec.Headers, connectors.Header{Key: h.Key, Value: h.Value})
		}
		if err := put(rec); err != nil {
			return err
		}
	}

	if err := r.fromBronze(ctx, bronze.PickOptions{Topic: r.c.Topic, From: lo, To: hi, Want: w.claim}, put); err != nil {
		return err
	}
	if r.events == nil || !slices.ContainsFunc(w.known, func(known []bool) bool { return slices.Contains(known, false) }) {
		return nil
	}

	for e, err := range eventtable.Between(ctx, r.events, lo, hi, w.claim) {
		if errors.Is(err, eventtable.ErrSealed) {
			return class.Invalidf("%w: restore the bronze table of topic %s, which contains the complete records", err, r.c.Topic)
		}
		if err != nil {
			return err
		}

		value, err := e.Encode()
		if err != nil {
			return err
		}

		seen := eventmodel.Seen{eventmodel.NewCommandID(e.AggregateType, e.AggregateID, e.ID)}
		if err := put(connectors.Record{
			Partition:   e.Partition,
			Offset:      e.Offset,
			TimestampMs: max(e.CreatedAt.UnixMilli(), 0),
			Value:       value,
			Key:         []byte(eventmodel.Key(e.AggregateType, e.AggregateID)),
			Headers:     []connectors.Header{{Key: eventmodel.HeaderSeen, Value: seen.Encode()}},
		}); err != nil {
			return err
		}
	}

	return nil
}

// fromBronze passes on the records of events that bronze has.
func (r *restore) fromBronze(ctx context.Context, o bronze.PickOptions, put func(connectors.Record) error) error {
	if r.bronze == nil {
		return nil
	}
	dec, err := events.NewRows()
	if err != nil {
		return err
	}

	for found, err := range bronze.Pick(ctx, r.bronze, dec, o) {
		if err != nil {
			return err
		}

		for i := range found.Changes {
			if c := &found.Changes[i]; c.Kind == connectors.RowChange {
				if err := put(*c.Record); err != nil {
					return err
				}
			}
		}
	}

	return nil
}

// append writes records at the offset end, which it moves.
func (r *restore) append(ctx context.Context, log *kafka.Log, end *int64, records []connectors.Record) error {
	const recordBytes = 300 // its headers and framing
	for len(records) > 0 {
		n, size := 0, 0
		for ; n < len(records); n++ {
			size += len(records[n].Key) + len(records[n].Value) + recordBytes
			if size > maxBatchBytes && n > 0 {
				break
			}
		}

		err := log.Append(ctx, *end, records[:n])
		if errors.Is(err, kafka.ErrTooLarge) {
			return class.Invalidf("%w: raise it to %d on topic %s", err, max(size, maxBatchBytes), r.c.Topic)
		}
		if err != nil {
			return fmt.Errorf("fill the new topic: %w", err)
		}
		*end, records = *end+int64(n), records[n:]
	}

	return nil
}
