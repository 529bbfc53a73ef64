// Package eventstore is the class EventStore. Its tasks decide commands, take rows from an outbox, and bring the events to the lake;
// see role.
package eventstore

import (
	"context"
	"errors"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/rebuild"
)

// Class is EventStore.
var Class = class.Class{Name: config.EventStoreClass, Parse: parse, FencesWriters: true}

type connector struct {
	*config.EventStore
	agreed   cluster.Connector
	defaults config.Defaults
}

var (
	_ class.Checker     = (*connector)(nil)
	_ class.OffsetMover = (*connector)(nil)
	_ class.Rebuilder   = (*connector)(nil)
)

func parse(c cluster.Connector, d config.Defaults) (class.Connector, error) {
	s, err := config.ParseEventStore(c.Config, d)
	return &connector{s, c, d}, err
}

// Claims implements class.Connector.
func (c *connector) Claims([]string) []lineage.Claim {
	return append([]lineage.Claim{sink.DeadLetters(c.LakeURL)}, c.EventStore.Claims(c.agreed.Config, c.defaults)...)
}

// Check implements class.Checker. It checks the path and the topics of the store, and the configuration against the stored events.
//
// Reading the tables and reading the events may each use up all the time, so no other check waits for them.
func (c *connector) Check(ctx context.Context, n class.Node) []config.Problem {
	var taken []config.Problem
	var unread []string
	tables, reading := guard.WithContext(ctx)
	tables.Go(func() error {
		taken, unread = c.checkTables(reading, n)
		return nil
	})

	problems := c.checkEvents(ctx, n)
	if err := tables.Wait(); err != nil {
		return []config.Problem{{Key: "events.path", Reason: err.Error()}}
	}
	if taken != nil {
		return taken
	}
	return append(problems, sink.Unchecked(unread)...)
}

// checkEvents checks the model and the topics. It compares the stored events last, in the time that remains.
func (c *connector) checkEvents(ctx context.Context, n class.Node) []config.Problem {
	s, old := withTexts(c.EventStore, c.agreed.Config), c.running(n)
	if leaks := s.Model.Leaks(); len(leaks) > 0 && (old == nil || old.model != s.model) {
		return []config.Problem{{Key: "events.model", Reason: leaks.Error()}}
	}

	cl, err := n.Kafka(ctx, s.Kafka)
	if err != nil {
		return []config.Problem{{Key: "consumer.override.bootstrap.servers", Reason: err.Error()}}
	}
	if old == nil || old.Outbox != s.Outbox {
		if err := checkOutbox(ctx, cl, s.Outbox); err != nil {
			return []config.Problem{{Key: config.OutboxTopics, Reason: err.Error()}}
		}
	}

	faults, err := cl.CheckLog(ctx, s.Topic)
	if err != nil && !errors.Is(err, kafka.ErrUnknownTopic) {
		return []config.Problem{{Key: "events.topic", Reason: err.Error()}}
	}

	out := recordReplaced(ctx, n, old, s)
	for _, f := range faults {
		out = append(out, config.Problem{Key: "events.topic", Reason: f})
	}

	ofKeys := checkKeyTopic(ctx, cl, old, s)
	return slices.Concat(out, checkChange(ctx, cl, old, s), ofKeys)
}

// checkKeyTopic checks the topic with the keys of personal data, if the store has one.
func checkKeyTopic(ctx context.Context, cl *kafka.Client, old, s *storeConfig) (out []config.Problem) {
	if len(s.Keys.Masters) == 0 {
		return nil
	}

	faults, err := cl.CheckKeyed(ctx, s.Keys.Topic)
	if err != nil && !errors.Is(err, kafka.ErrUnknownTopic) {
		faults = []string{err.Error()}
	}

	for _, f := range faults {
		out = append(out, config.Problem{Key: "events.personal.secret", Reason: f})
	}
	if err != nil {
		return out
	}
	return append(out, checkMasters(ctx, cl, old, s)...)
}

// Move implements class.OffsetMover, to say why it cannot.
func (*connector) Move(context.Context, class.Node, []class.Offset) error {
	return class.Invalidf("the tables of an event store always contain all events, so there are no offsets to change; to skip a row of its " +
		"outbox, use sluice connector skip")
}

// Rebuild implements class.Rebuilder, for read models.
func (c *connector) Rebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer,
	error) {
	answer := apitypes.RebuildAnswer{Topics: []string{c.Topic}}
	path := table.Table().Path()
	if len(r.Settings) > 0 || r.Preview {
		return answer, class.Invalidf("a read model uses the properties of its event store: change them with sluice connector put %s --patch",
			c.Name)
	}

	restore, err := rebuild.RestoreAsBuilt(table, n.Cluster.Connectors)
	if err != nil {
		return answer, class.Invalidf("%s: %w", path, err)
	}

	err = restore.CheckFiles(ctx) // the store's topic keeps all events, so bronze lacks none for long
	if rebuild.IsRefusal(err) {
		return answer, class.Invalidf("%s: %w", path, err)
	}
	if err != nil || r.DryRun {
		return answer, err
	}
	answer.Message, err = rebuild.Start(ctx, n, c.agreed, table)
	return answer, err
}
