package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/events"
	"sluice.io/sluice/connectors/events/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/guard"
)

// Options configure Run.
type Options struct {
	Store string
	// Ask has the store carry out a request, on whichever node.
	Ask func(context.Context, *ask.Request) (*ask.Answer, error)

	Client    *kafka.Client
	Topic     string
	Partition int32
	// Router decodes messages of Debezium's outbox event router, and Decoder the change events of the table itself.
	Router, Decoder connectors.Decoder
	// Group is the consumer group that shows the position of the relay. A new relay starts there if the position was
	// stored for the same Events, which is the id of the topic with the store's events, or "" if topics have no ids.
	// Another topic would lack the earlier rows.
	Group, Events string

	Logger *slog.Logger
	// Trouble receives what the relay waits for, and "" when it continues.
	Trouble func(string)
	// Wrote receives the number of bytes sent.
	Wrote func(bytes int64)
}

// ErrRow: a row cannot become an event.
var ErrRow = errors.New("a row of the outbox cannot become an event")

const (
	// atOnce is the number of aggregates that are written concurrently.
	atOnce = 64
	// mostIDs is the number of event ids that are remembered, 16 bytes each.
	mostIDs = 1 << 20
	// page is the number of events to read at once.
	page = 1000
)

type relay struct {
	Options
	mu    sync.Mutex
	known map[string]*aggregate
	ids   int
}

// aggregate is what the relay knows of an aggregate.
type aggregate struct {
	version int64
	ids     map[uuid.UUID]struct{} // of its events
}

// Run relays a partition until ctx ends. It fails with ErrRow, or if the partition cannot be read any more.
func Run(ctx context.Context, o Options) error {
	r := &relay{Options: o, known: map[string]*aggregate{}}
	ends, err := o.Client.Offsets(ctx, o.Topic, o.Partition)
	if err != nil {
		return err
	}
	from, err := o.Client.GroupOffset(ctx, o.Group, o.Topic, o.Partition, o.Events)
	if err != nil {
		o.Logger.Info("cannot fetch the consumer group's offsets; rereading all rows of the outbox, which leaves stored events unchanged",
			"group", o.Group, "error", err)
	}
	if start := ends[o.Partition].Start; from < start || from > ends[o.Partition].End {
		if from >= 0 && from < start {
			o.Logger.Warn("rows of the outbox are gone from Kafka and never became events: keep its topic for longer than the store may be stopped",
				"topic", o.Topic, "partition", o.Partition, "from", from, "to", start-1)
		}
		from = start
	}
	in := o.Client.Read(o.Topic, o.Partition, from, "")
	defer in.Close()
	for {
		b, err := in.Next(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		if err := r.hand(ctx, b.Records); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		o.Wrote(b.Bytes)
		if err := o.Client.SetGroupOffset(ctx, o.Group, o.Topic, o.Partition, b.Next, o.Events); err != nil && ctx.Err() == nil {
			o.Logger.Info("cannot save the outbox offset; rows may be read again", "error", err)
		}
	}
}

// hand brings records to the store.
func (r *relay) hand(ctx context.Context, records []connectors.Record) error {
	var order []string
	rows := map[string][]row{}
	var changes []connectors.Change
	for i := range records {
		rec := &records[i]
		var err error
		if changes, err = r.decode(changes[:0], rec); err != nil {
			return bad(rec.Topic, rec.Partition, rec.Offset, err)
		}
		for k := range changes {
			one, ok, err := rowOf(&changes[k])
			if err != nil {
				return bad(rec.Topic, rec.Partition, rec.Offset, err)
			}
			if !ok {
				continue
			}
			key := events.Key(one.aggregate, one.of)
			if rows[key] == nil {
				order = append(order, key)
			}
			rows[key] = append(rows[key], one)
		}
	}
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(atOnce)
	for _, key := range order {
		g.Go(func() error {
			for i := range rows[key] {
				if err := r.put(ctx, key, &rows[key][i]); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// decode decodes a record of either kind. The router puts the id of a row into a header.
func (r *relay) decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	if _, routed := rec.Header("id"); routed {
		return r.Router.Decode(dst, rec)
	}
	return r.Decoder.Decode(dst, rec)
}

func bad(topic string, partition int32, offset int64, err error) error {
	return fmt.Errorf("%w: offset %d of %s-%d: %w. Change the model so that it accepts the event, or move the consumer group past it, and "+
		"restart the task",
		ErrRow, offset, topic, partition, err)
}

// put has the store keep the event of a row, once.
func (r *relay) put(ctx context.Context, key string, one *row) error {
	id, err := uuid.Parse(events.NewCommandID(one.aggregate, one.of, one.id).EventID(0))
	if err != nil {
		return err
	}
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		a, err := r.look(ctx, key, one)
		if err == nil {
			if _, there := a.ids[id]; there {
				return nil
			}
			var done *ask.Answer
			expected := a.version // for this request alone, which the store may still have when the next one is sent
			done, err = r.Ask(ctx, &ask.Request{Store: r.Store, Type: one.aggregate, ID: one.of, Key: one.id, Expected: &expected, Forgets: true,
				Events: []events.Event{{Type: one.event, Data: one.data, Metadata: one.metadata}}})
			if err == nil {
				r.Trouble("")
				a.version = done.Version
				a.ids[id] = struct{}{}
				r.count(1)
				return nil
			}
		}
		var no *ask.Fault
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case !errors.As(err, &no) || no.Reason == ask.Unavailable || no.Reason == ask.Doubt:
			r.Trouble(fmt.Sprintf("the event store %s does not accept the rows of %s now: %v", r.Store, one.topic, err))
		case no.Reason == ask.Version: // another writer has changed the aggregate
			r.forget(key)
			continue
		default:
			return bad(one.topic, one.partition, one.offset, fmt.Errorf("event %s of %s: %w", one.event, key, no))
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// look returns what is known of an aggregate. It asks the store before the first event. Only writers of the aggregate
// change it.
func (r *relay) look(ctx context.Context, key string, one *row) (*aggregate, error) {
	r.mu.Lock()
	a := r.known[key]
	r.mu.Unlock()
	if a != nil {
		return a, nil
	}
	a = &aggregate{ids: map[uuid.UUID]struct{}{}}
	for {
		got, err := r.Ask(ctx, &ask.Request{Store: r.Store, Type: one.aggregate, ID: one.of, From: a.version + 1, Limit: page})
		if err != nil {
			return nil, err
		}
		for i := range got.Events {
			id, err := uuid.Parse(got.Events[i].ID)
			if err != nil {
				return nil, err
			}
			a.version, a.ids[id] = got.Events[i].Version, struct{}{}
		}
		if a.version >= got.Version || len(got.Events) == 0 {
			break
		}
	}
	r.count(len(a.ids))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known[key] = a
	return a, nil
}

// count adds to the amount that is remembered. If it exceeds the limit, everything is forgotten and looked up again
// when it is needed.
func (r *relay) count(more int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids += more; r.ids > mostIDs {
		r.known, r.ids = map[string]*aggregate{}, 0
	}
}

func (r *relay) forget(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.known, key)
}
