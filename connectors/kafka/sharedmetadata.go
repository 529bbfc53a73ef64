package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"sluice.io/sluice/internal/cluster/controlround"
)

// The callers of one Client share its Metadata requests. Other credentials have another Client, so no answer passes between them.

const (
	// roundAnswerLasts is how long an answer serves its round. It is below leaderCheck, so that a replaced leader is still noticed.
	roundAnswerLasts = 1500 * time.Millisecond
	// roundTopicsLast is how long rounds go on requesting a topic that no connector has asked for.
	roundTopicsLast = 30 * time.Second
)

// metadataScope says which callers can share a request.
type metadataScope struct {
	allTopics bool
	round     *controlround.Round // nil outside of a round
}

// metadataAnswer is an answer that several callers may have, so it must not be changed.
type metadataAnswer struct {
	response   *sarama.MetadataResponse
	byName     map[string]*sarama.TopicMetadata
	topics     func() ([]Topic, error)
	scope      metadataScope
	receivedAt time.Time
}

// metadata returns the newest that several brokers know about some topics, or about all if topics is nil. The caller must not change it.
func (c *Client) metadata(ctx context.Context, topics []string) (*sarama.MetadataResponse, error) {
	answer, err := c.sharedMetadata(ctx, topics)
	if err != nil {
		return nil, err
	}
	if topics == nil {
		return answer.response, nil
	}

	part := *answer.response
	part.Topics = nil
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		if topic := answer.byName[name]; topic != nil {
			part.Topics = append(part.Topics, topic)
		}
	}
	return &part, nil
}

// sharedMetadata is like metadata, but the answer may include the topics of other callers.
func (c *Client) sharedMetadata(ctx context.Context, topics []string) (*metadataAnswer, error) {
	scope := metadataScope{allTopics: topics == nil, round: controlround.Of(ctx)}
	return c.metadataRequests.ask(ctx, scope, topics, func(names []string) (*metadataAnswer, error) {
		if scope.round == nil {
			return c.newMetadataAnswer(ctx, scope, names)
		}
		if answer := c.rounds.lookUp(scope, names); answer != nil {
			return answer, nil
		}

		answer, err := c.newMetadataAnswer(ctx, scope, c.rounds.withRecent(names))
		if err != nil {
			return nil, err
		}
		c.rounds.keep(answer)
		return answer, nil
	})
}

func (c *Client) newMetadataAnswer(ctx context.Context, scope metadataScope, names []string) (*metadataAnswer, error) {
	if scope.allTopics {
		names = nil
	}
	response, err := c.requestMetadata(ctx, forLookups, names)
	if err != nil {
		return nil, err
	}

	answer := &metadataAnswer{
		response:   response,
		byName:     make(map[string]*sarama.TopicMetadata, len(response.Topics)),
		topics:     sync.OnceValues(func() ([]Topic, error) { return c.topicsOf(response) }),
		scope:      scope,
		receivedAt: time.Now(),
	}

	for _, topic := range response.Topics {
		answer.byName[topic.Name] = topic
	}
	return answer, nil
}

// roundMetadata lets one request serve a whole round of the leader. The first connector that asks also requests the topics of the previous
// rounds, so the others find theirs in its answer.
type roundMetadata struct {
	mu      sync.Mutex
	askedAt map[string]time.Time // by topic
	// named is the newest answer about certain topics, and all the newest about all topics. They may be nil.
	named, all *metadataAnswer
}

// lookUp notes that rounds need some topics. It returns the round's answer if that has them, and otherwise nil.
func (r *roundMetadata) lookUp(scope metadataScope, names []string) *metadataAnswer {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.askedAt == nil {
		r.askedAt = map[string]time.Time{}
	}
	now := time.Now()
	for _, name := range names {
		r.askedAt[name] = now
	}

	answer := r.named
	if scope.allTopics {
		answer = r.all
	}
	if answer == nil || !answer.scope.round.Serves(scope.round) || now.Sub(answer.receivedAt) >= roundAnswerLasts {
		return nil
	}
	if slices.ContainsFunc(names, func(name string) bool { return answer.byName[name] == nil }) { // Brokers also list unknown topics.
		return nil
	}
	return answer
}

// withRecent returns some topics together with those that were looked up recently.
func (r *roundMetadata) withRecent(names []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()

	maps.DeleteFunc(r.askedAt, func(_ string, at time.Time) bool { return time.Since(at) > roundTopicsLast })
	names = append(keys(r.askedAt), names...)
	slices.Sort(names)
	return slices.Compact(names)
}

func (r *roundMetadata) keep(answer *metadataAnswer) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if answer.scope.allTopics {
		r.all = answer
	} else {
		r.named = answer
	}
}
