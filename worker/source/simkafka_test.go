package source

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
)

// simKafka is a broker in memory that does the least that a kafka.Writer promises. Records arrive only when they are flushed, and
// progress overtakes events. A Writer that fails or is closed leaves a random prefix of its records in each partition.
type simKafka struct {
	*world
	rand     *rand.Rand
	topics   map[string]*simTopic
	epoch    int
	progress progress
	faults   []string // the result of CheckProgress

	onProgress func()
	broken     func(format string, args ...any)
}

type simTopic struct {
	spec       kafka.TopicSpec
	partitions []*simPartition
	events     []event // without tombstones, in the order of their arrival
}

type simPartition struct {
	topic   string
	epoch   int
	records []connectors.Record
}

func newSimKafka(w *world, seed uint64) *simKafka {
	return &simKafka{
		world:    w,
		rand:     rand.New(rand.NewPCG(seed, 1)),
		topics:   map[string]*simTopic{},
		progress: progress{tables: map[capture.TableID]tableState{}},
	}
}

func isProgress(topic string) bool { return strings.HasPrefix(topic, "_sluice.source.") }

func (k *simKafka) createTopic(name string, spec kafka.TopicSpec) {
	t := &simTopic{spec: spec}
	for range spec.Partitions {
		t.partitions = append(t.partitions, &simPartition{topic: name})
	}
	k.topics[name] = t
}

// append adds records to a partition. The caller holds the lock.
func (k *simKafka) append(p *simPartition, records ...connectors.Record) {
	for _, r := range records {
		r.Offset = int64(len(p.records))
		p.records = append(p.records, r)

		if isProgress(p.topic) {
			_ = k.progress.apply(r.Key, r.Value) // some tests store records that cannot be read
		} else if r.Value != nil {
			e, err := parseEvent(r)
			if err != nil {
				k.broken("topic %s: %v", p.topic, err)
			}
			k.topics[p.topic].events = append(k.topics[p.topic].events, e)
		}
	}
}

// eventsOf returns the events of a topic. The caller holds the lock.
func (k *simKafka) eventsOf(topic string) []event {
	if t := k.topics[topic]; t != nil {
		return slices.Clip(t.events)
	}
	return nil
}

// simClient is a process's client of a simKafka.
type simClient struct {
	*simKafka
	process *process
}

func (c simClient) AllOffsets(ctx context.Context, topic string) (map[int32]kafka.Offsets, error) {
	offsets := map[int32]kafka.Offsets{}
	return offsets, c.process.call(ctx, "Offsets", func() error {
		if c.topics[topic] == nil {
			return kafka.ErrUnknownTopic
		}
		for i, p := range c.topics[topic].partitions {
			offsets[int32(i)] = kafka.Offsets{End: int64(len(p.records))}
		}
		return nil
	})
}

func (c simClient) Scan(ctx context.Context, topic string, partition int32, from, to int64, each func([]connectors.Record) error) error {
	return c.process.call(ctx, "Fetch", func() error { return each(c.topics[topic].partitions[partition].records[from:to]) })
}

func (c simClient) CreateProgress(ctx context.Context, topic string) error {
	return c.process.call(ctx, "CreateProgress", func() error {
		if c.topics[topic] != nil {
			return kafka.ErrTopicExists
		}
		c.createTopic(topic, kafka.TopicSpec{Partitions: 1})
		return nil
	})
}

func (c simClient) CheckProgress(ctx context.Context, _ string) (faults []string, err error) {
	err = c.process.call(ctx, "CheckProgress", func() error {
		faults = c.faults
		return nil
	})
	return faults, err
}

func (c simClient) CheckWriter(ctx context.Context, _ string) error {
	return c.process.call(ctx, "CheckWriter", nil)
}

func (c simClient) Writer(ctx context.Context, _ string) (Writer, error) {
	w := &simWriter{simClient: c, known: map[string]bool{}, newest: map[string]place{}, ends: map[*simPartition]int{}}
	err := c.process.call(ctx, "Writer", func() error {
		c.epoch++
		c.open["writer"]++
		w.ownEpoch = c.epoch
		return nil
	})
	if err != nil {
		return nil, err
	}
	return w, nil
}

type simWriter struct {
	simClient
	ownEpoch int
	known    map[string]bool
	waiting  []*simBatch
	newest   map[string]place      // of the records with a key, by topic
	ends     map[*simPartition]int // those that are known
	err      error
}

type simBatch struct {
	partition *simPartition
	records   []connectors.Record
}

func (w *simWriter) Open(ctx context.Context, topic string, spec kafka.TopicSpec) error {
	return w.process.call(ctx, "OpenTopic", func() error {
		if w.topics[topic] == nil {
			w.createTopic(topic, spec)
		}
		w.known[topic] = true
		return nil
	})
}

func (w *simWriter) Add(_ context.Context, topic string, records ...connectors.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.err = cmp.Or(w.err, w.refused["Add"])
	if w.err != nil {
		return w.err
	}
	if !w.known[topic] {
		w.broken("topic %s is written, but was not opened", topic)
		return fmt.Errorf("topic %s was not opened", topic)
	}

	partitions := w.topics[topic].partitions
	for _, r := range records {
		if !isProgress(topic) {
			w.checkOrder(topic, r)
			w.checkGeneration(topic, r)
		}
		b := w.batchFor(partitions[int(crc32.ChecksumIEEE(r.Key)>>1)%len(partitions)])
		b.records = append(b.records, cloneRecord(r))
	}

	return nil
}

func cloneRecord(r connectors.Record) connectors.Record {
	out := connectors.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, connectors.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return out
}

func (w *simWriter) batchFor(p *simPartition) *simBatch {
	for _, b := range w.waiting {
		if b.partition == p {
			return b
		}
	}

	b := &simBatch{partition: p}
	if isProgress(p.topic) {
		w.waiting = slices.Insert(w.waiting, 0, b)
	} else {
		w.waiting = append(w.waiting, b)
	}
	return b
}

func (w *simWriter) Flush(ctx context.Context) error {
	if locked(w.world, func() bool { return len(w.waiting) == 0 }) {
		return locked(w.world, func() error { return w.err })
	}
	err := w.process.call(ctx, "Flush", func() error { return w.deliver(true) })
	w.mu.Lock()
	defer w.mu.Unlock()

	if err != nil && ctx.Err() == nil {
		_ = w.deliver(false)
		w.err = cmp.Or(w.err, err)
	}
	return err
}

// deliver writes the waiting records, or else some of them. Progress is written in one batch, so all of it arrives or none.
func (w *simWriter) deliver(all bool) error {
	batches := w.waiting
	w.waiting = nil

	for _, b := range batches {
		p := b.partition
		if p.epoch > w.ownEpoch {
			w.err = kafka.ErrFenced
			continue
		}

		n := len(b.records)
		if !all && isProgress(p.topic) {
			n *= w.rand.IntN(2)
		} else if !all {
			n = w.rand.IntN(n + 1)
		}

		if n == 0 {
			continue
		}
		p.epoch = w.ownEpoch
		if end, known := w.ends[p]; known && end == len(p.records) {
			w.ends[p] += n
		} else {
			delete(w.ends, p)
		}

		w.append(p, b.records[:n]...)
		if isProgress(p.topic) {
			w.onProgress()
		}
	}

	return w.err
}

func (w *simWriter) Ends(ctx context.Context, topics []string) (ends map[string]map[int32]kafka.Offsets, asked bool, err error) {
	ends = map[string]map[int32]kafka.Offsets{}
	err = w.process.call(ctx, "Ends", func() error {
		for _, topic := range topics {
			ends[topic] = map[int32]kafka.Offsets{}
			for i, p := range w.topics[topic].partitions {
				if _, known := w.ends[p]; !known {
					asked = true
					w.ends[p] = len(p.records)
				}
				ends[topic][int32(i)] = kafka.Offsets{End: int64(w.ends[p])}
			}
		}

		return nil
	})
	return ends, asked, err
}

func (w *simWriter) ForgetEnds() { w.do(func() { clear(w.ends) }) }

func (w *simWriter) Close() {
	w.do(func() {
		_ = w.deliver(false)
		w.err = kafka.ErrClosed
		w.open["writer"]--
	})
}
