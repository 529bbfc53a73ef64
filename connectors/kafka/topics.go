package kafka

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

// Topic describes a topic.
type Topic struct {
	Name string
	// ID is Kafka's topic id, or "" if the broker does not have ids (before 2.8).
	ID         string
	Partitions int32
	// Internal topics are used by the broker itself (__consumer_offsets and the like).
	Internal bool
}

// Topics describes the topics with these names, sorted by name. It omits unknown ones. If the broker denies some, it returns the
// others together with an ErrAuthorization.
func (c *Client) Topics(ctx context.Context, names ...string) ([]Topic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	if c.direct != nil {
		return c.directTopics(ctx, names)
	}

	resp, err := c.metadata(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	return c.topicsOf(resp)
}

// MatchingTopics describes the topics whose whole name matches the pattern, like Kafka Connect's topics.regex, sorted
// by name. It omits the broker's internal topics, but not topics with similar names such as Debezium's
// __debezium-heartbeat.….
func (c *Client) MatchingTopics(ctx context.Context, pattern string) ([]Topic, error) {
	re, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return nil, &ConfigError{Key: "topics.regex", Value: pattern, Problem: "it is not a regular expression: " + err.Error()}
	}

	all, err := c.allTopics(ctx)
	if err != nil {
		return nil, err
	}
	return c.patterns.filter(all, re), nil
}

func (c *Client) topicsOf(resp *sarama.MetadataResponse) ([]Topic, error) {
	var out []Topic
	var refusal error
	var refused []string
	for _, t := range resp.Topics {
		switch {
		case errors.Is(t.Err, sarama.ErrUnknownTopicOrPartition):
			continue
		case isAuthorizationError(t.Err):
			refusal = t.Err
			refused = append(refused, t.Name)
			continue
		case errors.Is(t.Err, sarama.ErrInvalidTopic):
			return nil, fmt.Errorf("topic %q: %w", t.Name, t.Err)
		case len(t.Partitions) == 0:
			continue // it is being created
		}

		out = append(out, Topic{Name: t.Name, ID: topicID(t), Partitions: int32(len(t.Partitions)), Internal: t.IsInternal})
	}

	slices.SortFunc(out, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return out, denied(refusal, "Describe", strings.Join(refused, ", "))
}

func topicID(t *sarama.TopicMetadata) string {
	var zero sarama.Uuid
	if t.Uuid == zero {
		return ""
	}
	return t.Uuid.String()
}

// leader is the broker from which a partition is read, and the id of the topic, which may be known without a leader.
type leader struct {
	id      int32
	addr    string
	epoch   int32 // unknownEpoch if the broker does not send it (before 2.1)
	topicID string
}

// leaderOf returns a partition's leader in a metadata answer.
func leaderOf(resp *sarama.MetadataResponse, topic string, partition int32) (leader, error) {
	for _, t := range resp.Topics {
		if t.Name != topic {
			continue
		}
		if !errors.Is(t.Err, sarama.ErrNoError) && len(t.Partitions) == 0 {
			return leader{}, t.Err
		}

		out := leader{epoch: unknownEpoch, topicID: topicID(t)}
		for _, p := range t.Partitions {
			if p.ID != partition {
				continue
			}
			out.addr = addressOf(resp, p.Leader)
			if out.addr == "" {
				return out, sarama.ErrLeaderNotAvailable
			}

			out.id = p.Leader
			if resp.Version >= leastEpochMetadata {
				out.epoch = p.LeaderEpoch
			}
			return out, nil
		}

		return out, sarama.ErrUnknownTopicOrPartition
	}

	return leader{}, sarama.ErrUnknownTopicOrPartition
}

// addressOf returns the address of a broker, or "" if the answer does not have it.
func addressOf(resp *sarama.MetadataResponse, id int32) string {
	for _, b := range resp.Brokers {
		if id >= 0 && b.ID() == id {
			return b.Addr()
		}
	}
	return ""
}

// Offsets are the limits of a partition. Start is the first offset that the broker still has, and End that of the next
// record, even with isolation.level=read_committed and open transactions.
type Offsets struct{ Start, End int64 }

// Offsets looks up the limits of partitions in a topic.
func (c *Client) Offsets(ctx context.Context, topic string, partitions ...int32) (map[int32]Offsets, error) {
	if err := c.refuseDirect(ctx, topic); err != nil {
		return nil, err
	}
	return followLeader(func() (map[int32]Offsets, error) { return c.offsets(ctx, topic, partitions) })
}

func (c *Client) offsets(ctx context.Context, topic string, partitions []int32) (map[int32]Offsets, error) {
	resp, err := c.metadata(ctx, []string{topic})
	if err != nil {
		return nil, fmt.Errorf("offsets of %s: %w", topic, err)
	}

	byLeader := map[string][]int32{}
	for _, p := range partitions {
		at, err := leaderOf(resp, topic, p)
		if err != nil {
			return nil, fmt.Errorf("offsets of %s-%d: %w", topic, p, unknownTopic(err))
		}
		byLeader[at.addr] = append(byLeader[at.addr], p)
	}

	var mu sync.Mutex
	out := make(map[int32]Offsets, len(partitions))
	g, ctx := guard.WithContext(ctx)
	for addr, ps := range byLeader {
		for _, when := range []int64{sarama.OffsetOldest, sarama.OffsetNewest} {
			g.Go(func() error {
				found, err := c.listOffsets(ctx, addr, topic, ps, when, sarama.ReadUncommitted)
				mu.Lock()
				defer mu.Unlock()

				for p, offset := range found {
					o := out[p]
					if when == sarama.OffsetOldest {
						o.Start = offset
					} else {
						o.End = offset
					}
					out[p] = o
				}

				return err
			})
		}
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}
	return out, nil
}

// Begin returns the offset at which to start a partition that was never read, by auto.offset.reset. latest is the end
// of what isolation.level shows: with read_committed, records of a transaction that is open now are read once it is
// committed. For none the error is ErrNoOffset.
func (c *Client) Begin(ctx context.Context, topic string, partition int32) (int64, error) {
	switch c.settings.reset {
	case resetNone:
		return 0, &PartitionError{Topic: topic, Partition: partition, Offset: -1, Start: -1, End: -1, Err: ErrNoOffset}
	case resetLatest:
		return c.findOffset(ctx, topic, partition, sarama.OffsetNewest, c.settings.isolation)
	case resetByDuration:
		return c.OffsetAt(ctx, topic, partition, time.Now().Add(-c.settings.resetAge))
	}
	return c.findOffset(ctx, topic, partition, sarama.OffsetOldest, sarama.ReadUncommitted)
}

// OffsetAt returns the offset of the first record whose timestamp is not before a time. If there is none, it returns the end of what
// isolation.level shows.
func (c *Client) OffsetAt(ctx context.Context, topic string, partition int32, at time.Time) (int64, error) {
	// The end is asked for first, so that a record which arrives between the two requests is not passed over.
	end, err := c.findOffset(ctx, topic, partition, sarama.OffsetNewest, c.settings.isolation)
	if err != nil {
		return 0, err
	}
	offset, err := c.findOffset(ctx, topic, partition, max(at.UnixMilli(), 0), c.settings.isolation)
	if offset < 0 {
		return end, err
	}
	return offset, err
}

// findOffset asks the leader of a partition for an offset. when is a time in milliseconds, sarama.OffsetOldest or sarama.OffsetNewest.
func (c *Client) findOffset(
	ctx context.Context, topic string, partition int32, when int64, isolation sarama.IsolationLevel,
) (int64, error) {
	return followLeader(func() (int64, error) {
		resp, err := c.metadata(ctx, []string{topic})
		if err != nil {
			return 0, fmt.Errorf("offsets of %s: %w", topic, err)
		}

		at, err := leaderOf(resp, topic, partition)
		if err != nil {
			return 0, fmt.Errorf("offsets of %s-%d: %w", topic, partition, unknownTopic(err))
		}
		offsets, err := c.listOffsets(ctx, at.addr, topic, []int32{partition}, when, isolation)
		return offsets[partition], err
	})
}

// listOffsets asks a leader for the first or the next offset of partitions. With ReadCommitted the next offset is the
// start of the first open transaction, if there is one.
func (c *Client) listOffsets(
	ctx context.Context, addr, topic string, partitions []int32, when int64, isolation sarama.IsolationLevel,
) (map[int32]int64, error) {
	resp, err := c.requestOffsets(ctx, offsetQuery{addr, when, isolation}, partitionKeys(topic, partitions))
	if err != nil {
		return nil, fmt.Errorf("offsets of %s: %w", topic, err)
	}

	out := make(map[int32]int64, len(partitions))
	for _, p := range partitions {
		out[p], err = offsetIn(resp, topic, p)
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// unknownTopic wraps the broker's error with ErrUnknownTopic.
func unknownTopic(err error) error {
	if errors.Is(err, sarama.ErrUnknownTopicOrPartition) {
		return fmt.Errorf("%w: %w", ErrUnknownTopic, err)
	}
	if errors.Is(err, sarama.ErrTopicAuthorizationFailed) {
		return needs("Describe", err)
	}
	if isAuthorizationError(err) {
		return fmt.Errorf("%w: %w", ErrAuthorization, err)
	}
	return err
}

// ErrTopicExists means that CreateTopic found the topic.
var ErrTopicExists = errors.New("the topic already exists")

// CreateTopic creates a topic. If the cluster has fewer brokers than replicas, it uses as many replicas as it can.
func (c *Client) CreateTopic(ctx context.Context, name string, partitions int32, replicas int16) error {
	return c.createTopic(ctx, name, partitions, replicas, 1, nil)
}

// createTopic is like CreateTopic, with at least least replicas, and with settings that may depend on their number. The controller
// decides how many are possible: metadata lacks the brokers that are down, and a controller of KRaft places replicas on those, too.
func (c *Client) createTopic(ctx context.Context, name string, partitions int32, replicas, least int16,
	settings func(replicas int16) map[string]*string) error {
	controlround.End(ctx)
	resp, err := c.metadata(ctx, []string{name})
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}

	for replicas = max(replicas, least); ; replicas-- {
		detail := &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: replicas}
		if settings != nil {
			detail.ConfigEntries = settings(replicas)
		}

		err := c.sendCreate(ctx, resp, name, detail)
		switch {
		case err == nil:
			c.awaitLeaders(ctx, name)
			return nil
		case !errors.Is(err, sarama.ErrInvalidReplicationFactor):
			return err
		case replicas == least:
			return fmt.Errorf("%w; it needs %d replicas, and is created when that many brokers are running", err, least)
		}
	}
}

// awaitLeaders waits, for a few seconds at most, until all partitions of a new topic are served. A controller of KRaft answers before the
// brokers know the topic. What is wrong after that time is reported by the next request.
func (c *Client) awaitLeaders(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		if _, err := c.AllOffsets(ctx, topic); err == nil || errors.Is(err, ErrAuthorization) || !delay.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// sendCreate asks the controller to create a topic.
func (c *Client) sendCreate(ctx context.Context, meta *sarama.MetadataResponse, name string, detail *sarama.TopicDetail) error {
	e, err := askController(ctx, c, meta, func(b *sarama.Broker) (*sarama.TopicError, error) {
		resp, err := b.CreateTopics(&sarama.CreateTopicsRequest{
			Version:      4,
			Timeout:      c.settings.requestTimeout,
			TopicDetails: map[string]*sarama.TopicDetail{name: detail},
		})
		if err != nil {
			return nil, err
		}

		e := resp.TopicErrors[name]
		if e != nil && errors.Is(e.Err, sarama.ErrNotController) {
			return nil, e.Err
		}
		return e, nil
	})

	switch {
	case err != nil:
		return fmt.Errorf("create topic %s: %w", name, err)
	case e == nil || errors.Is(e.Err, sarama.ErrNoError):
		return nil
	case errors.Is(e.Err, sarama.ErrTopicAlreadyExists):
		return ErrTopicExists
	case isAuthorizationError(e.Err):
		return fmt.Errorf("create topic %s: %w: the user needs the Create permission on it: %w%s", name, ErrAuthorization, e.Err, requiredACLs)
	}

	return fmt.Errorf("create topic %s: %w", name, e)
}
