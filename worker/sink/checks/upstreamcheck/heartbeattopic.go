package upstreamcheck

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

const (
	// recentBeats is the number of records of a partition from which a rhythm is derived, and minBeats the fewest that make one.
	recentBeats, minBeats = 16, 3
	// minInterval is the shortest interval of a rhythm. Closer heartbeats count as one.
	minInterval = 100 * time.Millisecond
	// maxAge is how long before the sink began to read them the heartbeats may have ceased. Older ones are a recording, or the remains of a
	// retired connector.
	maxAge = time.Hour
)

// SinkTopic is a HeartbeatTopic that a sink appends to bronze.
type SinkTopic struct {
	Config     *config.Sink
	Name       string
	Client     *kafka.Client
	Lake       objstore.Bucket
	Tables     *tableio.Tables
	NewDecoder func() (connectors.Decoder, error)

	hasControls bool // a file of bronze has only records that change no row
	hasOthers   bool // the topic has records that are not heartbeats
}

var _ HeartbeatTopic = (*SinkTopic)(nil)

func hasUsualName(topic string) bool { return strings.Contains(topic, "heartbeat") }

// HeartbeatTopics returns the topics that may have heartbeats, judging by a sink's properties and by the names of its topics.
func HeartbeatTopics(sink *config.Sink, topics []string) []string {
	names := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !hasUsualName(topic) })
	if sink.Debezium != nil && !slices.Contains(names, sink.Debezium.HeartbeatTopic()) {
		names = append(names, sink.Debezium.HeartbeatTopic())
	}
	return names
}

// Likely implements HeartbeatTopic. A topic without the usual name is recognized by the statistics of any file in bronze.
func (t *SinkTopic) Likely() bool {
	if t.hasOthers || t.hasControls || hasUsualName(t.Name) {
		return !t.hasOthers
	}
	table := t.Tables.Opened(t.Lake, t.Config.BronzeTable(t.Name))
	if table == nil {
		return false
	}

	for f := range table.Cached().Files() {
		var stats struct{ MinValues, MaxValues struct{ Operation string } }
		err := json.Unmarshal([]byte(f.Stats), &stats)
		t.hasControls = err == nil && stats.MinValues.Operation == "control" && stats.MaxValues.Operation == "control"
		t.hasOthers = !t.hasControls
		break
	}

	return t.hasControls
}

// End implements HeartbeatTopic.
func (t *SinkTopic) End(ctx context.Context) (int64, error) {
	topics, err := t.Client.Topics(ctx, t.Name)
	if err != nil {
		return 0, err
	}
	return t.sumOfEnds(ctx, topics)
}

// ChangesEnd implements HeartbeatTopic.
func (t *SinkTopic) ChangesEnd(ctx context.Context, prefix string) (int64, error) {
	topics, err := t.Client.MatchingTopics(ctx, regexp.QuoteMeta(prefix)+`\..+`)
	if err != nil {
		return 0, err
	}
	return t.sumOfEnds(ctx, slices.DeleteFunc(topics, func(o kafka.Topic) bool { return !t.Config.Reads(o.Name) }))
}

func (t *SinkTopic) sumOfEnds(ctx context.Context, topics []kafka.Topic) (sum int64, err error) {
	for _, topic := range topics {
		var partitions []int32
		for p := range topic.Partitions {
			partitions = append(partitions, p)
		}

		offsets, err := t.Client.Offsets(ctx, topic.Name, partitions...)
		if err != nil {
			return 0, err
		}
		for _, o := range offsets {
			sum += o.End
		}
	}

	return sum, nil
}

// errNotAppended makes Heartbeats look again later.
var errNotAppended = errors.New("bronze has too few records of the topic")

// Rhythm implements HeartbeatTopic.
func (t *SinkTopic) Rhythm(ctx context.Context) (Rhythm, error) {
	table, err := t.Tables.Open(ctx, t.Lake, t.Config.BronzeTable(t.Name))
	if err != nil {
		return Rhythm{}, err
	}

	s := table.Cached()
	changes, err := t.newest(ctx, s)
	if err != nil {
		return Rhythm{}, err
	}
	if len(changes) < minBeats {
		return Rhythm{}, errNotAppended
	}

	if slices.ContainsFunc(changes, isNoHeartbeat) {
		t.hasOthers = true
	}

	r := rhythmIn(changes)
	if time.UnixMilli(s.Metadata.CreatedTime).Sub(r.Last) > maxAge {
		return Rhythm{}, nil
	}
	return r, nil
}

func isNoHeartbeat(c connectors.Change) bool { return c.ControlKind != connectors.Heartbeat }

// rhythmIn returns the rhythm of the last changes of a topic, which is zero unless all of them are heartbeats.
func rhythmIn(changes []connectors.Change) Rhythm {
	if len(changes) < minBeats || slices.ContainsFunc(changes, isNoHeartbeat) {
		return Rhythm{}
	}

	var times []time.Time
	for _, c := range changes {
		times = append(times, time.UnixMilli(c.Record.TimestampMs))
	}

	r := rhythmOf(times)
	r.Prefix = prefixOf(changes[len(changes)-1].Record)
	return r
}

// newest returns the changes of the last records of each partition.
func (t *SinkTopic) newest(ctx context.Context, s *delta.Snapshot) (changes []connectors.Change, err error) {
	decoder, err := t.NewDecoder()
	if err != nil {
		return nil, err
	}

	for partition, next := range bronze.Offsets(s, t.Config.Name, t.Name) {
		o := bronze.PickOptions{Topic: t.Name, From: next - recentBeats, To: next, Want: func(p int32, _ int64) bool { return p == partition }}
		for found, err := range bronze.Pick(ctx, s, decoder, o) {
			if err != nil {
				return nil, err
			}
			changes = append(changes, found.Changes...)
		}
	}

	return changes, nil
}

// rhythmOf returns the last of some times and their median interval, which earlier outages do not affect.
func rhythmOf(times []time.Time) Rhythm {
	slices.SortFunc(times, time.Time.Compare)
	var intervals []time.Duration
	previous := times[0]
	for _, at := range times {
		if d := at.Sub(previous); d >= minInterval {
			intervals = append(intervals, d)
			previous = at
		}
	}

	if len(intervals) < minBeats-1 {
		return Rhythm{}
	}
	lastGap := intervals[len(intervals)-1]
	slices.Sort(intervals)
	return Rhythm{Last: times[len(times)-1], Interval: intervals[len(intervals)/2], LastGap: lastGap}
}

var serverName = regexp.MustCompile(`"serverName"\s*:\s*"([\w.-]+)"`)

// prefixOf returns the topic.prefix of the connector that has sent a heartbeat. It is in the key, and usually ends the topic's name.
func prefixOf(r *connectors.Record) string {
	if match := serverName.FindSubmatch(r.Key); match != nil {
		return string(match[1])
	}
	return r.Topic[strings.IndexByte(r.Topic, '.')+1:]
}
