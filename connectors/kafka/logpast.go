package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
)

// Past reads existing records of a partition. It sends its own requests to the leader, whereas a Reader shares the long
// polls of others and has to wait for the current one. It is safe for concurrent use: each goroutine gets its own
// connection.
type Past struct {
	c         *Client
	topic     string
	partition int32

	mu     sync.Mutex
	first  *ahead // connection for the first request; nil: already used
	idle   []*link
	closed bool
}

// Past returns a Past for a partition and starts to connect to the partition's leader. The caller must close the Past.
func (c *Client) Past(topic string, partition int32) *Past {
	return &Past{c: c, topic: topic, partition: partition, first: c.linkAhead(topic, partition)}
}

// mostIdle is the number of idle connections that are kept.
const mostIdle = 4

// Close closes the connections. Reads that are in progress can finish.
func (p *Past) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.first != nil {
		p.first.drop()
		p.first = nil
	}
	p.closeIdle()
}

// closeIdle closes the connections that are not in use. The caller holds p.mu.
func (p *Past) closeIdle() {
	for _, l := range p.idle {
		l.close()
	}
	p.idle = nil
}

// Sizes of an answer in bytes, assuming a KiB for each record.
const leastAnswer, largeAnswer = 32 << 10, 1 << 20

// pastTries is the number of attempts after temporary errors.
const pastTries = 10

// Read passes on the records in [from, to), batch by batch, whatever transactions they belong to. It skips offsets
// without records.
func (p *Past) Read(ctx context.Context, from, to int64, each func([]connectors.Record) error) error {
	size := int32(min(max((to-from)<<10, leastAnswer), largeAnswer))
	for from < to {
		b, err := p.next(ctx, from, &size)
		if err != nil {
			return err
		}

		n := len(b.Records)
		for n > 0 && b.Records[n-1].Offset >= to {
			n--
		}

		if n > 0 {
			if err := each(b.Records[:n]); err != nil {
				return err
			}
		}
		from = b.Next
	}

	return nil
}

// ReadAt is Read for some ascending offsets. It also passes on the other records that the answers happen to contain. A record that is far
// from the others costs its batch, which a broker always sends whole, or 4 KiB.
func (p *Past) ReadAt(ctx context.Context, offsets []int64, each func([]connectors.Record) error) error {
	for len(offsets) > 0 {
		b, err := p.next(ctx, offsets[0], new(answerSize(offsets)))
		if err != nil {
			return err
		}
		if err := each(b.Records); err != nil {
			return err
		}

		done, _ := slices.BinarySearch(offsets, b.Next)
		offsets = offsets[done:]
	}

	return nil
}

// answerSize returns the bytes to ask for at the first of some offsets. It includes further ones if they are close on average. The more
// requests that saves, the wider their gaps may be.
func answerSize(offsets []int64) int32 {
	const (
		bytesEach          = 4 << 10
		narrowGap, wideGap = 8, 64
	)

	size := int64(bytesEach)
	for n := int64(1); n < int64(min(len(offsets), largeAnswer/bytesEach)); n++ {
		if span := offsets[n] - offsets[0]; span <= n*min(narrowGap+n, wideGap) {
			size = max((n+1)*bytesEach, span<<10)
		}
	}
	return int32(min(size, largeAnswer))
}

// next returns the first answer that gets beyond an offset. It raises the size if that is too small.
func (p *Past) next(ctx context.Context, from int64, size *int32) (Batch, error) {
	var gone *PartitionError
	for try := 0; ; {
		b, err := p.ask(ctx, from, *size)
		switch {
		case err == nil && b.Next > from:
			return b, nil
		case err == nil: // a truncated batch, or records that not all replicas have yet
			if b.HighWater > from {
				*size = doubleFetchBytes(*size)
			}
		case ctx.Err() != nil:
			return Batch{}, ctx.Err()
		case errors.As(err, &gone) && (errors.Is(err, ErrRetentionLoss) || try >= maxCorruptReads-1): // a Reader tries as often
			return Batch{}, err
		default:
			try++
			if try >= pastTries || !retriable(err) {
				return Batch{}, fmt.Errorf("read %s-%d at offset %d: %w", p.topic, p.partition, from, err)
			}
			if !delay.Sleep(ctx, min(leastBackoff<<min(try, 4), time.Second)) {
				return Batch{}, ctx.Err() // not a PartitionError, which would fail the task
			}
		}
	}
}

// ask returns the content of one answer.
func (p *Past) ask(ctx context.Context, from int64, size int32) (Batch, error) {
	l, err := p.link(ctx)
	if err != nil {
		return Batch{}, err
	}
	b, err := p.fetch(ctx, l, from, size)
	p.mu.Lock()
	defer p.mu.Unlock()

	switch {
	case err != nil || (b.Next <= from && b.HighWater <= from): // the connections may lead to a former leader that lacks the records
		l.close()
		p.closeIdle()
	case p.closed || len(p.idle) >= mostIdle:
		l.close()
	default:
		p.idle = append(p.idle, l)
	}

	return b, err
}

// link returns a connection to the leader.
func (p *Past) link(ctx context.Context) (*link, error) {
	p.mu.Lock()
	if n := len(p.idle); n > 0 {
		l := p.idle[n-1]
		p.idle = p.idle[:n-1]
		p.mu.Unlock()
		return l, nil
	}

	first := p.first
	p.first = nil
	p.mu.Unlock()
	if first != nil {
		if l, err := first.take(ctx); err == nil {
			return l, nil
		}
	}
	return p.c.leaderLink(ctx, p.topic, p.partition)
}

func (p *Past) fetch(ctx context.Context, l *link, from int64, size int32) (Batch, error) {
	version, ok := l.commonVersion(fetchKey, maxFetchVersion)
	if !ok || version < minFetchVersion {
		return Batch{}, fmt.Errorf("the broker supports no version of Fetch from %d to %d", minFetchVersion, maxFetchVersion)
	}

	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = p.partition
	part.FetchOffset = from
	part.PartitionMaxBytes = size
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.Partitions = p.topic, []kmsg.FetchRequestTopicPartition{part}
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(version)
	req.MinBytes = 1
	req.MaxBytes = size
	req.MaxWaitMillis = 100
	req.Topics = []kmsg.FetchRequestTopic{t}

	answer, err := p.c.askLeader(ctx, l, []partitionKey{{p.topic, p.partition}}, req, 100*time.Millisecond)
	if err != nil {
		return Batch{}, err
	}

	resp := answer.(*kmsg.FetchResponse)
	if e := sarama.KError(resp.ErrorCode); !errors.Is(e, sarama.ErrNoError) {
		return Batch{}, e
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return Batch{}, sarama.ErrIncompleteResponse
	}

	got := &resp.Topics[0].Partitions[0]
	switch e := sarama.KError(got.ErrorCode); {
	case errors.Is(e, sarama.ErrOffsetOutOfRange):
		return Batch{}, p.outOfRange(ctx, from)
	case !errors.Is(e, sarama.ErrNoError):
		return Batch{}, unknownTopic(e)
	}

	s := scanner{from: from}
	if err := s.scan(got); err != nil && s.out.next == from {
		return Batch{}, &PartitionError{
			Topic:     p.topic,
			Partition: p.partition,
			Offset:    from,
			Start:     -1,
			End:       -1,
			Err:       fmt.Errorf("%w: %w", ErrCorrupt, err),
		}
	}

	u := unpacker{topic: p.topic, partition: p.partition, budget: unlimited, next: from}
	b, err := u.unpackUpTo(ctx, &s.out, max(int64(size), maxWhole))
	if b.Next == from {
		return b, err
	}
	return b, nil
}

// outOfRange returns the error for an offset that the log does not have. It asks for the limits of the log, since Kafka answers such a
// Fetch with -1 for both.
func (p *Past) outOfRange(ctx context.Context, offset int64) error {
	all, err := p.c.Offsets(ctx, p.topic, p.partition)
	if err != nil {
		return err
	}
	log, why := all[p.partition], ErrEndBelow
	if offset < log.Start {
		why = ErrRetentionLoss
	}
	return &PartitionError{Topic: p.topic, Partition: p.partition, Offset: offset, Start: log.Start, End: log.End, Err: why}
}

// until is like ask, but ends with ctx. The connection cannot be used afterwards.
func (l *link) until(ctx context.Context, req kmsg.Request, wait time.Duration) (kmsg.Response, error) {
	stop := context.AfterFunc(ctx, func() { _ = l.conn.Close() })
	defer stop()
	resp, err := l.ask(req, wait)
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return resp, err
}
