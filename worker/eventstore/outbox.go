package eventstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/outbox"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/relay"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
)

// directOutboxError explains why an event store cannot read the topics of a source that has no Kafka.
func directOutboxError(topics string) error {
	return fmt.Errorf("an event store cannot read the outbox %s, because this mirror writes its tables' changes to the lake without Kafka. "+
		"Move the mirror to a cluster, which may have a single node (docs/mirror-to-cluster.md)", topics)
}

// checkOutbox returns an error if the pattern of an outbox selects a table of a source that has no Kafka.
func checkOutbox(ctx context.Context, cl *kafka.Client, pattern string) error {
	if pattern == "" || cl.Direct() == nil {
		return nil
	}
	topics, err := cl.MatchingTopics(ctx, pattern)
	if err != nil {
		return err
	}

	for _, t := range topics {
		if pipe.For(cl, t) != nil {
			return directOutboxError(t.Name)
		}
	}

	// The table may not exist yet.
	if len(topics) == 0 && cl.Direct().Expects(strings.NewReplacer(`\.`, ".", "[.]", ".", "^", "").Replace(pattern)) {
		return directOutboxError(pattern)
	}
	return nil
}

// relay sends the rows in a partition of an outbox table to the event store.
func (c *connector) relay(ctx context.Context, t *class.Task) error {
	s := c.EventStore
	cfg, err := s.OutboxSink(c.defaults)
	if err != nil {
		return tableio.Permanent(err)
	}
	changes, err := t.Host.Decoder(cfg)
	if err != nil {
		return tableio.Permanent(err)
	}

	cfg.Format = outbox.Name
	router, err := t.Host.Decoder(cfg)
	if err != nil {
		return tableio.Permanent(err)
	}

	client, release, err := t.Host.Kafka(ctx, s.Kafka)
	if err != nil {
		return class.BrokerError(err)
	}
	defer release()

	log, err := t.Host.AwaitTopic(client, s.Topic, nil)
	if err != nil {
		return class.BrokerError(err)
	}
	topics, err := client.MatchingTopics(ctx, s.Outbox)
	if err != nil {
		return class.BrokerError(err)
	}

	naming := relay.Naming{Pattern: s.Outbox, Types: s.Model.Types()}
	for _, found := range topics {
		if found.Name == t.ID.Topic && pipe.For(client, found) != nil { // The store may be older than the table or the check.
			return tableio.Permanent(directOutboxError(found.Name))
		}
		if found.Name != s.Topic && found.Name != s.Keys.Topic {
			naming.Topics = append(naming.Topics, found.Name)
		}
	}

	if whole, core, rivals := naming.Rivals(t.ID.Topic); rivals {
		t.Status.Doing("looking for the aggregate type of stored events")
		first, err := c.firstType(ctx, t, client, whole, core)
		if err != nil {
			return class.BrokerError(err)
		}
		naming.Whole = first == whole
	}

	t.Status.Doing("sending rows to the event store")
	send := func(ctx context.Context, q *ask.Request) (*ask.Answer, error) {
		a, err := partitionsOf(t).Ask(ctx, q)
		if err == nil { // each row that is stored is progress, however large its batch is
			t.Status.Moved()
		}
		return a, err
	}

	err = relay.Run(ctx, relay.Options{
		Store:     s.Name,
		Ask:       send,
		Client:    client,
		Topic:     t.ID.Topic,
		Partition: t.Partitions[0],
		Router:    router,
		Decoder:   changes,
		Naming:    naming,
		Skip:      s.OutboxSkip,
		Notices:   t.Notices,
		Knows:     s.Model.Knows,
		Group:     cfg.GroupID,
		Events:    log.ID,
		Logger:    t.Log,
		Trouble:   t.Status.Waiting,
		Wrote:     t.Status.Worked,
		Progress:  func() { t.Status.Done(time.Second) },
	})
	if errors.Is(err, relay.ErrRow) {
		return tableio.Permanent(err)
	}
	return err
}

// firstType returns the one of some aggregate types that is met first in the log of the store, or "" if it has none of them.
func (c *connector) firstType(ctx context.Context, t *class.Task, client *kafka.Client, types ...string) (first string, err error) {
	ends, err := client.AllOffsets(ctx, c.Topic)
	found := errors.New("found")
	for p := int32(0); p < c.Partitions && err == nil; p++ {
		past := client.Past(c.Topic, p)
		err = past.Read(ctx, ends[p].Start, ends[p].End, func(records []connectors.Record) error {
			t.Status.Moved()
			for i := range records {
				if of, _, ok := bytes.Cut(records[i].Key, []byte("/")); ok && slices.Contains(types, string(of)) {
					first = string(of)
					return found
				}
			}
			return nil
		})
		past.Close()
	}

	if errors.Is(err, found) {
		err = nil
	}
	return first, err
}
