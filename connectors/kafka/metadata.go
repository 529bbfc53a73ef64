package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

const (
	// metadataSources is the number of brokers that are asked for metadata at once. A broker that is cut off from its controller keeps
	// answering with what it knew, and only a comparison with others reveals that.
	metadataSources = 3
	// leaderMemory is how long a leader is preferred to those of older epochs after a broker last named it. It is limited because epochs
	// go back when a cluster is restored from a backup.
	leaderMemory = 15 * time.Second
)

// addresses returns the addresses of all known brokers: those in the newest metadata, followed by the bootstrap ones.
func (c *Client) addresses() []string {
	bootstrap, _ := c.bootstrap() // metadata reports the error
	return append(c.listed(), bootstrap...)
}

// listed returns the addresses in the newest metadata, in the order of the brokers' ids.
func (c *Client) listed() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var addrs []string
	for _, id := range slices.Sorted(maps.Keys(c.brokers)) {
		addrs = append(addrs, c.brokers[id])
	}
	return addrs
}

// requestMetadata asks several brokers, and returns the newest that they know. nil means all topics, and an empty list only the brokers.
func (c *Client) requestMetadata(ctx context.Context, use purpose, topics []string) (*sarama.MetadataResponse, error) {
	req := sarama.NewMetadataRequest(c.settings.conf.Version, topics)
	if topics != nil && len(topics) == 0 {
		// Sarama cannot express "no topics", so ask for a name that cannot exist.
		req.Topics = []string{"__sluice_no_such_topic"}
	}
	bootstrap, err := c.bootstrap()
	if err != nil {
		return nil, err
	}

	listed, width := c.listed(), metadataSources
	if len(listed) > 0 {
		width = min(width, len(listed))
		first := int(c.metadataTurn.Add(metadataSources) % uint64(len(listed))) // in turns, since neighbours may be cut off together
		listed = slices.Concat(listed[first:], listed[:first])
	}

	began := time.Now()
	addrs := c.silentLast(append(listed, bootstrap...))
	answers, err := askSeveral(ctx, c, use, addrs, width, func(b *sarama.Broker) (*sarama.MetadataResponse, error) {
		r := *req
		resp, err := b.GetMetadata(&r)
		if err != nil {
			return nil, err
		}
		if len(resp.Brokers) == 0 {
			return nil, fmt.Errorf("it knows no brokers yet: %w", sarama.ErrBrokerNotAvailable)
		}
		if topics != nil { // nobody takes leaders from the list of all topics, which may be long
			c.leaders.note(resp, began) // here, so that an answer that comes too late still counts for the next request
		}
		return resp, nil
	})
	if err != nil {
		return nil, err
	}

	resp := merge(withoutFenced(answers))
	if topics != nil {
		c.leaders.correct(resp, began)
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	clear(c.brokers)
	for _, b := range resp.Brokers {
		c.brokers[b.ID()] = b.Addr()
	}
	if resp.ClusterID != nil {
		c.clusterID = *resp.ClusterID
	}
	return resp, nil
}

// lists reports whether metadata contains a broker with an address.
func lists(resp *sarama.MetadataResponse, addr string) bool {
	return slices.ContainsFunc(resp.Brokers, func(b *sarama.Broker) bool { return b.Addr() == addr })
}

// withoutFenced returns the answers except those of brokers that the controller has removed from the cluster. Such a broker still lists
// itself and the others, but they no longer list it.
func withoutFenced(answers []reply[*sarama.MetadataResponse]) []*sarama.MetadataResponse {
	var current []*sarama.MetadataResponse
	for _, a := range answers {
		excludes := func(other reply[*sarama.MetadataResponse]) bool {
			return lists(a.value, other.addr) && !lists(other.value, a.addr)
		}
		if !lists(a.value, a.addr) || !slices.ContainsFunc(answers, excludes) {
			current = append(current, a.value)
		}
	}

	if current == nil {
		return []*sarama.MetadataResponse{answers[0].value}
	}
	return current
}

// merge returns the brokers and topics of all answers. It reuses their memory.
func merge(answers []*sarama.MetadataResponse) *sarama.MetadataResponse {
	if len(answers) == 1 {
		return answers[0]
	}

	merged := *answers[0]
	merged.Topics = nil
	var names []string

	versions := map[string][]*sarama.TopicMetadata{}
	for _, a := range answers {
		for _, b := range a.Brokers {
			if addressOf(&merged, b.ID()) == "" {
				merged.Brokers = append(merged.Brokers, b)
			}
		}

		for _, t := range a.Topics {
			if versions[t.Name] == nil {
				names = append(names, t.Name)
			}
			versions[t.Name] = append(versions[t.Name], t)
		}
	}

	for _, name := range names {
		merged.Topics = append(merged.Topics, likeliest(versions[name]))
	}
	return &merged
}

// likeliest chooses among the brokers' descriptions of a topic. A topic exists if any broker knows it, it has the id that most of them
// report, and its number of partitions only grows.
func likeliest(versions []*sarama.TopicMetadata) *sarama.TopicMetadata {
	votes := func(t *sarama.TopicMetadata) (n int) {
		for _, other := range versions {
			if len(t.Partitions) > 0 && other.Uuid == t.Uuid {
				n++
			}
		}
		return n
	}

	return slices.MaxFunc(versions, func(a, b *sarama.TopicMetadata) int {
		return cmp.Or(cmp.Compare(votes(a), votes(b)), cmp.Compare(len(a.Partitions), len(b.Partitions)))
	})
}

// newestLeaders remembers the leader with the highest epoch that any broker has recently named for each partition.
type newestLeaders struct {
	mu      sync.Mutex
	of      map[leaderKey]namedLeader
	sweptAt time.Time
}

// leaderKey contains the id of the topic, because epochs start again in a topic that is recreated.
type leaderKey struct {
	partitionKey
	topicID sarama.Uuid
}

type namedLeader struct {
	id, epoch int32
	addr      string // empty if the partition has no leader
	at        time.Time
}

// leastEpochMetadata is the first version of Metadata that contains leader epochs.
const leastEpochMetadata = 7

// newer returns the leader of a partition if one with a higher epoch is remembered. Without an id, a topic may have been recreated
// unnoticed, so only the answers since the request began count. The caller holds n.mu.
func (n *newestLeaders) newer(key leaderKey, epoch int32, began time.Time) (namedLeader, bool) {
	since := began
	if key.topicID != (sarama.Uuid{}) {
		since = time.Now().Add(-leaderMemory)
	}
	known, ok := n.of[key]
	return known, ok && known.epoch > epoch && !known.at.Before(since)
}

// note remembers the leaders in the answer to a request that began at a time.
func (n *newestLeaders) note(resp *sarama.MetadataResponse, began time.Time) {
	if resp.Version < leastEpochMetadata {
		return
	}
	now := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.of == nil {
		n.of = map[leaderKey]namedLeader{}
	}
	if now.Sub(n.sweptAt) > leaderMemory {
		maps.DeleteFunc(n.of, func(_ leaderKey, l namedLeader) bool { return now.Sub(l.at) > leaderMemory })
		n.sweptAt = now
	}

	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			key := leaderKey{partitionKey{t.Name, p.ID}, t.Uuid}
			if _, outdated := n.newer(key, p.LeaderEpoch, began); !outdated {
				n.of[key] = namedLeader{id: p.Leader, epoch: p.LeaderEpoch, addr: addressOf(resp, p.Leader), at: now}
			}
		}
	}
}

// correct replaces the leaders in an answer for which newer ones are known.
func (n *newestLeaders) correct(resp *sarama.MetadataResponse, began time.Time) {
	if resp.Version < leastEpochMetadata {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()

	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			newest, outdated := n.newer(leaderKey{partitionKey{t.Name, p.ID}, t.Uuid}, p.LeaderEpoch, began)
			if !outdated {
				continue
			}
			p.Leader = newest.id
			p.LeaderEpoch = newest.epoch
			if newest.addr != "" && addressOf(resp, newest.id) == "" {
				resp.AddBroker(newest.addr, newest.id)
			}
		}
	}
}
