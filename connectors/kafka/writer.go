package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// maxWaiting is the number of bytes, before compression, above which Add waits. As many more may be on their way.
	maxWaiting = 4 << 20
	// defaultLinger is how long records wait for more, unless somebody waits for them or the client has a linger.ms.
	defaultLinger = 10 * time.Millisecond
)

// Writer writes records to many partitions, in order and without repeats, in batches that are compressed with zstd unless the client
// has a compression.type. Of all Writers with one id the newest counts: once it has written to a partition, the broker refuses the others
// there with ErrFenced.
//
// After an error each partition has a prefix of its records, and all calls return that error. A Writer is safe for concurrent use.
type Writer struct {
	c          *Client
	id         string
	renewEvery time.Duration
	stop       context.CancelFunc
	sender     *guard.Group
	wake       chan struct{} // records wait
	hurry      chan struct{} // somebody waits for them

	mu           sync.Mutex
	topics       map[string][]*writePartition
	waiting      []*writePartition // those with records in open
	bytes        int               // of these records
	added, acked int64             // calls of Add
	spare        [][]byte
	changed      chan struct{} // closed and replaced when bytes, acked or err changes
	err          error

	// Only the sender uses these.
	producer int64
	epoch    int16
	renewAt  time.Time
	links    map[string]*link
	compress compressor
}

// writePartition is a partition that a Writer writes to.
type writePartition struct {
	topic  string
	number int32

	// Writer.mu guards these.
	open     writeBatch
	offsets  Offsets
	endKnown bool // offsets.End is the end of the partition, and nobody else is known to have written to it

	// Only the sender uses these.
	leader   string       // "": not known
	sequence int32        // of the first record in queue
	queue    []writeBatch // more than one after a split
}

// TopicSpec says how a topic is created. With 0 partitions or replicas the brokers' defaults apply.
type TopicSpec struct {
	Partitions int32
	Replicas   int16
	Settings   map[string]string
}

// TooLargeError is the error for a record that the broker does not accept even alone. It wraps ErrTooLarge.
type TooLargeError struct {
	Topic string
	Key   []byte
	// Size is that of its batch, after compression.
	Size int
}

// Error implements error.
func (e *TooLargeError) Error() string {
	return fmt.Sprintf("a record of %d bytes is larger than max.message.bytes of topic %s", e.Size, e.Topic)
}

// Unwrap returns ErrTooLarge.
func (e *TooLargeError) Unwrap() error { return ErrTooLarge }

// Writer returns the newest Writer with the transactional id. It uses no transactions, and keeps the id from expiring until it is
// closed. The caller must close it.
func (c *Client) Writer(ctx context.Context, id string) (*Writer, error) {
	return c.writer(ctx, id, fenceRenewal)
}

func (c *Client) writer(ctx context.Context, id string, renewEvery time.Duration) (*Writer, error) {
	identity := Log{c: c, id: id}
	if err := identity.identify(ctx); err != nil {
		return nil, err
	}
	compress, err := c.settings.writerCompression.compressor()
	if err != nil {
		return nil, err
	}

	w := &Writer{
		c:          c,
		id:         id,
		renewEvery: renewEvery,
		producer:   identity.producer,
		epoch:      identity.epoch,
		sender:     guard.New(),
		compress:   compress,
		wake:       make(chan struct{}, 1),
		hurry:      make(chan struct{}, 1),
		changed:    make(chan struct{}),
		topics:     map[string][]*writePartition{},
		links:      map[string]*link{},
	}

	w.scheduleRenewal(renewEvery)
	ctx, w.stop = context.WithCancel(c.ctx)
	w.sender.Go(func() error {
		err := guard.Do(func() error { return w.send(ctx) })
		if ctx.Err() != nil {
			err = ErrClosed
		}
		w.update(func() { w.err = err })
		for l := range maps.Values(w.links) {
			l.close()
		}
		return nil
	})
	return w, nil
}

// CheckWriter returns the error that Writer would, as far as that can be known without fencing the Writer that has the id.
func (c *Client) CheckWriter(ctx context.Context, id string) error {
	_, err := c.findCoordinator(ctx, sarama.CoordinatorTransaction, id)
	if errors.Is(err, sarama.ErrTransactionalIDAuthorizationFailed) {
		return fmt.Errorf("%w: the user needs the right to write to the transactional id %s: %w", ErrAuthorization, id,
			sarama.ErrTransactionalIDAuthorizationFailed)
	}
	if _, answered := errors.AsType[sarama.KError](err); answered && !isAuthorizationError(err) { // the coordinator may not exist yet
		return nil
	}
	return err
}

// Close drops the records that are not written yet.
func (w *Writer) Close() {
	w.stop()
	_ = w.sender.Wait()
}

// Open prepares for writing to a topic, and creates it if it does not exist.
func (w *Writer) Open(ctx context.Context, topic string, spec TopicSpec) error {
	w.mu.Lock()
	known := w.topics[topic] != nil
	w.mu.Unlock()
	if known {
		return nil
	}

	numbers, err := w.c.allPartitions(ctx, topic)
	if errors.Is(err, ErrUnknownTopic) {
		if err = w.c.createFrom(ctx, topic, spec); err == nil || errors.Is(err, ErrTopicExists) {
			numbers, err = w.c.allPartitions(ctx, topic)
		}
	}
	if err != nil {
		return err
	}
	if len(numbers) == 0 {
		return fmt.Errorf("describe topic %s: %w", topic, sarama.ErrLeaderNotAvailable)
	}

	w.mu.Lock()
	defer w.mu.Unlock()

	for _, n := range numbers[min(len(numbers), len(w.topics[topic])):] {
		w.topics[topic] = append(w.topics[topic], &writePartition{topic: topic, number: n})
	}
	return nil
}

func (c *Client) createFrom(ctx context.Context, topic string, spec TopicSpec) error {
	if spec.Partitions <= 0 {
		spec.Partitions = -1
	}
	if spec.Replicas <= 0 {
		spec.Replicas = -1
	}

	return c.createTopic(ctx, topic, spec.Partitions, spec.Replicas, spec.Replicas, func(int16) map[string]*string {
		out := map[string]*string{}
		for name, value := range spec.Settings {
			out[name] = &value
		}
		return out
	})
}

// CreateProgress creates a topic with one partition that keeps the last record of each key, for keys that are written again and
// again. Its segments are small, so that there is little to read. The error is ErrTopicExists if the topic exists.
func (c *Client) CreateProgress(ctx context.Context, name string) error {
	return c.createSafe(ctx, name, 1, append([]setting{{name: "segment.ms", value: "600000"}}, progressSettings...))
}

// CheckProgress is like CheckKeyed, for such a topic.
func (c *Client) CheckProgress(ctx context.Context, name string) ([]string, error) {
	return c.checkTopic(ctx, name, progressSettings)
}

var progressSettings = []setting{{"cleanup.policy", "compact", "the last record of each key must be kept"}}

// Add copies the keys, values and headers of records for an open topic, and returns before they are written. Like Kafka's Java
// clients it selects partitions by murmur2 of the key; records without a key go to the first. Those of one call that share a
// partition share a batch, unless that is too large.
func (w *Writer) Add(ctx context.Context, topic string, records ...connectors.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if err := w.await(ctx, func() bool { return w.bytes < maxWaiting }); err != nil {
		return err
	}

	partitions := w.topics[topic]
	if partitions == nil {
		return fmt.Errorf("write to topic %s: it was not opened", topic)
	}
	if len(w.waiting) == 0 {
		delay.Wake(w.wake)
	}

	for i := range records {
		p := partitions[0]
		if key := records[i].Key; key != nil && len(partitions) > 1 {
			p = partitions[connectors.PartitionOfKey(key, len(partitions))]
		}

		if p.open.count == 0 {
			p.open.millis = time.Now().UnixMilli()
			if last := len(w.spare) - 1; last >= 0 {
				p.open.records = w.spare[last]
				w.spare[last] = nil
				w.spare = w.spare[:last]
			}
			w.waiting = append(w.waiting, p)
		}

		w.bytes += p.open.add(&records[i])
	}

	w.added++
	return nil
}

// Flush waits until all in-sync replicas have the records that were added before.
func (w *Writer) Flush(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	added := w.added
	return w.await(ctx, func() bool { return w.acked >= added })
}

// await waits until done reports true. The caller holds the lock.
func (w *Writer) await(ctx context.Context, done func() bool) error {
	for w.err == nil && !done() {
		if len(w.waiting) > 0 {
			delay.Wake(w.hurry)
		}
		changed := w.changed
		w.mu.Unlock()

		select {
		case <-changed:
		case <-ctx.Done():
		}
		w.mu.Lock()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	return w.err
}

func (w *Writer) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	close(w.changed)
	w.changed = make(chan struct{})
}

// send takes all waiting records and delivers them, again and again.
func (w *Writer) send(ctx context.Context) error {
	for {
		if err := w.awaitRecords(ctx); err != nil {
			return err
		}
		select {
		case <-w.hurry:
		case <-time.After(w.c.settings.linger):
		case <-ctx.Done():
			return ctx.Err()
		}

		var partitions []*writePartition
		var buffers [][]byte
		var added int64
		w.update(func() {
			partitions = w.waiting
			added = w.added
			w.waiting = nil
			w.bytes = 0

			select {
			case <-w.hurry: // it was meant for these records, and must not cut short the wait of the next ones
			default:
			}
			for _, p := range partitions {
				buffers = append(buffers, p.open.records[:0])
				p.queue, p.open = []writeBatch{p.open}, writeBatch{}
			}
		})

		if err := w.deliver(ctx, partitions); err != nil {
			return err
		}
		w.update(func() { w.acked, w.spare = added, worthKeeping(append(w.spare, buffers...)) })
	}
}

// awaitRecords waits until records are added, and renews the transactional id whenever that is due.
func (w *Writer) awaitRecords(ctx context.Context) error {
	for {
		select {
		case <-w.wake:
			return w.renewIfDue(ctx)
		case <-time.After(time.Until(w.renewAt)):
			if err := w.renewIfDue(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// worthKeeping returns as many of the buffers as the next batches are likely to need.
func worthKeeping(buffers [][]byte) (kept [][]byte) {
	room := 2 * maxWaiting
	for _, b := range buffers {
		if cap(b) <= room {
			kept, room = append(kept, b), room-cap(b)
		}
	}
	return kept
}
