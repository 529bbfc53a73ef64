// Package pipe passes the records of direct sources to the bronze tables of sinks in memory. It stores no record: whatever has not been
// acknowledged is read from the database again. worker/source/DESIGN.md has its rules.
package pipe

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/source/checkpoint"
)

// TopicID is the id of every topic of a direct source. Bronze tables store a number that is derived from it, so it must never change.
const TopicID = "sluice.direct"

// TopicOf describes a topic of a direct source.
func TopicOf(name string) kafka.Topic { return kafka.Topic{Name: name, ID: TopicID, Partitions: 1} }

// Options configure a Hub.
type Options struct {
	// Lake returns the lake that stores the progress of sources. The Hub does not close it.
	Lake func(ctx context.Context) (objstore.Bucket, error)
	// Connectors returns all connectors of the node, and Defaults are the settings that they inherit.
	Connectors func() []cluster.Connector
	Defaults   config.Defaults
	// Broker implements kafka.Direct.
	Broker func(start bool) (address string, err error)
}

// Hub has the pipes of all sources of a node. It is safe for concurrent use.
type Hub struct {
	o  Options
	id string

	parsing sync.Mutex
	parsed  map[string]connector

	mu       sync.Mutex // also guards all queues, Readers and Writers
	topics   map[string]bool
	listed   map[string]bool // sources whose stored topics are in topics
	owned    map[string]bool // sources that this process has taken over
	queues   map[Target]*queue
	writers  map[*Writer]bool
	draining bool
	changed  chan struct{} // closed and replaced when a Reader has made progress, or a Writer has ended
}

var _ kafka.Direct = (*Hub)(nil)

// Target is the bronze table in which a sink stores a topic.
type Target struct{ Sink, Topic string }

// connector is a parsed configuration. It has either a sink or the topic prefix of a source.
type connector struct {
	config map[string]string
	sink   *config.Sink
	prefix string
}

// New returns a Hub.
func New(o Options) *Hub {
	return &Hub{
		o:       o,
		id:      rand.Text(),
		topics:  map[string]bool{},
		listed:  map[string]bool{},
		owned:   map[string]bool{},
		queues:  map[Target]*queue{},
		writers: map[*Writer]bool{},
		changed: make(chan struct{}),
	}
}

// Of returns the Hub that a client consults, or nil. The client may be nil.
func Of(c *kafka.Client) *Hub {
	if c == nil {
		return nil
	}
	h, _ := c.Direct().(*Hub)
	return h
}

// For returns the Hub if a topic that a client has described belongs to a direct source, and otherwise nil.
func For(c *kafka.Client, topic kafka.Topic) *Hub {
	if topic.ID != TopicID {
		return nil
	}
	return Of(c)
}

// ID returns the random id of this process.
func (h *Hub) ID() string { return h.id }

// Broker implements kafka.Direct.
func (h *Hub) Broker(start bool) (string, error) { return h.o.Broker(start) }

// connectors returns the sources and sinks that use no Kafka cluster of their own, by name. The map must not be changed.
func (h *Hub) connectors() map[string]connector {
	h.parsing.Lock()
	defer h.parsing.Unlock()

	now := map[string]connector{}
	for _, c := range h.o.Connectors() {
		props := c.Named().Config
		if known, ok := h.parsed[c.Name]; ok && maps.Equal(known.config, props) {
			now[c.Name] = known
		} else if parsed, ok := h.parse(props); ok {
			now[c.Name] = parsed
		}
	}

	h.parsed = now
	return now
}

func (h *Hub) parse(props map[string]string) (connector, bool) {
	if s, err := config.Parse(props, h.o.Defaults); err == nil {
		return connector{config: props, sink: s}, s.ConsumerOverride["bootstrap.servers"] == ""
	}
	if s, err := config.ParseSource(props, h.o.Defaults); err == nil {
		return connector{config: props, prefix: s.Options.TopicPrefix + "."}, s.Kafka["bootstrap.servers"] == ""
	}
	return connector{}, false
}

// Sinks returns the configured sinks by name, whether or not they run.
func (h *Hub) Sinks() map[string]*config.Sink {
	sinks := map[string]*config.Sink{}
	for name, c := range h.connectors() {
		if c.sink != nil {
			sinks[name] = c.sink
		}
	}
	return sinks
}

// Sources returns the sorted names of the configured sources.
func (h *Hub) Sources() (names []string) {
	for name, c := range h.connectors() {
		if c.sink == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Expects implements kafka.Direct.
func (h *Hub) Expects(topic string) bool {
	for _, c := range h.connectors() {
		if c.sink == nil && strings.HasPrefix(topic, c.prefix) {
			return true
		}
	}
	return false
}

// Topics implements kafka.Direct. It includes the topics in the stored progress, so that sinks have their tasks while a source is paused.
func (h *Hub) Topics(ctx context.Context) ([]kafka.Topic, error) {
	for _, name := range h.Sources() {
		if err := h.listStored(ctx, name); err != nil {
			return nil, err
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	topics := make([]kafka.Topic, 0, len(h.topics))
	for name := range h.topics {
		topics = append(topics, TopicOf(name))
	}
	return topics, nil
}

func (h *Hub) listStored(ctx context.Context, source string) error {
	h.mu.Lock()
	listed := h.listed[source]
	h.mu.Unlock()
	if listed {
		return nil
	}

	stored, err := h.Progress(ctx, source)
	if err != nil && !errors.Is(err, checkpoint.ErrUnreadable) { // the source reports that, and the topics of others are still needed
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()

	h.listed[source] = true
	for topic := range stored.Topics {
		h.topics[topic] = true
	}
	return nil
}

// End returns the offset after the last record that a source has sent to a table, without the base of its generation. It is -1 if the
// table's task is not running.
func (h *Hub) End(t Target) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if q := h.queues[t]; q != nil && q.reader != nil {
		return q.reader.end()
	}
	return -1
}

// Acknowledged returns the offset up to which a table had committed records at its last barrier, without the base of its generation.
func (h *Hub) Acknowledged(t Target) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if q := h.queues[t]; q != nil {
		return q.acknowledged
	}
	return 0
}

// Drain asks all sources to make a last checkpoint and to send nothing more, and waits until they have, or ctx ends. It is called while
// the sinks still run, so that the next start repeats no change.
func (h *Hub) Drain(ctx context.Context) {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.draining = true
	for len(h.writers) > 0 && ctx.Err() == nil {
		changed := h.changed
		h.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		h.mu.Lock()
	}
}

// Draining reports whether Drain has been called.
func (h *Hub) Draining() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.draining
}

// announce wakes those who wait for a change. The caller holds h.mu.
func (h *Hub) announce() {
	close(h.changed)
	h.changed = make(chan struct{})
}
