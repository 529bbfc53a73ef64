package convert

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/source"
)

// maxSilence is how long the broker may take to return a record that it claims to have.
const maxSilence = 30 * time.Second

var errSilent = errors.New("the broker returns no records")

// topic is what the broker has of a source's topic. It does not change while the source is held.
type topic struct {
	kafka.Topic                         // without an id if the broker lacks it
	offsets     map[int32]kafka.Offsets // by partition
	// holes means that records are missing between the offsets. The broker cuts a file short at a damaged byte.
	holes bool
	// positioned means that the records have the header of Sluice's sources.
	positioned bool
	// read has the sinks that have no backlog.
	read map[string]bool
}

// survey finds the topics of the sources, unless it has done so.
func (c *Conversion) survey(ctx context.Context) error {
	if c.topics != nil {
		return nil
	}

	stored := map[string]bool{}
	for _, name := range c.hub.Sources() {
		names, err := source.StoredTopics(ctx, source.BrokerOf(c.o.Broker), name)
		if err != nil {
			return err
		}
		for _, name := range names {
			stored[name] = true
		}
	}

	inBroker, err := c.o.Broker.MatchingTopics(ctx, ".*")
	if err != nil {
		return err
	}

	topics := map[string]*topic{}
	for _, described := range inBroker {
		if !stored[described.Name] && !c.hub.Expects(described.Name) {
			continue
		}

		t, err := c.scan(ctx, described)
		if err != nil {
			return err
		}
		if stored[t.Name] || t.positioned { // otherwise another producer has used the source's prefix
			topics[t.Name] = t
		}
	}

	for sink := range c.hub.Sinks() {
		for _, name := range c.o.ActiveTopics(sink) {
			stored[name] = stored[name] || c.hub.Expects(name)
		}
	}

	for name, ours := range stored {
		if ours && !slices.ContainsFunc(inBroker, func(t kafka.Topic) bool { return t.Name == name }) {
			topics[name] = &topic{Name: name, read: map[string]bool{}}
		}
	}
	c.topics = topics
	return nil
}

// scan reads all that the broker has of a topic. That is little more than the backlog, since mirrors have deleted the rest.
func (c *Conversion) scan(ctx context.Context, described kafka.Topic) (*topic, error) {
	offsets, err := c.o.Broker.AllOffsets(ctx, described.Name)
	if err != nil {
		return nil, err
	}
	t := &topic{Topic: described, offsets: offsets, read: map[string]bool{}}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(maxSilence, func() { cancel(errSilent) })
	defer silence.Stop()

	for partition, o := range offsets {
		found := int64(0)
		err := c.o.Broker.Scan(ctx, t.Name, partition, o.Start, o.End, func(records []connectors.Record) error {
			silence.Reset(maxSilence)
			found += int64(len(records))
			t.positioned = t.positioned || slices.ContainsFunc(records[0].Headers, isPosition)
			return nil
		})
		if err != nil && errors.Is(context.Cause(ctx), errSilent) {
			return &topic{Name: t.Name, positioned: t.positioned, read: t.read}, nil // it counts as lost
		}
		if err != nil {
			return nil, err
		}
		t.holes = t.holes || found < o.End-o.Start
	}

	return t, nil
}

func isPosition(h connectors.Header) bool { return h.Key == logpos.HeaderPosition }

// compare returns the number of records that a sink can still read into a bronze table, and whether the table has all that the topic
// ever had. s is nil if there is no table.
func (t *topic) compare(s *delta.Snapshot, sink string) (unread int64, complete bool) {
	if t.offsets == nil {
		return 0, false
	}
	var next map[int32]int64
	complete = !t.holes

	if s != nil {
		if _, err := bronze.ProgressOf(s, sink, t.Name, t.ID, 0); err != nil { // the table has the records of another topic
			return 0, false
		}
		next = bronze.KafkaOffsets(s, sink, t.Name)
		complete = complete && len(bronze.OpenGaps(s, t.Name)) == 0
	}

	for partition, o := range t.offsets {
		at, begun := next[partition]
		if begun && (at < o.Start || at > o.End) { // the sink fails there
			return 0, false
		}
		unread += o.End - max(at, o.Start)
		complete = complete && at == o.End
	}
	return unread, complete
}
