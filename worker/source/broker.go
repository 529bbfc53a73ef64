package source

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
)

// Broker is the part of a kafka.Client that a source uses.
type Broker interface {
	AllOffsets(ctx context.Context, topic string) (map[int32]kafka.Offsets, error)
	Scan(ctx context.Context, topic string, partition int32, from, to int64, each func([]connectors.Record) error) error
	CreateProgress(ctx context.Context, topic string) error
	CheckProgress(ctx context.Context, topic string) ([]string, error)
	Writer(ctx context.Context, id string) (Writer, error)
	CheckWriter(ctx context.Context, id string) error
}

// Writer has the methods and the guarantees of a kafka.Writer.
type Writer interface {
	Open(ctx context.Context, topic string, spec kafka.TopicSpec) error
	Add(ctx context.Context, topic string, records ...connectors.Record) error
	Flush(ctx context.Context) error
	Close()
}

// BrokerOf returns a client as a Broker, or nil if there is no client.
func BrokerOf(c *kafka.Client) Broker {
	if c == nil {
		return nil
	}
	return client{c}
}

type client struct{ *kafka.Client }

func (c client) Writer(ctx context.Context, id string) (Writer, error) {
	w, err := c.Client.Writer(ctx, id)
	if err != nil {
		return nil, err
	}
	return w, nil
}
