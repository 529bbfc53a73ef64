package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Direct is what a Client knows of a node whose sources pass their records to sinks in memory. Such a node has topics that no broker
// has, and starts a broker only if something else needs one.
type Direct interface {
	// Topics returns the topics of the node's sources. The slice belongs to the caller.
	Topics(ctx context.Context) ([]Topic, error)
	// Expects reports whether one of the sources may create a topic of this name.
	Expects(topic string) bool
	// Broker returns the address of the broker for all other topics. Unless start is set, the address is empty if no broker is running.
	Broker(start bool) (address string, err error)
}

// ErrDirect is the error for a request that only a broker can answer, about a topic of a direct source.
var ErrDirect = errors.New("its source passes the records directly to bronze, so they are not stored in Kafka")

// onDemand stands for the address of a broker that may not be running yet. It is never dialed.
const onDemand = "embedded.invalid:9092"

// WithoutBroker returns the properties that a Client with Options.Direct uses, so that they can be checked.
func (p Properties) WithoutBroker() Properties {
	return p.With(map[string]string{"bootstrap.servers": onDemand})
}

// Direct returns Options.Direct, or nil if the Client's properties name brokers.
func (c *Client) Direct() Direct { return c.direct }

// bootstrap returns the addresses at which the cluster is first asked. It starts a broker that runs on demand.
func (c *Client) bootstrap() ([]string, error) {
	if c.direct == nil {
		return c.settings.brokers, nil
	}
	address, err := c.direct.Broker(true)
	if err != nil {
		return nil, err
	}
	return []string{address}, nil
}

// directTopics implements Topics. A name that no source is going to create starts the broker, since its producer needs one.
func (c *Client) directTopics(ctx context.Context, names []string) ([]Topic, error) {
	found, err := c.direct.Topics(ctx)
	if err != nil {
		return nil, err
	}

	found = slices.DeleteFunc(found, func(t Topic) bool { return !slices.Contains(names, t.Name) })
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return hasTopic(found, name) })
	if len(others) == 0 {
		return sortedTopics(found), nil
	}
	needed := slices.ContainsFunc(others, func(name string) bool { return !c.direct.Expects(name) })
	return c.withBrokerTopics(ctx, found, others, needed)
}

// allTopics returns the topics of the brokers and of direct sources. The caller must not change the result.
func (c *Client) allTopics(ctx context.Context) ([]Topic, error) {
	if c.direct == nil {
		answer, err := c.sharedMetadata(ctx, nil)
		if err != nil {
			return nil, fmt.Errorf("list topics: %w", err)
		}
		return answer.topics()
	}

	found, err := c.direct.Topics(ctx)
	if err != nil {
		return nil, err
	}
	return c.withBrokerTopics(ctx, found, nil, false)
}

// withBrokerTopics adds the broker's topics with some names, or all if names is nil, to those of direct sources.
func (c *Client) withBrokerTopics(ctx context.Context, direct []Topic, names []string, start bool) ([]Topic, error) {
	address, err := c.direct.Broker(start)
	if err != nil {
		return nil, err
	}
	if address == "" {
		return sortedTopics(direct), nil
	}

	more, err := c.brokerTopics(ctx, names)
	if err != nil {
		return nil, err
	}
	more = slices.DeleteFunc(more, func(t Topic) bool { return hasTopic(direct, t.Name) })
	return sortedTopics(append(direct, more...)), nil
}

func (c *Client) brokerTopics(ctx context.Context, names []string) ([]Topic, error) {
	resp, err := c.metadata(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	return c.topicsOf(resp)
}

// refuseDirect returns ErrDirect for a topic of a direct source.
func (c *Client) refuseDirect(ctx context.Context, topic string) error {
	if c.direct == nil {
		return nil
	}
	found, err := c.direct.Topics(ctx)
	if err == nil && hasTopic(found, topic) {
		return fmt.Errorf("topic %s: %w", topic, ErrDirect)
	}
	return err
}

func hasTopic(topics []Topic, name string) bool {
	return slices.ContainsFunc(topics, func(t Topic) bool { return t.Name == name })
}

func sortedTopics(topics []Topic) []Topic {
	slices.SortFunc(topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics
}
