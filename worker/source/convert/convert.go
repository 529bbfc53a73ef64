// Package convert makes the sources of a mirror direct, after an earlier release has run them with the embedded broker.
//
// The sources must not run from the first step on. The steps are, in this order:
//
//  1. Backlog, until the sinks have read what the broker has;
//  2. Finish, once no task runs and no earlier release can start again.
//
// Finish stores the progress in the lake, then begins a generation in each bronze table, and then deletes the topics. Each part needs only
// what the later ones remove, and leaves its own earlier results alone, so Finish can be repeated after a kill.
package convert

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/source"
	"sluice.io/sluice/worker/source/checkpoint"
	"sluice.io/sluice/worker/source/pipe"
)

// Options configure a Conversion.
type Options struct {
	// Broker is a client of the embedded broker.
	Broker *kafka.Client
	// Lake returns the lake with a URL. The Conversion does not close it.
	Lake func(ctx context.Context, url string) (objstore.Bucket, error)
	// Connectors returns all connectors of the node, and Defaults are the settings that they inherit.
	Connectors func() []cluster.Connector
	Defaults   config.Defaults
	// ActiveTopics returns the topics from which a sink has ever received records.
	ActiveTopics func(sink string) []string
}

// Conversion converts all sources of a node that use its broker. One goroutine uses it.
type Conversion struct {
	o      Options
	hub    *pipe.Hub
	topics map[string]*topic // nil until they are surveyed
	tables map[[2]string]*delta.Table
}

// New returns a Conversion. It sends no request yet.
func New(o Options) *Conversion {
	lake := func(ctx context.Context) (objstore.Bucket, error) { return o.Lake(ctx, o.Defaults.LakeURL) }
	hub := pipe.New(pipe.Options{Lake: lake, Connectors: o.Connectors, Defaults: o.Defaults})
	return &Conversion{o: o, hub: hub, tables: map[[2]string]*delta.Table{}}
}

// Backlog is the part of a topic that a sink has yet to store.
type Backlog struct {
	Sink, Topic string
	Records     int64
}

// Backlog returns the first backlog that a sink can still read, or nil if there is none.
func (c *Conversion) Backlog(ctx context.Context) (*Backlog, error) {
	if err := c.survey(ctx); err != nil {
		return nil, err
	}

	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		t := c.topics[name]
		for _, sink := range c.sinksOf(name) {
			if t.read[sink.Name] {
				continue
			}

			s, err := c.bronzeOf(ctx, sink, name)
			if err != nil {
				return nil, err
			}
			if unread, _ := t.compare(s, sink.Name); unread > 0 {
				return &Backlog{Sink: sink.Name, Topic: name, Records: unread}, nil
			}
			t.read[sink.Name] = true
		}
	}

	return nil, nil
}

// Finish converts the sources, and reports whether the broker has any topics afterwards.
func (c *Conversion) Finish(ctx context.Context) (brokerNeeded bool, err error) {
	if err := c.survey(ctx); err != nil {
		return false, err
	}

	for _, name := range c.hub.Sources() {
		s, err := c.hub.Store(ctx, name)
		if err != nil {
			return false, err
		}
		complete := func(topic string) ([]checkpoint.Bronze, error) { return c.completeTables(ctx, topic) }
		if err := source.CopyToLake(ctx, source.BrokerOf(c.o.Broker), s, complete); err != nil {
			return false, err
		}
	}

	topics := slices.Sorted(maps.Keys(c.topics))
	for _, name := range topics {
		if err := c.beginGenerations(ctx, name); err != nil {
			return false, fmt.Errorf("begin a generation for topic %s: %w", name, err)
		}
	}

	for _, name := range c.hub.Sources() {
		topics = append(topics, source.ProgressTopic(name))
	}
	for _, name := range topics {
		if err := c.o.Broker.DeleteTopic(ctx, name); err != nil {
			return false, err
		}
	}

	left, err := c.o.Broker.MatchingTopics(ctx, ".*")
	return len(left) > 0, err
}

// completeTables returns the bronze tables that have all records of a topic. The list is not nil.
func (c *Conversion) completeTables(ctx context.Context, topic string) ([]checkpoint.Bronze, error) {
	tables := []checkpoint.Bronze{}
	for _, sink := range c.sinksOf(topic) {
		s, err := c.bronzeOf(ctx, sink, topic)
		if err != nil {
			return nil, err
		}
		if _, complete := c.topics[topic].compare(s, sink.Name); !complete {
			continue
		}

		b := checkpoint.Bronze{Sink: sink.Name}
		if s != nil {
			b.ID = s.Metadata.ID
			for _, next := range bronze.Offsets(s, sink.Name, topic) {
				b.End = max(b.End, next)
			}
		}

		tables = append(tables, b)
	}

	return tables, nil
}

func (c *Conversion) beginGenerations(ctx context.Context, topic string) error {
	for _, sink := range c.sinksOf(topic) {
		s, err := c.bronzeOf(ctx, sink, topic)
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}

		_, complete := c.topics[topic].compare(s, sink.Name)
		next := bronze.Continuation{Connector: sink.Name, Topic: pipe.TopicOf(topic), Lossless: complete}
		if _, err := bronze.BeginGeneration(ctx, s.Table(), next); err != nil {
			return err
		}
	}

	return nil
}

// sinksOf returns the sinks that read a topic, sorted by name.
func (c *Conversion) sinksOf(topic string) (sinks []*config.Sink) {
	all := c.hub.Sinks()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name].Reads(topic) {
			sinks = append(sinks, all[name])
		}
	}
	return sinks
}

// bronzeOf returns the newest version of the table in which a sink stores a topic, or nil if there is none.
func (c *Conversion) bronzeOf(ctx context.Context, sink *config.Sink, topic string) (*delta.Snapshot, error) {
	path := sink.BronzeTable(topic)
	key := [2]string{sink.LakeURL, path}
	if t := c.tables[key]; t != nil {
		return t.Snapshot(ctx)
	}
	lake, err := c.o.Lake(ctx, sink.LakeURL)
	if err != nil {
		return nil, err
	}

	t, err := delta.Open(ctx, lake, path)
	if errors.Is(err, delta.ErrNotTable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c.tables[key] = t
	return t.Cached(), nil
}
