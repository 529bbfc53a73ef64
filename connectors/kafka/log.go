package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
)

var (
	// ErrDisplaced means that a batch is not at the offsets that it names, because another writer came first. Its
	// records are void.
	ErrDisplaced = errors.New("another producer has written to the partition")
	// ErrFenced means that the broker refused a batch, because another owner has taken over the partition.
	ErrFenced = errors.New("another owner has taken the partition over")
	// ErrTooLarge means that the broker does not accept a batch of that size. Nothing was written, and the Log can
	// still be used.
	ErrTooLarge = errors.New("the batch is larger than the broker accepts (max.message.bytes)")
	// ErrNotTaken means that the Log must take over the partition before it can append.
	ErrNotTaken = errors.New("the partition has not been taken over")

	errNoTransactions = errors.New("no broker is available as transaction coordinator, which assigns producer IDs")
	errFewReplicas    = errors.New("fewer replicas are in sync than min.insync.replicas of the topic")
)

// AtHeader is the header with the offset that a record of a Log must have, as a decimal number. A record at another
// offset is void: its writer had not read everything before it.
const AtHeader = "at"

// Valid reports whether a record is at the offset that it names.
func Valid(r *connectors.Record) bool {
	at, ok := r.Header(AtHeader)
	return ok && string(at) == strconv.FormatInt(r.Offset, 10)
}

// Log appends to a partition on condition that nobody else has written since. That is compare and set, for a broker
// that does not support it. Each record names its offset, and only one batch is in flight at a time. So if two
// processes both believe to be the owner, the records of only one of them count. The broker's fencing of producers
// merely keeps most void records out of the log.
//
// After any error except ErrTooLarge it is not known whether the batch was written. TakeOver settles that, since a late
// batch after the barrier has a wrong offset. A Log is owned by one goroutine.
type Log struct {
	c         *Client
	topic     string
	partition int32
	id        string // the transactional id, with which the broker treats all owners of the partition as one producer

	link     *link  // connection to the partition's leader; nil: the partition must be taken over
	next     *ahead // connection for the first TakeOver; nil: already used
	producer int64
	epoch    int16
	sequence int32

	obstacle atomic.Pointer[error]
}

// Log returns a Log for a partition and starts to connect to the partition's leader. All writers must use the same id.
// The caller must close the Log.
func (c *Client) Log(topic string, partition int32, id string) *Log {
	return &Log{c: c, topic: topic, partition: partition, id: id, next: c.linkAhead(topic, partition)}
}

// Close closes the Log's connection. TakeOver opens it again.
func (l *Log) Close() {
	if l.next != nil {
		l.next.drop()
		l.next = nil
	}
	if l.link != nil {
		l.link.close()
		l.link = nil
	}
}

// TakeOver makes the caller the owner of the partition: from now on the broker refuses batches of former owners. It
// writes a record without key and value, the barrier, and returns its offset. The caller must read everything before
// the barrier, and appends after it.
func (l *Log) TakeOver(ctx context.Context) (barrier int64, err error) {
	next := l.next
	l.next = nil
	l.Close()
	if next == nil {
		next = l.c.linkAhead(l.topic, l.partition)
	}
	defer func() {
		if err != nil {
			next.drop()
			l.Close()
			err = fmt.Errorf("take over %s-%d: %w", l.topic, l.partition, err)
		}

		if errors.Is(err, errNoTransactions) || errors.Is(err, errFewReplicas) || errors.Is(err, ErrAuthorization) {
			obstacle := err
			l.obstacle.Store(&obstacle)
		} else {
			l.obstacle.Store(nil)
		}
	}()

	if err := l.identify(ctx); err != nil {
		return 0, err
	}
	l.link, err = next.take(ctx)
	if err != nil {
		return 0, err
	}
	return l.produce(ctx, []connectors.Record{{TimestampMs: time.Now().UnixMilli()}})
}

// Obstacle returns the error of the last TakeOver if an administrator of the brokers may have to end it, or nil. It may be called
// from any goroutine.
func (l *Log) Obstacle() error {
	if err := l.obstacle.Load(); err != nil {
		return *err
	}
	return nil
}

// identify gets the producer id, with an epoch above those of all former owners. Commands wait for it: a coordinator
// that loads, or whose topic is just being created, is asked again soon.
func (l *Log) identify(ctx context.Context) error {
	const tries = 15 // less than three seconds, so that a request which waits learns the reason
	for try := 0; ; try++ {
		resp, err := l.register(ctx)
		if err == nil {
			l.producer = resp.ProducerID
			l.epoch = resp.ProducerEpoch
			l.sequence = 0
			return nil
		}

		if errors.Is(err, sarama.ErrTransactionalIDAuthorizationFailed) {
			return fmt.Errorf("%w: the user needs the Write permission on the transactional id %s: %w", ErrAuthorization, l.id, err)
		}
		if try >= tries && (errors.Is(err, sarama.ErrConsumerCoordinatorNotAvailable) || errors.Is(err, sarama.ErrInvalidReplicationFactor)) {
			return l.c.noTransactions()
		}

		// On a new cluster, the broker that has just become the coordinator may need much longer to learn of that.
		starting := errors.Is(err, sarama.ErrNotCoordinatorForConsumer) || errors.Is(err, sarama.ErrOffsetsLoadInProgress)
		exhausted := (try >= tries && !starting) || try >= 5*tries
		if !retriable(err) || exhausted || !delay.Sleep(ctx, leastBackoff<<min(try, 2)) {
			return fmt.Errorf("get a producer id for %s: %w", l.id, err)
		}
	}
}

// noTransactions returns the error for a cluster without a coordinator of transactions. Brokers tell clients no reason, and the
// usual one is that they are too few for the topic __transaction_state.
func (c *Client) noTransactions() error {
	c.mu.Lock()
	n := len(c.brokers)
	c.mu.Unlock()
	if n >= 3 {
		return fmt.Errorf("%w: if this continues, check that transaction.state.log.replication.factor and transaction.state.log.min.isr of the "+
			"brokers are at most %d, the number of running brokers", errNoTransactions, n)
	}

	return fmt.Errorf("%w: by default its topic needs 3 brokers, and the cluster shows %d. If that is all of them, set "+
		"transaction.state.log.replication.factor=%d and transaction.state.log.min.isr=1 in their settings and restart them",
		errNoTransactions, n, max(n, 1))
}

// transactionTimeout is required with a transactional id, although no transaction ever begins.
const transactionTimeout = time.Minute

func (l *Log) register(ctx context.Context) (*sarama.InitProducerIDResponse, error) {
	coordinator, err := l.c.findCoordinator(ctx, sarama.CoordinatorTransaction, l.id)
	if err != nil {
		return nil, err
	}

	req := &sarama.InitProducerIDRequest{
		Version:            1,
		TransactionalID:    &l.id,
		TransactionTimeout: transactionTimeout,
		ProducerID:         -1,
		ProducerEpoch:      -1,
	}

	send := func(b *sarama.Broker) (*sarama.InitProducerIDResponse, error) { return b.InitProducerID(req) }
	resp, err := askCoordinator(ctx, l.c, coordinator, sarama.CoordinatorTransaction, l.id, send)
	if err == nil && !errors.Is(resp.Err, sarama.ErrNoError) {
		err = resp.Err
	}
	return resp, err
}

// Append writes records as one batch, all or none. The batch must be at next, which is the offset after everything that
// the caller has read. Append sets the records' headers, and ignores their Topic, Partition and Offset.
func (l *Log) Append(ctx context.Context, next int64, records []connectors.Record) error {
	if l.link == nil {
		return ErrNotTaken
	}
	for i := range records {
		r := &records[i]
		at := strconv.AppendInt(nil, next+int64(i), 10)
		r.Headers = append([]connectors.Header{{Key: AtHeader, Value: at}}, r.Headers...)
	}

	base, err := l.produce(ctx, records)
	if err == nil && base != next {
		err = fmt.Errorf("%w: the batch is at offset %d instead of %d", ErrDisplaced, base, next)
	}
	if err == nil {
		return nil
	}
	if !errors.Is(err, ErrTooLarge) {
		l.Close()
	}
	return fmt.Errorf("append to %s-%d: %w", l.topic, l.partition, err)
}

// Versions of Produce: the oldest one with the current batch format, and the newest one that identifies topics by name.
const (
	produceKey          = 0
	leastProduceVersion = 3
	mostProduceVersion  = 8
)

// produce sends a batch and returns its offset.
func (l *Log) produce(ctx context.Context, records []connectors.Record) (base int64, err error) {
	version, ok := l.link.commonVersion(produceKey, mostProduceVersion)
	if !ok || version < leastProduceVersion {
		return 0, fmt.Errorf("the broker supports no version of Produce from %d to %d", leastProduceVersion, mostProduceVersion)
	}

	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = l.partition, l.batch(records)
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = l.topic, []kmsg.ProduceRequestTopicPartition{p}
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(version)
	req.Acks, req.TimeoutMillis = -1, int32(l.link.timeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{t}
	answer, err := l.c.askLeader(ctx, l.link, []partitionKey{{l.topic, l.partition}}, req, 0)
	if err != nil {
		return 0, err
	}

	resp := answer.(*kmsg.ProduceResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, sarama.ErrIncompleteResponse
	}

	got := resp.Topics[0].Partitions[0]
	switch e := sarama.KError(got.ErrorCode); {
	case errors.Is(e, sarama.ErrNoError):
		l.sequence = advance(l.sequence, len(records))
		return got.BaseOffset, nil
	case errors.Is(e, sarama.ErrMessageSizeTooLarge), errors.Is(e, sarama.ErrMessageSetSizeTooLarge):
		return 0, ErrTooLarge
	case errors.Is(e, sarama.ErrInvalidProducerEpoch), got.ErrorCode == producerFenced:
		return 0, fmt.Errorf("%w: %w", ErrFenced, e)
	case errors.Is(e, sarama.ErrNotEnoughReplicas), errors.Is(e, sarama.ErrNotEnoughReplicasAfterAppend):
		return 0, fmt.Errorf("%w: start the brokers that are down; with three replicas the topic tolerates the loss of one: %w",
			errFewReplicas, e)
	case errors.Is(e, sarama.ErrClusterAuthorizationFailed): // before Kafka 2.8
		return 0, fmt.Errorf("%w: the user needs the IdempotentWrite permission on the cluster: %w", ErrAuthorization, e)
	default:
		return 0, needs("Write", e)
	}
}

// producerFenced is an error code that Sarama does not have.
const producerFenced = 90

// advance returns the sequence number after n records. It starts at 0 again after the largest number.
func advance(sequence int32, n int) int32 {
	return int32((int64(sequence) + int64(n)) % (math.MaxInt32 + 1))
}

// batch encodes records as a batch of the Log's producer.
func (l *Log) batch(records []connectors.Record) []byte {
	first, last := int64(math.MaxInt64), int64(0)
	for i := range records {
		first, last = min(first, records[i].TimestampMs), max(last, records[i].TimestampMs)
	}

	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1,
		Magic:                2,
		LastOffsetDelta:      int32(len(records) - 1),
		FirstTimestamp:       first,
		MaxTimestamp:         last,
		ProducerID:           l.producer,
		ProducerEpoch:        l.epoch,
		FirstSequence:        l.sequence,
		NumRecords:           int32(len(records)),
	}

	var body []byte
	for i := range records {
		r := &records[i]
		k := kmsg.Record{TimestampDelta64: r.TimestampMs - first, OffsetDelta: int32(i), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			k.Headers = append(k.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
		}
		body = k.AppendTo(body[:0])[1:] // without the length, which is 0 and therefore takes one byte
		b.Records = binary.AppendVarint(b.Records, int64(len(body)))
		b.Records = append(b.Records, body...)
	}

	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-12))
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], castagnoli))
	return out
}

// Versions of ListOffsets that return one offset for each partition.
const (
	listOffsetsKey          = 2
	leastListOffsetsVersion = 1
	mostListOffsetsVersion  = 5
)

// End asks the leader for the offset of the next record. An owner that expects another offset is no longer the owner.
func (l *Log) End(ctx context.Context) (int64, error) {
	if l.link == nil {
		return 0, ErrNotTaken
	}
	end, err := l.end(ctx)
	if err != nil {
		l.Close()
		return 0, fmt.Errorf("end of %s-%d: %w", l.topic, l.partition, err)
	}
	return end, nil
}

func (l *Log) end(ctx context.Context) (int64, error) {
	version, ok := l.link.commonVersion(listOffsetsKey, mostListOffsetsVersion)
	if !ok || version < leastListOffsetsVersion {
		return 0, fmt.Errorf("the broker supports no version of ListOffsets from %d to %d", leastListOffsetsVersion, mostListOffsetsVersion)
	}

	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = l.partition, sarama.OffsetNewest
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic, t.Partitions = l.topic, []kmsg.ListOffsetsRequestTopicPartition{p}
	req := kmsg.NewPtrListOffsetsRequest()
	req.SetVersion(version)
	req.ReplicaID = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{t}
	answer, err := l.c.askLeader(ctx, l.link, []partitionKey{{l.topic, l.partition}}, req, 0)
	if err != nil {
		return 0, err
	}

	resp := answer.(*kmsg.ListOffsetsResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, sarama.ErrIncompleteResponse
	}
	got := resp.Topics[0].Partitions[0]
	if e := sarama.KError(got.ErrorCode); !errors.Is(e, sarama.ErrNoError) {
		return 0, unknownTopic(e)
	}
	return got.Offset, nil
}

// Scan reads the records in [from, to) of a partition and passes them on batch by batch. It skips offsets without
// records.
func (c *Client) Scan(ctx context.Context, topic string, partition int32, from, to int64, each func([]connectors.Record) error) error {
	if from >= to {
		return nil
	}
	r := c.Read(topic, partition, from, "")
	r.unpacker.budget = unlimited
	defer r.Close()

	for from < to {
		b, err := r.Next(ctx)
		if err != nil {
			if trouble := r.Trouble(); trouble != "" {
				err = fmt.Errorf("%w (%s)", err, trouble)
			}
			return fmt.Errorf("read %s-%d: %w", topic, partition, err)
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
