// Package sourceclass is the classes PostgresSource, MySQLSource and MongoSource, with Debezium's names for them. Their one task reads the
// log of a database and writes its events to Kafka, with worker/source.
package sourceclass

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/capture/mongo"
	"sluice.io/sluice/connectors/capture/mysql"
	"sluice.io/sluice/connectors/capture/postgres"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/pipe"
)

// Classes returns the classes.
func Classes() (out []class.Class) {
	for _, name := range config.SourceClasses() {
		out = append(out, class.Class{Name: name, Parse: parse})
	}
	return out
}

var openers = map[config.DatabaseKind]capture.Opener{config.Postgres: postgres.Open, config.MySQL: mysql.Open, config.MongoDB: mongo.Open}

type connector struct {
	*config.Source
	props    map[string]string
	defaults config.Defaults
}

var (
	_ class.Checker        = (*connector)(nil)
	_ class.DatabaseReader = (*connector)(nil)
)

func parse(c cluster.Connector, d config.Defaults) (class.Connector, error) {
	s, err := config.ParseSource(c.Config, d)
	return &connector{s, c.Config, d.ForTasks()}, err
}

// Claims implements class.Connector. A source writes no tables.
func (*connector) Claims([]string) []lineage.Claim { return nil }

// Flows implements class.Connector. A source writes all topics that have its prefix.
func (c *connector) Flows(_ []string, tasks []cluster.TaskID) []lineage.Flow {
	prefix := c.Options.TopicPrefix + "."
	hasPrefix := func(topic string) bool { return strings.HasPrefix(topic, prefix) }
	return []lineage.Flow{{Output: lineage.Topic(prefix + "${table}"), Matches: hasPrefix, Kind: lineage.TopicClaim, Tasks: tasks}}
}

// Plan implements class.Connector. The task is named after the partition that has its progress.
func (c *connector) Plan(context.Context, class.Node) ([]cluster.Topic, []cluster.Task, error) {
	id := cluster.TaskID{Connector: c.Options.Name, Kind: cluster.PartitionTask, Topic: source.ProgressTopic(c.Options.Name)}
	return nil, []cluster.Task{{ID: id, Partitions: []int32{0}}}, nil
}

// config returns what the loop needs. cl may be nil.
func (c *connector) config(cl *kafka.Client) source.Config {
	if hub := pipe.Of(cl); hub != nil {
		return source.Config{Options: c.Options, Open: c.open, Direct: hub}
	}
	return source.Config{
		Options: c.Options,
		Open:    c.open,
		Kafka:   source.BrokerOf(cl),
		Topics:  kafka.TopicSpec{Partitions: c.Partitions, Replicas: c.Replicas, Settings: c.TopicSettings},
	}
}

// Check implements class.Checker. It refuses what another source has, and a database that does not let the source in. What else is
// missing can be mended while the task waits.
func (c *connector) Check(ctx context.Context, n class.Node) []config.Problem {
	for _, other := range n.Cluster.Connectors() {
		if other.Name == c.Options.Name {
			continue
		}
		if s, err := config.ParseSource(other.Named().Config, c.defaults); err == nil {
			if key, why := shared(c.Options, s.Options); key != "" {
				reason := fmt.Sprintf("connector %s uses the same value, and %s: give %s another value", other.Name, why, key)
				return []config.Problem{{Key: key, Reason: reason}}
			}
		}
	}

	if !config.MayConnect(ctx) {
		return nil
	}
	db, err := c.open(ctx, c.Options)
	if err == nil {
		defer db.Close()
		return c.listWarnings(ctx, db)
	}

	key := "database.hostname"
	if c.Kind == config.MongoDB {
		key = "mongodb.connection.string"
	}
	return []config.Problem{{Key: key, Reason: c.Scrub(err.Error())}}
}

// listWarnings returns a warning for each entry of the table and schema lists that matches nothing.
func (c *connector) listWarnings(ctx context.Context, db capture.Database) (warnings []config.Problem) {
	for _, text := range source.ListWarnings(ctx, c.Options, db) {
		warnings = append(warnings, config.Problem{Note: true, Reason: c.Scrub(text)})
	}
	return warnings
}

// open connects to the database, or to the primary if the options name several servers.
func (c *connector) open(ctx context.Context, o *capture.Options) (capture.Database, error) {
	return capture.OpenPrimary(openers[c.Kind])(ctx, o)
}

// shared returns a key for which two sources must not have the same value, and why.
func shared(a, b *capture.Options) (key, why string) {
	server := a.Host != "" && strings.EqualFold(a.Host, b.Host) && a.Port == b.Port
	switch {
	case server && a.Slot != "" && a.Slot == b.Slot:
		return "slot.name", "a replication slot can have only one reader"
	case server && a.Database == b.Database && a.Publication != "" && a.Publication == b.Publication &&
		slices.Contains([]string{a.PublicationMode, b.PublicationMode}, "filtered"):
		return "publication.name", "each would remove the other's tables from it"
	case server && a.ServerID != 0 && a.ServerID == b.ServerID:
		return "database.server.id", "each replica needs its own server ID"
	case a.TopicPrefix == b.TopicPrefix:
		return "topic.prefix", "their events would appear to come from the same database"
	}

	return "", ""
}

// Inspect implements class.DatabaseReader.
func (c *connector) Inspect(ctx context.Context, n class.Node, planned ...cluster.Connector) (found []capture.Finding, err error) {
	var cl *kafka.Client
	if n.Kafka != nil {
		cl, err = n.Kafka(ctx, c.Kafka)
		if err != nil {
			found = append(found, capture.Finding{Text: "Kafka cannot be reached: " + err.Error()})
		}
	}

	others := planned
	if n.Cluster != nil {
		others = slices.Concat(n.Cluster.Connectors(), planned)
	}
	cfg := c.config(cl)
	cfg.Sinks = func() []*config.Sink { return c.sinksOf(others) }
	cfg.SinksRun = n.Cluster != nil

	for _, f := range source.Check(ctx, cfg) {
		f.Text, f.Repair = c.Scrub(f.Text), c.Scrub(f.Repair)
		found = append(found, f)
	}
	return append(found, config.Drifts(c.props, false)...), nil
}

// Drop implements class.DatabaseReader.
func (c *connector) Drop(ctx context.Context) ([]string, error) {
	done, err := source.Drop(ctx, c.config(nil))
	return done, c.discreet(err)
}

// partition returns the partition of the offset, as Debezium names it.
func (c *connector) partition() map[string]any {
	if c.Kind == config.MongoDB {
		return map[string]any{"server_id": c.Options.TopicPrefix}
	}
	return map[string]any{"server": c.Options.TopicPrefix}
}

// Position implements class.DatabaseReader.
func (c *connector) Position(ctx context.Context, n class.Node) (partition, offset map[string]any, err error) {
	cl, err := n.Kafka(ctx, c.Kafka)
	if err != nil {
		return nil, nil, err
	}
	offset, err = source.Offsets(ctx, c.config(cl))
	return c.partition(), offset, err
}

// LeftOut implements class.DatabaseReader.
func (c *connector) LeftOut(ctx context.Context, n class.Node) ([]apitypes.Column, error) {
	cl, err := n.Kafka(ctx, c.Kafka)
	if err != nil {
		return nil, err
	}
	return source.LeftOut(ctx, c.config(cl))
}

// SetPosition implements class.DatabaseReader.
func (c *connector) SetPosition(ctx context.Context, n class.Node, partition, offset map[string]any) error {
	for key, prefix := range c.partition() {
		if (partition != nil || offset != nil) && partition[key] != prefix {
			return class.Invalidf("the partition of connector %s is {%q: %q}, as set by its topic.prefix: send the offset for that partition",
				c.Options.Name, key, prefix)
		}
	}

	cl, err := n.Kafka(ctx, c.Kafka)
	if err != nil {
		return err
	}
	if offset == nil {
		return source.ClearOffsets(ctx, c.config(cl))
	}

	err = source.SetOffsets(ctx, c.config(cl), offset)
	_, gap := errors.AsType[*capture.GapError](err)
	if _, finding := errors.AsType[*capture.Finding](err); gap || finding {
		return class.Invalidf("%s", c.Scrub(err.Error()))
	}
	return c.discreet(err)
}
