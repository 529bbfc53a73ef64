package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/text/redact"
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
	// Naming determines the aggregate type of rows that do not have one.
	Naming Naming
	// Knows reports whether the model has a type of event. It only serves to word a refusal, and may be nil.
	Knows func(aggregateType, eventType string) bool
	// Skip has rows that are left out if they cannot become events.
	Skip []config.OutboxRow
	// Group is the consumer group that shows the position of the relay. A new relay starts there if the position was
	// stored for the same Events, which is the id of the topic with the store's events, or "" if topics have no ids.
	// Another topic would lack the earlier rows.
	Group, Events string

	Logger *slog.Logger
	// Notices takes the rows that were skipped or lost. It may be nil.
	Notices notice.Reporter
	// Trouble receives what the relay waits for, and "" when it continues.
	Trouble func(string)
	// Wrote receives the number of bytes sent.
	Wrote func(bytes int64)
	// Progress is called when the relay has finished a batch, and repeatedly while it sees that no rows wait. It may be nil.
	Progress func()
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
	topicType string // the aggregate type that the topic's name tells
	noType    error  // why it tells none

	mu      sync.Mutex
	known   map[string]*aggregateState
	ids     int
	skipped map[identity]bool // so that a row which Debezium sends again stays out
}

func newRelay(o Options) *relay {
	o.Notices = notice.Or(o.Notices)
	if o.Progress == nil {
		o.Progress = func() {}
	}
	r := &relay{Options: o, known: map[string]*aggregateState{}, skipped: map[identity]bool{}}
	r.topicType, r.noType = o.Naming.typeOf(o.Topic)
	return r
}

// aggregateState is what the relay knows of an aggregate.
type aggregateState struct {
	version int64
	ids     map[uuid.UUID]struct{} // of its events
}

func (a *aggregateState) has(id uuid.UUID) bool {
	_, ok := a.ids[id]
	return ok
}

// Run relays a partition until ctx ends. It fails with ErrRow, or if the partition cannot be read any more.
func Run(ctx context.Context, o Options) error {
	r := newRelay(o)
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
			r.lost(from, start)
		}
		from = start
	}

	in := o.Client.Read(o.Topic, o.Partition, from, "")
	defer in.Close()

	for {
		b, err := r.next(ctx, in)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}

		err = r.hand(ctx, b.Records)
		if ctx.Err() != nil {
			return nil
		}
		if bad, ok := errors.AsType[*badRow](err); ok {
			r.remember(ctx, bad.offset)
			return r.stopsAt(bad)
		}
		if err != nil {
			return err
		}

		o.Wrote(b.Bytes)
		r.remember(ctx, b.Next)
		r.Progress()
	}
}

// next waits for the next batch. Meanwhile it reports whether the broker has no rows or does not answer.
func (r *relay) next(ctx context.Context, in *kafka.Reader) (kafka.Batch, error) {
	for {
		moment, cancel := context.WithTimeout(ctx, time.Second)
		b, err := in.Next(moment)
		quiet := err != nil && errors.Is(err, moment.Err()) && ctx.Err() == nil
		cancel()
		if !quiet {
			return b, err
		}

		r.Trouble(in.Trouble())
		if in.Current() {
			r.Progress()
		}
	}
}

// remember stores the offset before which all rows are done.
func (r *relay) remember(ctx context.Context, next int64) {
	if err := r.Client.SetGroupOffset(ctx, r.Group, r.Topic, r.Partition, next, r.Events); err != nil && ctx.Err() == nil {
		r.Logger.Info("cannot save the outbox offset; rows may be read again", "error", err)
	}
}

// hand brings records to the store. If the error is a *badRow, all rows before that one are stored.
func (r *relay) hand(ctx context.Context, records []connectors.Record) error {
	for len(records) > 0 {
		rows, n, stop := r.read(records)
		if err := r.store(ctx, rows); err != nil {
			return err
		}
		records = records[n:]

		if missing, ok := errors.AsType[connectors.Awaited](stop); ok {
			stop = missing.Await(ctx, r.Trouble)
			r.Trouble("")
		} else if bad, ok := errors.AsType[*badRow](stop); ok && r.skips(bad) {
			records, stop = records[1:], nil
		}

		if stop != nil {
			return stop
		}
	}

	return nil
}

// read returns the rows of the first n records. The error is about the record after them.
func (r *relay) read(records []connectors.Record) (rows []row, n int, err error) {
	var changes []connectors.Change
	for i := range records {
		rec := &records[i]
		changes, err = r.decode(changes[:0], rec)
		if err != nil {
			if _, poison := connectors.IsPoison(err); poison {
				cause := redact.Errorf("it cannot be decoded: %w", redact.Value(err))
				err = &badRow{identity: routedAs(rec), offset: rec.Offset, cause: cause, way: setConverters}
			}
			return rows, i, err
		}

		for k := range changes {
			if !isNew(&changes[k]) {
				continue
			}
			one, bad := r.rowOf(&changes[k])
			if bad == nil {
				rows = append(rows, one)
			} else if !r.skips(bad) { // the other rows of the record count
				return rows, i, bad
			}
		}
	}

	return rows, len(records), nil
}

// store has the store keep rows. If the error is a *badRow, it is the first. An aggregate with a refused row gets none of its later
// ones, and the other aggregates get at least those before it.
func (r *relay) store(ctx context.Context, rows []row) error {
	var order []string
	byAggregate := map[string][]*row{}
	for i := range rows {
		key := eventmodel.Key(rows[i].aggregate, rows[i].of)
		if byAggregate[key] == nil {
			order = append(order, key)
		}
		byAggregate[key] = append(byAggregate[key], &rows[i])
	}

	var first atomic.Pointer[badRow]
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(atOnce)

	for _, key := range order {
		g.Go(func() error {
			for _, one := range byAggregate[key] {
				if bad := first.Load(); bad != nil && bad.offset < one.offset {
					return nil
				}

				err := r.put(ctx, key, one)
				bad, refused := errors.AsType[*badRow](err)
				switch {
				case refused && !r.skips(bad):
					r.mu.Lock()
					defer r.mu.Unlock()
					if other := first.Load(); other == nil || bad.offset < other.offset {
						first.Store(bad)
					}
					return nil
				case !refused && err != nil:
					return err
				}
			}

			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return err
	}
	if bad := first.Load(); bad != nil {
		return bad
	}
	return nil
}

// decode decodes a record of either kind.
func (r *relay) decode(dst []connectors.Change, rec *connectors.Record) ([]connectors.Change, error) {
	if routed(rec) {
		return r.Router.Decode(dst, rec)
	}
	if rec.Value == nil { // a tombstone, whatever its key is
		return dst, nil
	}
	return r.Decoder.Decode(dst, rec)
}

// routed reports whether a record is a message of the router, which puts the id of the row into a header.
func routed(rec *connectors.Record) bool {
	_, ok := rec.Header("id")
	return ok
}

// put has the store keep the event of a row, once.
func (r *relay) put(ctx context.Context, key string, one *row) error {
	id, err := one.eventID(one.id)
	if err != nil {
		return err
	}

	alias := id
	if one.alias != "" {
		alias, err = one.eventID(one.alias)
		if err != nil {
			return err
		}
	}

	for pause := 20 * time.Millisecond; ; pause = delay.Double(pause, 5*time.Second) {
		a, err := r.load(ctx, key, one)
		if err == nil {
			if a.has(id) || a.has(alias) {
				return nil
			}

			var done *ask.Answer
			expected := a.version // for this request alone, which the store may still have when the next one is sent
			done, err = r.Ask(ctx, &ask.Request{
				Store:    r.Store,
				Type:     one.aggregate,
				ID:       one.of,
				Key:      one.id,
				Expected: &expected,
				Forgets:  true,
				Events:   []eventmodel.Event{{Type: one.event, Data: one.data, Metadata: one.metadata}},
			})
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
			r.Trouble(fmt.Sprintf("the event store %s is not accepting the rows of %s at the moment: %s", r.Store, r.Topic, redact.Text(err)))
		case no.Reason == ask.Version: // another writer has changed the aggregate
			r.forget(key)
			continue
		default:
			way := "change events.model so that it accepts the event"
			if no.Reason == ask.TooLarge {
				way = "raise max.message.bytes of the event store's topic and restart the task"
			}
			refusal := redact.Value(no)

			if no.Reason == ask.Unknown { // it names only types
				refusal = no
			} else if r.Knows != nil && !r.Knows(one.aggregate, one.event) {
				refusal = fmt.Errorf("%s has no event %q", one.aggregate, one.event)
			}

			return one.bad(redact.Errorf("event %s of %s: %w", one.event, redact.Value(key), refusal), way)
		}

		if !delay.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// load returns what is known of an aggregate. It asks the store before the first event. Only writers of the aggregate
// change it.
func (r *relay) load(ctx context.Context, key string, one *row) (*aggregateState, error) {
	r.mu.Lock()
	a := r.known[key]
	r.mu.Unlock()
	if a != nil {
		return a, nil
	}

	a = &aggregateState{ids: map[uuid.UUID]struct{}{}}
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
	r.ids += more
	if r.ids > mostIDs {
		r.known, r.ids = map[string]*aggregateState{}, 0
	}
}

func (r *relay) forget(key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.known, key)
}
