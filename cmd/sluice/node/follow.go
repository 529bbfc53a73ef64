package node

import (
	"context"
	"maps"
	"time"

	apievents "sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/events"
	"sluice.io/sluice/connectors/events/ask"
	"sluice.io/sluice/connectors/kafka"
)

const (
	// mostFollowers limits the streams of events on a node.
	mostFollowers = 500
	// mostDelay is the maximum time that a client may take for a batch. Then reading for it stops, because fetched
	// records use memory that other streams need.
	mostDelay = 300 * time.Millisecond
	// storeLook is the interval in which a stream checks that the store still exists.
	storeLook = 10 * time.Second
)

// stream sends the events of a store's partitions.
type stream struct {
	cl   *kafka.Client
	cfg  *config.EventStore
	next map[int32]int64 // to read, by partition; one that is read to its end is gone
	ends map[int32]int64 // nil if the events have no end
	each func([]apievents.Placed) error
	keys events.Keys // of personal data
	// there reports by an error that the store is gone.
	there func() error
}

// Follow implements apievents.Store. Events are read from the topic, by any node, so that it makes no difference who owns a partition.
func (s *eventStores) Follow(ctx context.Context, store string, span apievents.Span, begun func(map[int32]int64),
	each func([]apievents.Placed) error) error {
	cfg, err := s.find(ctx, store)
	if err != nil {
		return err
	}
	select {
	case s.followers <- struct{}{}:
		defer func() { <-s.followers }()
	default:
		return ask.Faultf(ask.Unavailable, "%d event streams are open on this node, which is the limit: try another node, or try again later",
			mostFollowers)
	}
	cl, err := s.n.clients.dial(ctx, s.n.clients.base.With(cfg.Kafka))
	if err != nil {
		return err
	}
	partitions := make([]int32, cfg.Partitions)
	for p := range partitions {
		partitions[p] = int32(p)
	}
	ends, err := cl.Offsets(ctx, cfg.Topic, partitions...)
	if err != nil {
		return err
	}
	for p, at := range span.After {
		if p >= cfg.Partitions {
			return ask.Faultf(ask.Invalid, "%s names a partition that event store %s does not have: it has %d", apievents.Position(store, p, at),
				store, cfg.Partitions)
		}
	}
	f := stream{cl: cl, cfg: cfg, next: map[int32]int64{}, each: each, keys: s.n.worker.Keys(cfg.Keys),
		there: func() error { _, err := s.find(ctx, store); return err }}
	after := map[int32]int64{}
	for _, p := range partitions {
		f.next[p] = ends[p].Start
		if span.New {
			f.next[p] = ends[p].End
		}
		if at, ok := span.After[p]; ok {
			if at >= ends[p].End {
				return ask.Faultf(ask.Invalid, "%s is beyond the last event of its partition, which ends before %d", apievents.Position(store, p, at),
					ends[p].End)
			}
			f.next[p] = max(at+1, ends[p].Start)
		}
		after[p] = f.next[p] - 1
	}
	if !span.GoesOn {
		f.ends = map[int32]int64{}
		for p, e := range ends {
			f.ends[p] = e.End
		}
		maps.DeleteFunc(f.next, func(p int32, next int64) bool { return next >= f.ends[p] })
	}
	begun(after)
	for len(f.next) > 0 {
		if err := f.round(ctx); err != nil {
			return err
		}
	}
	return nil
}

// round reads until the end, or until the client lags behind. Then what was read for it is dropped, and read again in
// the next round.
func (f *stream) round(ctx context.Context) error {
	reading, stop := context.WithCancel(ctx)
	found, done := make(chan []connectors.Record), make(chan error, len(f.next))
	open := len(f.next)
	defer func() {
		for stop(); open > 0; open-- {
			<-done
		}
	}()
	for p, from := range f.next {
		to := int64(1 << 62)
		if f.ends != nil {
			to = f.ends[p]
		}
		go func() {
			done <- f.cl.Scan(reading, f.cfg.Topic, p, from, to, func(records []connectors.Record) error {
				select {
				case found <- records:
					return nil
				case <-reading.Done():
					return reading.Err()
				}
			})
		}()
	}
	look := time.NewTicker(storeLook)
	defer look.Stop()
	for {
		select {
		case records := <-found:
			lags := time.AfterFunc(mostDelay, stop)
			err := f.hand(records)
			if !lags.Stop() || err != nil {
				return err
			}
		case err := <-done:
			if open--; err != nil {
				return err
			}
			if open == 0 {
				clear(f.next)
				return nil
			}
		case <-look.C:
			if err := f.there(); err != nil {
				return err
			}
		}
	}
}

// hand passes on the records that are events.
func (f *stream) hand(records []connectors.Record) error {
	var list []apievents.Placed
	for i := range records {
		r := &records[i]
		if r.Key == nil || !kafka.Valid(r) {
			continue
		}
		e, err := events.Decode(r.Value)
		if err == nil {
			err = f.cfg.Model.Open(e, f.keys)
		}
		if err != nil {
			return err
		}
		list = append(list, apievents.Placed{Partition: r.Partition, Offset: r.Offset, Event: e})
	}
	if len(list) > 0 {
		if err := f.each(list); err != nil {
			return err
		}
	}
	last := &records[len(records)-1]
	f.next[last.Partition] = last.Offset + 1
	return nil
}
