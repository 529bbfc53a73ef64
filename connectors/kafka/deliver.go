package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// deliveryTimeout is how long a Writer repeats requests that fail. It outlasts the election of a leader.
	deliveryTimeout = 20 * time.Second
	// leastZstdVersion is the first version of Produce that allows zstd.
	leastZstdVersion = 7
	// useGzip is the fix for a broker that refuses a compression. Azure Event Hubs accepts only gzip, or none.
	useGzip = "set producer.override.compression.type=gzip"
)

// finalError is an error of a Writer that another attempt does not end.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// deliver writes the queues of partitions. A batch is repeated with its sequence number, so the broker stores it once.
func (w *Writer) deliver(ctx context.Context, partitions []*writePartition) error {
	deadline, pause := time.Now().Add(deliveryTimeout), leastBackoff
	for len(partitions) > 0 {
		err := w.attempt(ctx, partitions)
		if _, final := errors.AsType[finalError](err); final || isAuthorizationError(err) || (err != nil && time.Now().After(deadline)) {
			return err
		}

		if err == nil {
			deadline = time.Now().Add(deliveryTimeout)
		} else {
			pause = delay.Double(pause, time.Second)
			if !delay.Sleep(ctx, pause) {
				return ctx.Err()
			}
		}

		partitions = slices.DeleteFunc(partitions, func(p *writePartition) bool { return len(p.queue) == 0 })
	}

	return nil
}

// attempt sends one request to each leader, with the first batch of each partition.
func (w *Writer) attempt(ctx context.Context, partitions []*writePartition) error {
	errs := []error{w.findLeaders(ctx, partitions)}
	byLeader := map[string][]*writePartition{}
	for _, p := range partitions {
		if p.leader != "" {
			w.pack(p)
			byLeader[p.leader] = append(byLeader[p.leader], p)
		}
	}

	type outcome struct {
		leader string
		link   *link
		err    error
	}

	outcomes, g := make(chan outcome, len(byLeader)), guard.New()
	for leader, led := range byLeader {
		l := w.links[leader]
		delete(w.links, leader)
		g.Go(func() error {
			kept, err := w.produce(ctx, leader, l, led)
			outcomes <- outcome{leader, kept, err}
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		errs = append(errs, finalError{err})
	}
	close(outcomes)

	for o := range outcomes {
		errs = append(errs, o.err)
		if o.link != nil {
			w.links[o.leader] = o.link
		}
	}

	return gravest(errs)
}

// gravest returns a final error if there is one, or else the first.
func gravest(errs []error) (first error) {
	for _, err := range errs {
		if _, final := errors.AsType[finalError](err); final {
			return err
		} else if first == nil {
			first = err
		}
	}
	return first
}

func (w *Writer) findLeaders(ctx context.Context, partitions []*writePartition) (failed error) {
	var topics []string
	for _, p := range partitions {
		if p.leader == "" {
			topics = append(topics, p.topic)
		}
	}

	if topics == nil {
		return nil
	}
	slices.Sort(topics)
	resp, err := w.c.metadata(ctx, slices.Compact(topics))
	if err != nil {
		return err
	}

	for _, p := range partitions {
		if p.leader == "" {
			to, err := leaderOf(resp, p.topic, p.number)
			p.leader = to.addr
			if err != nil {
				failed = fmt.Errorf("write to %s-%d: %w", p.topic, p.number, needs("Write", err))
			}
		}
	}

	return failed
}

// produce sends one request on l, or on a new connection if l is nil. It returns the connection if that can be used again.
func (w *Writer) produce(ctx context.Context, leader string, l *link, partitions []*writePartition) (_ *link, err error) {
	if l == nil {
		l, err = w.c.linkToLeader(ctx, leader, keysOf(partitions))
	}
	var answer kmsg.Response

	if err == nil {
		answer, err = w.request(ctx, l, partitions)
		if err != nil {
			l.close()
		}
	}

	if err != nil {
		for _, p := range partitions {
			p.leader = ""
		}
		return nil, fmt.Errorf("write to broker %s: %w", leader, err)
	}

	type place struct {
		topic  string
		number int32
	}

	codes := map[place]sarama.KError{}
	offsets := map[place]int64{}
	for _, t := range answer.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			codes[place{t.Topic, p.Partition}] = sarama.KError(p.ErrorCode)
			offsets[place{t.Topic, p.Partition}] = p.BaseOffset
		}
	}

	var errs []error
	for _, p := range partitions {
		code, ok := codes[place{p.topic, p.number}]
		if !ok {
			code = sarama.ErrNetworkException
		}
		if isStored(code) {
			w.noteStored(p, offsets[place{p.topic, p.number}])
		}
		if err := p.settle(code); err != nil {
			errs = append(errs, fmt.Errorf("write to %s-%d: %w", p.topic, p.number, err))
		}
	}

	return l, gravest(errs)
}

func (w *Writer) request(ctx context.Context, l *link, partitions []*writePartition) (kmsg.Response, error) {
	version, ok := l.commonVersion(produceKey, mostProduceVersion)
	if !ok || version < leastProduceVersion {
		return nil, finalError{errors.New("the broker does not accept idempotent writes: use Kafka 2.1 or later")}
	}
	if version < leastZstdVersion && w.c.settings.writerCompression == compressionZstd {
		return nil, finalError{errors.New("the broker does not accept zstd: " + useGzip)}
	}

	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(version)
	req.Acks, req.TimeoutMillis = -1, int32(l.timeout.Milliseconds())
	index := map[string]int{}
	for _, p := range partitions {
		i, ok := index[p.topic]
		if !ok {
			i, index[p.topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: p.topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions,
			kmsg.ProduceRequestTopicPartition{Partition: p.number, Records: p.queue[0].packed})
	}

	return w.c.askLeader(ctx, l, keysOf(partitions), req, 0)
}

func keysOf(partitions []*writePartition) []partitionKey {
	out := make([]partitionKey, len(partitions))
	for i, p := range partitions {
		out[i] = partitionKey{p.topic, p.number}
	}
	return out
}

// isStored reports whether the broker's answer to a batch means that it has the batch.
func isStored(code sarama.KError) bool {
	return code == sarama.ErrNoError || code == sarama.ErrDuplicateSequenceNumber
}

// settle acts on the broker's answer to the first batch in the queue.
func (p *writePartition) settle(code sarama.KError) error {
	b := &p.queue[0]
	if isStored(code) {
		p.sequence = advance(p.sequence, b.count)
		p.queue = slices.Delete(p.queue, 0, 1)
		return nil
	}

	switch code {
	case sarama.ErrMessageSizeTooLarge, sarama.ErrMessageSetSizeTooLarge:
		halves := b.split()
		if halves[1].count == 0 {
			body, _ := nextRecord(b.records)
			key, _ := keyOf(body)
			return finalError{&TooLargeError{Topic: p.topic, Key: bytes.Clone(key), Size: len(b.packed)}}
		}
		p.queue = slices.Replace(p.queue, 0, 1, halves[:]...)
		return nil
	case sarama.ErrInvalidProducerEpoch, producerFenced:
		return finalError{fmt.Errorf("%w: %w", ErrFenced, code)}
	case sarama.ErrNotEnoughReplicas, sarama.ErrNotEnoughReplicasAfterAppend:
		return fmt.Errorf("%w: start the brokers that are down: %w", errFewReplicas, code)
	case sarama.ErrNotLeaderForPartition, sarama.ErrLeaderNotAvailable, sarama.ErrUnknownTopicOrPartition, sarama.ErrRequestTimedOut,
		sarama.ErrKafkaStorageError, sarama.ErrNetworkException, sarama.ErrInvalidMessage, sarama.ErrReplicaNotAvailable:
		p.leader = ""
		return unknownTopic(code)
	case sarama.ErrClusterAuthorizationFailed: // before Kafka 2.8
		return finalError{fmt.Errorf("%w: the user needs the IdempotentWrite permission on the cluster: %w", ErrAuthorization, code)}
	case sarama.ErrUnsupportedCompressionType:
		return finalError{fmt.Errorf("%w: %s", code, useGzip)}
	case sarama.ErrInvalidRecord:
		return finalError{fmt.Errorf("%w; truncates and rows of tables without a key have no key, so the topic needs cleanup.policy=delete",
			code)}
	}

	return finalError{needs("Write", code)}
}
