package pipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/recordbuf"
	"sluice.io/sluice/worker/source/checkpoint"
)

const (
	// maxBytes is the size of the waiting records above which Add waits.
	maxBytes = 4 << 20
	// recordOverhead is what a record takes besides its key, value and headers.
	recordOverhead = 128
	// minRunBytes and maxRunBytes limit the buffer of an item, unless a single record is larger.
	minRunBytes, maxRunBytes = 4 << 10, 256 << 10
	// maxBlocked is how long a Writer waits while no table makes progress. A session must not keep its snapshot open for ever.
	maxBlocked = 20 * time.Second
	// pollInterval is how often a Writer that waits checks the configured sinks.
	pollInterval = 250 * time.Millisecond
)

// ErrSinksChanged ends a Writer when other sinks read its topics than at its start.
var ErrSinksChanged = errors.New("the sinks that read the source have changed")

// BlockedError ends a Writer when the task of a table has ended, or takes no records. Target is empty if no sink reads the source.
type BlockedError struct{ Target }

// Error implements error.
func (e *BlockedError) Error() string {
	if e.Sink == "" {
		return "no sink reads the topics of the source"
	}
	return fmt.Sprintf("sink %s is not storing the records of topic %s", e.Sink, e.Topic)
}

// Tables has the bronze tables that store some topics. The list of a topic is empty if no sink reads it.
type Tables map[string][]checkpoint.Bronze

// Writer is the end of a pipe for one session of a source. After its first error all calls return that error, and each table has received
// a prefix of its records. It is safe for concurrent use.
type Writer struct {
	hub     *Hub
	sinks   map[string]*config.Sink
	waiting func(on Target, since time.Time) error

	targets  map[string][]*queue // by open topic
	queues   int
	unsynced map[string]bool // topics with records after the last barrier
	bytes    int64
	moved    time.Time // when a table last took records or acknowledged a barrier
	err      error
}

// Writer returns a Writer for the sinks that are configured now. The caller must close it.
//
// waiting is called regularly while a method waits, with the table that holds it up and the time since which none has made progress. An
// error of it is returned by that method.
func (h *Hub) Writer(waiting func(on Target, since time.Time) error) *Writer {
	w := &Writer{hub: h, sinks: h.Sinks(), waiting: waiting, targets: map[string][]*queue{}, unsynced: map[string]bool{}}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writers[w] = true
	return w
}

// Close drops the records that no Reader has taken.
func (w *Writer) Close() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.fail(kafka.ErrClosed)
}

// fail ends the Writer. The queues are emptied at once, so that no table gets records that follow lost ones. The caller holds the lock.
func (w *Writer) fail(err error) {
	if w.err != nil {
		return
	}
	w.err = err

	for _, queues := range w.targets {
		for _, q := range queues {
			q.writer = nil
			q.items = nil
			q.records = 0
			q.bytes = 0
			w.hub.tidy(q)
		}
	}

	delete(w.hub.writers, w)
	w.hub.announce()
}

// readersOf returns the names of the sinks that read a topic, sorted.
func readersOf(sinks map[string]*config.Sink, topic string) (names []string) {
	for name, s := range sinks {
		if s.Reads(topic) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Open makes a topic known to the sinks, and creates a queue for each that reads it.
func (w *Writer) Open(topic string) error {
	names := readersOf(w.sinks, topic)
	h := w.hub
	h.mu.Lock()
	defer h.mu.Unlock()

	if _, open := w.targets[topic]; open || w.err != nil {
		return w.err
	}
	h.topics[topic] = true
	w.targets[topic] = nil

	for _, name := range names {
		t := Target{Sink: name, Topic: topic}
		if former := h.queue(t).writer; former != nil {
			former.fail(kafka.ErrFenced)
		}
		q := h.queue(t)
		q.writer = w
		w.targets[topic] = append(w.targets[topic], q)
		w.queues++
	}

	return nil
}

// Check returns the Writer's error. It ends the Writer with ErrSinksChanged if that is due.
func (w *Writer) Check() error {
	now := w.hub.Sinks()
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	if maps.Equal(now, w.sinks) {
		return w.err
	}
	w.fail(ErrSinksChanged)
	return w.err
}

// Add copies records for an open topic into its queues. It discards them if only other topics have sinks, and waits if none has.
func (w *Writer) Add(ctx context.Context, topic string, records ...connectors.Record) error {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()

	if err := w.await(ctx, maxBlocked, w.full); err != nil {
		return err
	}
	queues, open := w.targets[topic]
	if !open {
		return fmt.Errorf("write to topic %s: it was not opened", topic)
	}

	w.unsynced[topic] = true
	if len(queues) == 0 {
		return nil
	}

	now := time.Now().UnixMilli()
	for i := range records {
		for _, q := range queues {
			w.bytes += q.add(&records[i], now)
		}
	}

	return nil
}

// sizeOf returns the bytes that a copy of a record needs. The prefix of its value stays shared.
func sizeOf(r *connectors.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Value)
	}
	return size
}

// add appends a copy of a record, and returns its size.
func (q *queue) add(r *connectors.Record, nowMs int64) int64 {
	size := sizeOf(r)
	run := q.runFor(size)
	b := run.buffer
	kept := connectors.Record{Topic: q.Topic, TimestampMs: nowMs, Key: b.Copy(r.Key), ValuePrefix: r.ValuePrefix, Value: b.Copy(r.Value)}
	for _, h := range r.Headers {
		b.Headers = append(b.Headers, connectors.Header{Key: h.Key, Value: b.Copy(h.Value)})
	}

	if n := len(r.Headers); n > 0 {
		kept.Headers = slices.Clip(b.Headers[len(b.Headers)-n:])
	}

	b.Records = append(b.Records, kept)
	bytes := int64(recordOverhead + size)
	run.bytes += bytes
	q.unmarked = true
	q.records++
	q.bytes += bytes
	return bytes
}

// runFor returns the last item, after it has made sure that this has room for size more bytes. Runs grow while the Reader is behind.
func (q *queue) runFor(size int) *item {
	switch n := len(q.items); {
	case n == 0 || q.items[n-1].barrier != nil:
		q.items = append(q.items, item{buffer: recordbuf.Get(max(size, minRunBytes))})
		q.wake()
	case len(q.items[n-1].buffer.Free()) < size:
		grown := min(4*cap(q.items[n-1].buffer.Bytes), maxRunBytes)
		q.items = append(q.items, item{buffer: recordbuf.Get(max(size, grown))})
	}
	return &q.items[len(q.items)-1]
}

// full reports whether Add must wait, and returns the table with the most waiting bytes.
func (w *Writer) full() (on Target, blocked bool) {
	if w.queues > 0 && w.bytes < maxBytes {
		return on, false
	}

	most := int64(0)
	for _, queues := range w.targets {
		for _, q := range queues {
			if q.bytes > most {
				on, most = q.Target, q.bytes
			}
		}
	}

	return on, true
}

// Start waits, without a time limit, until there is a sink and the tasks of all tables run, and returns the tables of all open topics.
func (w *Writer) Start(ctx context.Context) (Tables, error) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	unread := func() (Target, bool) { return Target{}, len(w.sinks) == 0 }
	if err := w.await(ctx, 0, unread); err != nil {
		return nil, err
	}
	return w.barrier(ctx, 0, slices.Sorted(maps.Keys(w.targets)))
}

// Sync waits until the tables have committed all records that were added before. It returns the tables of the topics that have had
// records since the last call.
func (w *Writer) Sync(ctx context.Context) (Tables, error) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()

	topics := slices.Sorted(maps.Keys(w.unsynced))
	clear(w.unsynced)
	tables, err := w.barrier(ctx, maxBlocked, topics)
	if err != nil {
		for _, topic := range topics { // ctx may have ended, and another call must not take their records for committed
			w.unsynced[topic] = true
		}
	}
	return tables, err
}

// barrier puts a barrier into each queue of some topics, and waits until all are acknowledged. The caller holds the lock.
func (w *Writer) barrier(ctx context.Context, limit time.Duration, topics []string) (Tables, error) {
	if w.err != nil {
		return nil, w.err
	}

	var all []*Barrier
	tables := Tables{}
	for _, topic := range topics {
		tables[topic] = []checkpoint.Bronze{}
		for _, q := range w.targets[topic] {
			b := &Barrier{queue: q}
			q.items = append(q.items, item{barrier: b})
			q.wake()
			all = append(all, b)
		}
	}

	open := all
	err := w.await(ctx, limit, func() (Target, bool) {
		for len(open) > 0 && open[0].done {
			open = open[1:]
		}
		if len(open) == 0 {
			return Target{}, false
		}
		return open[0].queue.Target, true
	})
	if err != nil {
		return nil, err
	}

	for _, b := range all {
		tables[b.queue.Topic] = append(tables[b.queue.Topic], b.table)
	}
	return tables, nil
}

// await waits while blocked reports true. If limit is not 0, the Writer ends when no table has made progress for that long. The caller
// holds the lock.
func (w *Writer) await(ctx context.Context, limit time.Duration, blocked func() (Target, bool)) error {
	on, waits := blocked()
	if !waits || w.err != nil {
		return w.err
	}
	since := time.Now()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()

	for ; waits && w.err == nil; on, waits = blocked() {
		if w.moved.After(since) {
			since = w.moved
		}
		if limit > 0 && time.Since(since) > limit {
			w.fail(&BlockedError{Target: on})
			break
		}

		changed := w.hub.changed
		w.hub.mu.Unlock()
		var err error
		select {
		case <-changed:
		case <-poll.C:
			err = cmp.Or(w.Check(), w.waiting(on, since))
		case <-ctx.Done():
			err = ctx.Err()
		}

		w.hub.mu.Lock()
		if err != nil {
			return err
		}
	}

	return w.err
}
