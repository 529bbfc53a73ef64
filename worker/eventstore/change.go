package eventstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
)

// storeConfig is the configuration of an event store, with the texts of its expressions.
type storeConfig struct {
	*config.EventStore
	route, model string
}

func withTexts(s *config.EventStore, props map[string]string) *storeConfig {
	return &storeConfig{s, strings.TrimSpace(props["events.route"]), strings.TrimSpace(props["events.model"])}
}

// running returns the configuration that c replaces, or nil if there is no such store on its topic.
func (c *connector) running(n class.Node) *storeConfig {
	old, err := n.Cluster.Connector(c.Name)
	if err != nil {
		return nil
	}
	s, err := config.ParseEventStore(old.Named().Config, c.defaults.ForTasks())
	if err != nil || s.Topic != c.Topic {
		return nil
	}
	return withTexts(s, old.Config)
}

// layout returns the settings that decide in which partition an aggregate is.
func (s *storeConfig) layout() string {
	if s.route == "" {
		return fmt.Sprintf("events.partitions=%d and no events.route", s.Partitions)
	}
	return fmt.Sprintf("events.partitions=%d and events.route=%s", s.Partitions, s.route)
}

// places reports whether an event belongs in the partition in which it is.
func (s *storeConfig) places(e *eventmodel.Event, partition int32) bool {
	p, err := s.PartitionOf(e.AggregateType, e.AggregateID)
	return err == nil && p == partition
}

// change compares a new configuration of a store with the events in its topic.
type change struct {
	to, from *storeConfig // from is nil if the store is created
	// usual is the layout that a store has by default, which is named if the events fit it.
	usual *storeConfig

	records int64 // in the topic

	mu       sync.Mutex
	compared int               // number of events that were read
	complete bool              // all events were read
	types    map[[2]string]int // number of events by the types of aggregate and event
	// misplaced names an event that is not where to would look for it. fromWrong and usualWrong report that the others have one.
	misplaced             string
	fromWrong, usualWrong bool
	loses                 error
	// sealed has the aggregate types and the paths of encrypted members.
	sealed map[[2]string]bool
}

const (
	// changeTime limits the reading of events for one validation.
	changeTime = 2500 * time.Millisecond
	// sliceLength is the number of consecutive records that are read together.
	sliceLength = 2000
)

// checkChange returns the ways in which a new configuration of a store contradicts the events in its topic.
func checkChange(ctx context.Context, cl *kafka.Client, from, to *storeConfig) []config.Problem {
	if from != nil && from.layout() == to.layout() && from.model == to.model && len(from.Keys.Masters) > 0 == (len(to.Keys.Masters) > 0) {
		return nil
	}
	ends, err := cl.AllOffsets(ctx, to.Topic)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return nil
	}

	c := &change{
		to:     to,
		from:   from,
		types:  map[[2]string]int{},
		sealed: map[[2]string]bool{},
		usual:  &storeConfig{EventStore: &config.EventStore{Partitions: int32(len(ends))}},
	}

	limited, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()

	if err == nil {
		err = c.read(limited, cl, ends)
	}
	if err != nil && limited.Err() == nil {
		return []config.Problem{{Key: "events.topic", Reason: "the configuration cannot be compared with the stored events: " + err.Error()}}
	}
	return c.problems(ends)
}

// problems judges the events that were read. A new layout needs at least one of them, since a wrong layout would split aggregates.
func (c *change) problems(ends map[int32]kafka.Offsets) []config.Problem {
	keepsLayout := c.from != nil && c.from.layout() == c.to.layout()
	if !c.complete && c.compared == 0 && !keepsLayout {
		return []config.Problem{{
			Key:    "events.topic",
			Reason: "no stored event was read in time, so events.partitions and events.route could not be checked: try again",
		}}
	}
	return slices.Concat(c.layoutProblems(ends), c.modelProblems(), c.personalProblems())
}

// read looks at the events until ctx ends.
func (c *change) read(ctx context.Context, cl *kafka.Client, ends map[int32]kafka.Offsets) error {
	g, reading := guard.WithContext(ctx)
	turns := make(chan struct{}, 32)
	for p, o := range ends {
		if o.End <= max(o.Start, 1) { // offset 0 has a barrier
			continue
		}

		c.records += o.End - o.Start
		g.Go(func() error {
			turns <- struct{}{}
			defer func() { <-turns }()
			if err := reading.Err(); err != nil {
				return err
			}
			past := cl.Past(c.to.Topic, p)
			defer past.Close()

			for from, to := range allAges(o) {
				if err := past.Read(reading, from, to, c.see); err != nil {
					return err
				}
			}
			return nil
		})
	}

	err := g.Wait()
	c.complete = err == nil
	return err
}

// allAges yields the slices of a partition: the newest, the oldest, and then those halfway between the earlier ones. So a reader that runs
// out of time has seen events of all ages.
func allAges(o kafka.Offsets) iter.Seq2[int64, int64] {
	return func(yield func(from, to int64) bool) {
		newest := max(o.Start, o.End-sliceLength)
		if !yield(newest, o.End) {
			return
		}

		width := bits.Len64(uint64((newest - o.Start) / sliceLength))
		for i := range uint64(1) << width {
			from := o.Start + int64(bits.Reverse64(i)>>(64-width))*sliceLength
			if from < newest && !yield(from, min(from+sliceLength, newest)) {
				return
			}
		}
	}
}

func (c *change) see(records []connectors.Record) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	for i := range records {
		r := &records[i]
		e, standing, err := events.Read(r)
		if err != nil || standing != events.Valid {
			continue
		}
		if c.misplaced == "" && !c.to.places(e, r.Partition) {
			c.misplaced = fmt.Sprintf("%s-%d has an event at offset %d", r.Topic, r.Partition, r.Offset)
		}

		c.fromWrong = c.fromWrong || (c.from != nil && !c.from.places(e, r.Partition))
		c.usualWrong = c.usualWrong || !c.usual.places(e, r.Partition)
		if e.Sealed != nil {
			for _, path := range e.Sealed.Members {
				c.sealed[[2]string{strings.Clone(e.AggregateType), strings.Clone(path)}] = true
			}
		}

		name := [2]string{strings.Clone(e.AggregateType), strings.Clone(e.Type)}
		c.types[name]++
		c.compared++
		if c.from != nil && c.loses == nil {
			if err := c.to.Model.Loses(c.from.Model, e); err != nil {
				c.loses = fmt.Errorf("%w (offset %d of %s-%d)", err, r.Offset, r.Topic, r.Partition)
			}
		}
	}

	return nil
}

func (c *change) layoutProblems(ends map[int32]kafka.Offsets) []config.Problem {
	problem := func(like *storeConfig, format string, args ...any) []config.Problem {
		key := "events.route"
		if like.Partitions != c.to.Partitions {
			key = "events.partitions"
		}
		return []config.Problem{{Key: key, Reason: fmt.Sprintf(format, args...)}}
	}

	beyond := false
	for p, o := range ends {
		beyond = beyond || (p >= c.to.Partitions && o.End > 0)
	}

	switch {
	case c.from != nil && c.from.layout() == c.to.layout():
	case c.from != nil && len(c.types) > 0 && !c.fromWrong: // even if the events fit both: others are being written
		return problem(c.from, "the event store already contains events, which cannot be moved to other partitions: keep %s", c.from.layout())
	case c.misplaced != "":
		was := "events.partitions and events.route to what they were when it was written"
		if !c.usualWrong {
			was = c.usual.layout()
		}
		return problem(c.usual, "%s that belongs in another partition with %s, and events do not move: set %s", c.misplaced, c.to.layout(), was)
	case beyond || c.to.Partitions > c.usual.Partitions:
		return problem(c.usual, "topic %s was created with %d partitions: set events.partitions=%d", c.to.Topic, len(ends), len(ends))
	}

	return nil
}

func (c *change) modelProblems() (out []config.Problem) {
	problem := func(format string, args ...any) {
		out = append(out, config.Problem{Key: "events.model", Reason: fmt.Sprintf(format, args...)})
	}
	var old *eventmodel.Model // nil knows all events
	if c.from != nil {
		old = c.from.Model
	}

	if !c.complete { // any event of the running model may be among those that were not read
		for _, t := range old.Types() {
			for _, e := range old.Describe(t).Events {
				c.types[[2]string{t, e}] += 0
			}
		}
	}

	const maxNamed = 10
	for _, name := range slices.SortedFunc(maps.Keys(c.types), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		aggregate, event := name[0], name[1]
		if len(out) == maxNamed || c.to.Model.Knows(aggregate, event) || !old.Knows(aggregate, event) {
			continue
		}

		has := "has"
		if c.types[name] == 0 {
			has = "may have"
		}
		problem("topic %s %s events %s of %s, which the model does not define, so the state would be computed without them: keep %s under "+
			"%s.events, including its set (stored events cannot be renamed, and an event without set does not change the state)",
			c.to.Topic, has, event, aggregate, event, aggregate)
	}

	if c.loses != nil {
		problem("%v, so the state would be computed without it: change set so that it also reads the stored events, as in has(data.new) ? "+
			"data.new : data.old",
			c.loses)
	}

	if len(c.sealed) > 0 && len(c.to.Keys.Masters) == 0 && (c.from == nil || len(c.from.Keys.Masters) > 0) {
		out = append(out, config.Problem{
			Key: "events.personal.secret",
			Reason: fmt.Sprintf("topic %s has events with encrypted personal data, "+
				"which cannot be read without the master key: set the master key that they were written with", c.to.Topic),
		})
	}

	if !c.complete {
		extent := "There was no time to compare any stored events with this configuration."
		if c.compared > 0 {
			extent = fmt.Sprintf("There was only time to compare %d of about %d stored events with this configuration, taken from all ages.",
				c.compared, c.records)
		}

		out = append(out, config.Problem{
			Key:    "events.topic",
			Note:   true,
			Reason: extent + " If the model cannot compute a value from an event that was not compared, a notice will report it.",
		})
	}

	return out
}
