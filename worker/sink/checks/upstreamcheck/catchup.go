package upstreamcheck

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/sink/snapshots"
)

const (
	// maxHeartbeatInterval is the longest interval of heartbeats that are waited for. The extra seconds allow for their jitter.
	maxHeartbeatInterval = time.Minute + 5*time.Second
	// catchUpSpacing is the time for which callers share a step, and catchUpTimeout limits a call.
	catchUpSpacing, catchUpTimeout = 500 * time.Millisecond, 10 * time.Second
	// maxPassages limits what is remembered of a connector (D9). Forgetting a passage only makes an answer later.
	maxPassages = 1000
)

// CatchUp applies the rule by which package snapshots finds that Debezium has caught up, for those who wait for the tables of a
// sink. It sends requests only when it is asked, and is safe for concurrent use.
type CatchUp struct {
	turn    chan struct{}      // guards streams
	streams map[string]*stream // by the topic of their heartbeats
}

// stream is what is known about one Debezium connector.
type stream struct {
	// ends are those of the topics in the first step after the last heartbeat, and steppedAt is when the last step began.
	ends      map[string]map[int32]kafka.Offsets
	steppedAt time.Time
	// last is the time of the last heartbeat.
	last time.Time
	// reason is why the connector is not known to have caught up. It is empty if there are no heartbeats to wait for.
	reason   string
	passages []passage // the oldest first
}

// passage says that Kafka had, at the time sent, all that the database had committed before the time committed.
type passage struct{ committed, sent time.Time }

// NewCatchUp returns a CatchUp that knows nothing yet.
func NewCatchUp() *CatchUp {
	return &CatchUp{turn: make(chan struct{}, 1), streams: map[string]*stream{}}
}

// Sent returns a time at which the sink's topics had what the databases had committed before until, or else the reason to ask again.
// heartbeats has the topics that may have heartbeats. Of o, only Sink, Kafka and Formats are used.
func (c *CatchUp) Sent(ctx context.Context, o snapshots.Options, heartbeats, topics []string, until time.Time) (sent time.Time,
	reason string,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return until, "", ctx.Err()
	}

	sent = until
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(heartbeats, topic) })
	covers := func(p passage) bool { return !p.committed.Before(until) }
	for _, topic := range heartbeats {
		s := cmp.Or(c.streams[topic], &stream{})
		c.streams[topic] = s
		if !slices.ContainsFunc(s.passages, covers) && time.Since(s.steppedAt) >= catchUpSpacing {
			if err := s.step(ctx, &o, topic, topics); err != nil {
				return until, "", err
			}
		}

		if i := slices.IndexFunc(s.passages, covers); i < 0 {
			reason = cmp.Or(reason, s.reason)
		} else if s.passages[i].sent.After(sent) {
			sent = s.passages[i].sent
		}
	}

	return sent, reason, nil
}

// step looks for a new heartbeat, and judges the changes that have arrived before it.
func (s *stream) step(ctx context.Context, o *snapshots.Options, heartbeats string, topics []string) error {
	began := time.Now()
	limits, err := o.Kafka.AllOffsets(ctx, heartbeats)
	if err != nil && !errors.Is(err, kafka.ErrUnknownTopic) && !errors.Is(err, kafka.ErrAuthorization) { // A sink need not read the topic.
		return err
	}

	// Old heartbeats may be the remains of a retired connector, unless the sink's properties name it.
	isNamed := o.Sink.Debezium != nil && o.Sink.Debezium.HeartbeatTopic() == heartbeats
	isRetired := func(last time.Time) bool { return !isNamed && time.Since(last) > maxAge }
	if s.reason != "" && !snapshots.HasMoved(s.ends[heartbeats], limits) && !isRetired(s.last) {
		s.steppedAt = began
		return nil
	}

	rhythm, err := readRhythm(ctx, o, heartbeats, limits)
	if err != nil {
		return err
	}
	if rhythm.Interval == 0 || rhythm.Interval > maxHeartbeatInterval || isRetired(rhythm.Last) {
		*s = stream{steppedAt: began, passages: s.passages}
		return nil
	}

	ends, err := o.Kafka.Readable(ctx, topics...)
	if err != nil {
		return err
	}

	// The first heartbeat after a restart may precede the backlog.
	lag := ""
	if s.ends != nil && rhythm.LastGap <= 2*rhythm.Interval {
		lag, err = o.WhyLagging(ctx, rhythm.Prefix, topics, s.ends, ends)
		if err != nil {
			return err
		}
		if lag == "" {
			s.passages = append(s.passages[max(0, len(s.passages)-maxPassages):], passage{committed: s.steppedAt, sent: time.Now()})
		}
	}

	s.ends = map[string]map[int32]kafka.Offsets{heartbeats: limits}
	maps.Copy(s.ends, ends)
	s.steppedAt = began
	s.last = rhythm.Last
	s.reason = cmp.Or(lag, "Debezium's next heartbeat in the topic "+heartbeats+" must show that it has caught up")
	if time.Since(s.last) > maxAge {
		s.reason += ". The last one is over an hour old, so start Debezium. If you have turned its heartbeats off, delete that topic"
	}
	return nil
}

var errNoHeartbeat = errors.New("the record is no heartbeat")

// readRhythm reads the last records of a topic, up to the first that is no heartbeat.
func readRhythm(ctx context.Context, o *snapshots.Options, topic string, limits map[int32]kafka.Offsets) (Rhythm, error) {
	decoder, err := o.Decoder(topic)
	if err != nil {
		return Rhythm{}, err
	}

	var changes []connectors.Change
	collect := func(records []connectors.Record) (err error) {
		for i := range records {
			changes, err = cdc.AwaitDecode(ctx, decoder, changes, records[i].Clone())
			if _, isPoison := connectors.IsPoison(err); isPoison || slices.ContainsFunc(changes, isNoHeartbeat) {
				return errNoHeartbeat
			}
			if err != nil {
				return err
			}
		}

		return nil
	}

	for partition, limit := range limits {
		err := o.Kafka.Scan(ctx, topic, partition, max(limit.Start, limit.End-recentBeats), limit.End, collect)
		if errors.Is(err, errNoHeartbeat) {
			return Rhythm{}, nil
		}
		if err != nil {
			return Rhythm{}, err
		}
	}

	return rhythmIn(changes), nil
}
