package dbcheck

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/testhook"
)

const (
	// maxSilence is how long a silent Debezium is waited for. It reports its position to PostgreSQL every ten seconds.
	maxSilence = 15 * time.Second
	// maxSkew is how long a record may take to reach Kafka after a later one has reached another partition.
	maxSkew = time.Second
	// tailRecords is enough to find an event before a tombstone and the marker of a Kafka transaction.
	tailRecords = 4
)

// ranges has offsets of a topic by partition.
type ranges map[int32]kafka.Offsets

// ends returns the ends of the partitions that have records.
func (r ranges) ends() map[int32]int64 {
	ends := map[int32]int64{}
	for partition, o := range r {
		if o.End > o.Start {
			ends[partition] = o.End
		}
	}
	return ends
}

// since returns the part from some offsets on.
func (r ranges) since(offsets map[int32]int64) ranges {
	rest := ranges{}
	for partition, o := range r {
		rest[partition] = kafka.Offsets{Start: min(max(o.Start, offsets[partition]), o.End), End: o.End}
	}
	return rest
}

func (r ranges) records() (n int64) {
	for _, o := range r {
		n += o.End - o.Start
	}
	return n
}

// stream reads Debezium's topics, to learn how far it has come and which rows it has changed.
type stream struct {
	Options
	silence, skew time.Duration
	hasChanges    func(topic string) bool

	mu      testhook.Mutex
	ends    map[string]ranges
	movedAt time.Time
	tails   map[string]tail
}

// tail is what the last records of a topic show.
type tail struct {
	ends map[int32]int64
	// micros is the newest time of a change, by the database's clock, and gtids has the transactions of these records.
	micros int64
	gtids  map[string]bool
	// isSchemaless means that the rows do not declare their types. Silver then stores decimals and times in their encoded form.
	isSchemaless bool
	// topicPrefix and table name the source of a row.
	topicPrefix string
	table       capture.TableID
}

func newStream(o Options, interval time.Duration, hasChanges func(topic string) bool) *stream {
	return &stream{
		Options:    o,
		silence:    min(maxSilence, 3*interval),
		skew:       min(maxSkew, interval/2),
		hasChanges: hasChanges,
		tails:      map[string]tail{},
	}
}

// topics returns those of the sink that exist.
func (s *stream) topics(ctx context.Context) (names []string, err error) {
	found, err := s.Kafka.MatchingTopics(ctx, ".*")
	for _, topic := range found {
		if s.Sink.Reads(topic.Name) {
			names = append(names, topic.Name)
		}
	}
	return names, err
}

// allEnds returns the offsets of Debezium's topics that the sink reads. It may leave out a partition without a leader.
func (s *stream) allEnds(ctx context.Context) (map[string]ranges, error) {
	names, err := s.topics(ctx)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(topic string) bool { return !s.hasChanges(topic) })

	offsets, err := s.Kafka.Readable(ctx, names...)
	all := map[string]ranges{}
	for _, name := range names {
		all[name] = offsets[name]
	}
	return all, err
}

// offsets returns those of all partitions of a topic, which need not exist.
func (s *stream) offsets(ctx context.Context, topic string) (ranges, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	offsets, err := s.Kafka.AllOffsets(ctx, topic)
	if errors.Is(err, kafka.ErrUnknownTopic) {
		return nil, nil
	}
	return offsets, err
}

// changes passes on the changes in a part of a topic, as the sink decodes them. It passes nil for a record that is a dead letter.
func (s *stream) changes(ctx context.Context, topic string, part ranges, each func(*connectors.Change)) error {
	if part.records() == 0 {
		return nil
	}
	decoder, err := s.NewDecoder(s.Sink.For(topic))
	if err != nil {
		return err
	}

	decode := func(records []connectors.Record) error {
		for i := range records {
			changes, err := cdc.AwaitDecode(ctx, decoder, nil, &records[i])
			if _, isLetter := connectors.IsPoison(err); isLetter {
				each(nil)
				continue
			}
			if err != nil {
				return err
			}

			for k := range changes {
				each(&changes[k])
			}
		}

		return nil
	}

	for partition, o := range part {
		if err := s.Kafka.Scan(ctx, topic, partition, o.Start, o.End, decode); err != nil {
			return err
		}
	}
	return nil
}

// tailOf reads the last records of a topic, unless they are known. The caller holds s.mu.
func (s *stream) tailOf(ctx context.Context, topic string, offsets ranges) (tail, error) {
	t := tail{ends: offsets.ends(), gtids: map[string]bool{}}
	if known := s.tails[topic]; maps.Equal(known.ends, t.ends) {
		return known, nil
	}

	starts := map[int32]int64{}
	for partition, end := range t.ends {
		starts[partition] = end - tailRecords
	}
	if err := s.changes(ctx, topic, offsets.since(starts), t.add); err != nil {
		return tail{}, err
	}
	s.tails[topic] = t
	return t, nil
}

func (t *tail) add(c *connectors.Change) {
	if c == nil {
		return
	}
	if !c.After.IsZero() {
		t.isSchemaless = c.After.Shape.Types == nil
	}
	if c.Kind == connectors.RowChange && c.Source != nil {
		t.topicPrefix = strings.Clone(c.Source.Name)
		t.table = capture.TableID{Schema: strings.Clone(cmp.Or(c.Source.Schema, c.Source.DB)), Name: strings.Clone(c.Source.Table)}
	}

	if c.Op == connectors.Read || (c.Kind == connectors.Control && c.Snapshot != connectors.NotSnapshot) {
		return // A snapshot is ahead of the log.
	}

	if c.Kind == connectors.RowChange {
		t.micros = max(t.micros, c.SourceTsNs/1000)
	}
	var source struct{ GTID string }
	if json.Unmarshal([]byte(c.Raw.Source), &source) == nil && source.GTID != "" {
		t.gtids[source.GTID] = true
	}
}

// sample is tailOf for a caller that does not hold s.mu.
func (s *stream) sample(ctx context.Context, topic string, offsets ranges) (tail, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.tailOf(ctx, topic, offsets)
}

// errLagging means that Debezium sends records, but only old ones.
var errLagging = errors.New("the Debezium connector is behind the database, or is taking a snapshot: try again when it has caught up")

// await waits for at most limit until Debezium has sent all changes up to now, and reports whether there is evidence of that. There may be
// none on a quiet database, so it also returns once Debezium has been silent for a while. That silence counts from start at the earliest,
// which lets the comparisons of many tables share it.
func (s *stream) await(ctx context.Context, db capture.Observer, start time.Time, limit time.Duration) (hasPassed bool, err error) {
	target, err := db.Now(ctx)
	if err != nil {
		return false, err
	}

	began := time.Now()
	for delay.Sleep(ctx, s.skew) {
		hasPassed, silence, err := s.inspect(ctx, db, target)
		switch {
		case err != nil:
			return false, err
		case hasPassed:
			delay.Sleep(ctx, s.skew-silence)
			return true, ctx.Err()
		case min(silence, time.Since(start)) >= s.silence:
			return false, nil
		case time.Since(began) > min(limit, 2*s.silence) && s.lacksTimes():
			key, value := s.Sink.Debezium.MissingHeaders()
			return false, fmt.Errorf("flattened events without source.ts_ms do not show how far Debezium has come: set %s=%s in Debezium, "+
				"and with the prefix debezium. on the sink", key, value)
		case time.Since(began) > limit:
			return false, errLagging
		}
	}

	return false, ctx.Err()
}

// lacksTimes reports whether a missing header leaves a busy database without evidence. On PostgreSQL, the slot still provides it.
func (s *stream) lacksTimes() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, t := range s.tails {
		if t.micros != 0 {
			return false
		}
	}
	key, _ := s.Sink.Debezium.MissingHeaders()
	return key != "" && s.Sink.Debezium.IsMySQL
}

// inspect looks for evidence that Debezium has passed a moment, and returns for how long it has sent nothing.
func (s *stream) inspect(ctx context.Context, db capture.Observer, target capture.Moment) (bool, time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()

	now, err := db.Now(ctx)
	if err != nil {
		return false, 0, err
	}
	ends, err := s.allEnds(ctx)
	if err != nil {
		return false, 0, err
	}

	if !maps.EqualFunc(ends, s.ends, maps.Equal) {
		s.ends = ends
		s.movedAt = time.Now()
		maps.DeleteFunc(s.tails, func(topic string, _ tail) bool { return ends[topic] == nil })
	}
	silence := time.Since(s.movedAt)
	if target.End > 0 && now.Confirmed >= target.End {
		return true, silence, nil
	}

	for topic, offsets := range ends {
		t, err := s.tailOf(ctx, topic, offsets)
		if err != nil {
			return false, 0, err
		}

		// An event of the last transaction does not show that the others have arrived, so that evidence needs a pause.
		if t.micros > target.Micros || (t.gtids[now.LastGTID] && silence >= s.skew) {
			return true, silence, nil
		}
	}

	return false, silence, nil
}
