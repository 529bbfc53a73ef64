package eventstores

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

const (
	// mostFollowers limits the streams of events on a node.
	mostFollowers = 500
	// mostDelay is the maximum time that a client may take for a batch. Then reading for it stops, because fetched
	// records use memory that other streams need.
	mostDelay = 300 * time.Millisecond
	// storePollInterval is the interval in which a stream checks that the store still exists.
	storePollInterval = 10 * time.Second
)

// stream sends the events of a store's partitions.
type stream struct {
	cl   *kafka.Client
	cfg  *config.EventStore
	next map[int32]int64 // to read, by partition; one that is read to its end is gone
	ends map[int32]int64 // nil if the events have no end
	each func([]events.Placed) error
	keys eventmodel.Keys // of personal data
	// there reports by an error that the store is gone.
	there func() error
	gaps  *gaps
}

// Follow implements apievents.Store. Events are read from the topic, by any node, so that it makes no difference who owns a partition.
func (s *Stores) Follow(ctx context.Context, store string, span events.Span, begun func(map[int32]int64),
	each func([]events.Placed) error) error {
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

	cl, err := s.o.Kafka(ctx, cfg.Kafka)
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
			return ask.Faultf(ask.Invalid, "%s names a partition that event store %s does not have: it has %d", events.Position(store, p, at),
				store, cfg.Partitions)
		}
	}

	f := stream{
		cl:    cl,
		cfg:   cfg,
		next:  map[int32]int64{},
		each:  each,
		gaps:  &s.gaps,
		keys:  s.o.Worker.Keys(cfg.Keys),
		there: func() error { _, err := s.find(ctx, store); return err },
	}

	after, lost := map[int32]int64{}, map[int32]int64{}
	for _, p := range partitions {
		f.next[p] = 0
		if span.New {
			f.next[p] = ends[p].End
		}

		if at, ok := span.After[p]; ok {
			if at >= ends[p].End {
				return ask.Faultf(ask.Invalid, "%s is beyond the last event of its partition, which ends before %d. If the store was restored, "+
					"new events reuse the positions of lost ones, so retrying would skip them: go back to the position that `sluice events restore` "+
					"printed, or to %s for the whole partition", events.Position(store, p, at), ends[p].End, events.Position(store, p, -1))
			}
			f.next[p] = at + 1
		}

		start := max(ends[p].Start, s.gaps.end(cfg.Topic, p))
		if max(f.next[p], 1) < start { // offset 0 has a barrier
			lost[p] = start - 1
		}
		f.next[p] = max(f.next[p], start)
		after[p] = f.next[p] - 1
	}

	if len(lost) > 0 {
		return lostEvents(cfg, lost, after)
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

	ticker := time.NewTicker(storePollInterval)
	defer ticker.Stop()

	for {
		select {
		case records := <-found:
			lags := time.AfterFunc(mostDelay, stop)
			err := f.hand(records)
			if !lags.Stop() || err != nil {
				return err
			}
		case err := <-done:
			open--
			if err != nil {
				return err
			}
			if open == 0 {
				clear(f.next)
				return nil
			}
		case <-ticker.C:
			if err := f.there(); err != nil {
				return err
			}
		}
	}
}

// hand passes on the records that are events.
func (f *stream) hand(records []connectors.Record) error {
	var list []events.Placed
	var lost error
	p := records[0].Partition
	for i := range records {
		r := &records[i]
		isEvent := r.Key != nil && kafka.Valid(r)
		// An owner writes an event only right after a record of its own, so a gap before one is not the marker of a stranger's transaction.
		if isEvent && r.Offset > max(f.next[p], 1) {
			f.gaps.note(r.Topic, p, r.Offset)
			before := map[int32]int64{p: r.Offset - 1}
			lost = lostEvents(f.cfg, before, before)
			break
		}

		f.next[p] = r.Offset + 1
		if !isEvent {
			continue
		}

		e, err := eventmodel.Decode(r.Value)
		if err != nil {
			return err
		}

		if err := f.cfg.Model.Open(e, f.keys); err != nil {
			fault := ask.Faultf(ask.Unavailable, "the event at %s cannot be decrypted: %v", events.Position(f.cfg.Name, p, r.Offset), err)
			fault.Lasting = errors.Is(err, eventkeys.ErrMissing)
			lost = fault
			break
		}

		list = append(list, events.Placed{Partition: p, Offset: r.Offset, Event: e})
	}

	if len(list) > 0 {
		if err := f.each(list); err != nil {
			return err
		}
	}
	return lost
}

// lostEvents returns the error of a stream whose topic lacks records up to some positions. It can go on from the positions after.
func lostEvents(cfg *config.EventStore, lost, after map[int32]int64) error {
	return ask.Faultf(ask.Lost, "topic %s has lost records up to %s, so the stream would be missing events; table %s contains those that "+
		"reached the lake. To continue without them, send after=%s", cfg.Topic, events.Positions(cfg.Name, lost), cfg.Path,
		strings.ReplaceAll(events.Positions(cfg.Name, after), ", ", "&after="))
}

// gaps has the gaps within partitions, such as those of compaction, that streams have just met. An answer that has begun can only
// be broken off, so its client learns the reason when it connects again.
type gaps struct {
	mu sync.Mutex
	m  map[topicPartition]gap
}

type topicPartition struct {
	topic     string
	partition int32
}

type gap struct {
	end int64 // offset of the record after it
	met time.Time
}

// gapLasts is how long a gap is remembered. The topic may be created again.
const gapLasts = time.Minute

func (g *gaps) note(topic string, partition int32, end int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.m == nil {
		g.m = map[topicPartition]gap{}
	}
	g.m[topicPartition{topic, partition}] = gap{end, time.Now()}
}

// end returns the offset after the last gap that was met in a partition, or 0.
func (g *gaps) end(topic string, partition int32) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if last := g.m[topicPartition{topic, partition}]; time.Since(last.met) < gapLasts {
		return last.end
	}
	return 0
}
