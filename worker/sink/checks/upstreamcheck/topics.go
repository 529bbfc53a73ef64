// Package upstreamcheck examines Kafka and bronze for signs of trouble in front of Kafka. Heartbeats reports a Debezium connector that has
// stopped, CatchUp finds when one has caught up, and Topics tells the audit of a silver table whether a missing change has a harmless
// reason.
package upstreamcheck

import (
	"context"
	"errors"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/source/pipe"
)

// Topics implements upstream.Topics for the table of a sink. It sends no requests until it is asked for an explanation.
type Topics struct {
	Config  *config.Sink
	Lake    objstore.Bucket
	Formats *cdc.Registry
	// Kafka lends the client with some consumer properties.
	Kafka func(context.Context, map[string]string) (client *kafka.Client, release func(), err error)

	decoders map[string]connectors.Decoder // by topic
}

var _ upstream.Topics = (*Topics)(nil)

// Decode implements upstream.Topics.
func (t *Topics) Decode(r *connectors.Record) *connectors.Change {
	decoder, err := t.decoder(r.Topic)
	if err != nil {
		return nil
	}
	changes, err := decoder.Decode(nil, r.Clone())
	if err != nil || len(changes) != 1 {
		return nil
	}
	return &changes[0]
}

func (t *Topics) decoder(topic string) (connectors.Decoder, error) {
	if d := t.decoders[topic]; d != nil {
		return d, nil
	}
	cfg := t.Config.For(topic)
	chain, err := cfg.Chain()
	if err != nil {
		return nil, err
	}

	o := cdc.OptionsOf(cfg)
	o.Before = cdc.BeforeAlways
	d, err := sink.DecoderWith(t.Formats, cfg, chain, o)
	if err != nil {
		return nil, err
	}
	if t.decoders == nil {
		t.decoders = map[string]connectors.Decoder{}
	}

	t.decoders[topic] = d
	return d, nil
}

// Explain implements upstream.Topics.
func (t *Topics) Explain(ctx context.Context, m upstream.Missing) (upstream.Explanation, error) {
	table, err := delta.Open(ctx, t.Lake, t.Config.BronzeTable(m.Topic))
	if errors.Is(err, delta.ErrNotTable) {
		return upstream.NormalForTopic, nil
	}
	if err != nil {
		return upstream.Unexplained, err
	}

	s := table.Cached()
	if len(bronze.OpenGaps(s, m.Topic)) > 0 || bronze.LastGapMs(s, m.Topic) > m.SinceMs {
		return upstream.NormalForTopic, nil
	}
	if skips, err := t.skipsRecords(ctx, s, m); err != nil || skips {
		return upstream.NormalForTopic, err
	}

	withheld, err := t.withheld(ctx, s, m)
	switch {
	case err != nil || !withheld:
		return upstream.Unexplained, err
	case m.AnyKey:
		return upstream.NormalForTopic, nil
	}

	return upstream.NormalForKey, nil
}

// skipsRecords reports whether the sink began in the middle of the topic on purpose, or the topic is compacted.
func (t *Topics) skipsRecords(ctx context.Context, s *delta.Snapshot, m upstream.Missing) (bool, error) {
	client, release, err := t.Kafka(ctx, t.Config.ConsumerOverride)
	if err != nil {
		return false, err
	}
	defer release()

	if m.SinceMs == 0 {
		// The setting may have been removed since, but bronze then shows it.
		if late, err := beginsLate(ctx, s, m); err != nil || late || client.BeginsAtLatest() {
			return true, err
		}
	}

	topics, err := client.Topics(ctx, m.Topic)
	if err != nil || len(topics) == 0 || pipe.For(client, topics[0]) != nil { // Kafka does not have the topic
		return false, err
	}
	compacted, err := client.Compacted(ctx, m.Topic)
	if errors.Is(err, kafka.ErrAuthorization) {
		return t.lacksOffsets(s, m.Topic), nil
	}
	return compacted, err
}

// beginsLate reports whether bronze is known never to have had the first record of the partition.
func beginsLate(ctx context.Context, s *delta.Snapshot, m upstream.Missing) (bool, error) {
	if bronze.Begins(s, m.Topic)[m.Partition] > 0 { // it may have expired
		return false, nil
	}
	found, err := hasKey(ctx, s, recordAt(m.Topic, m.Partition, 0), func(string) bool { return true })
	return !found, err
}

// lacksOffsets reports whether bronze has fewer rows than its offsets span, as compaction would cause.
func (t *Topics) lacksOffsets(s *delta.Snapshot, topic string) bool {
	stored, _ := s.NumRecords()
	begins := bronze.Begins(s, topic)
	for partition, next := range bronze.Offsets(s, t.Config.Name, topic) {
		stored -= next - begins[partition]
	}
	return stored < 0
}

// withheld reports whether the missing change may have been erased, or have become a dead letter.
func (t *Topics) withheld(ctx context.Context, s *delta.Snapshot, m upstream.Missing) (bool, error) {
	key := "" // any key, also if the record has none
	if !m.AnyKey {
		keep := func(k string) bool {
			key = strings.Clone(k)
			return true
		}
		if _, err := hasKey(ctx, s, recordAt(m.Topic, m.Partition, m.Offset), keep); err != nil {
			return false, err
		}
	}

	erased, err := bans.MayBeErased(ctx, t.Lake, m.Topic, key)
	if err != nil {
		return false, err
	}
	if erased {
		return true, nil
	}

	letters, err := delta.Open(ctx, t.Lake, deadletter.Path)
	if errors.Is(err, delta.ErrNotTable) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	ofTopic := rows.And{equal("topic", connectors.Text(m.Topic))}
	return hasKey(ctx, letters.Cached(), ofTopic, func(k string) bool { return key == "" || k == key })
}

func equal(column string, v connectors.Value) rows.Term {
	return rows.Term{Column: column, Op: rows.Eq, Value: v}
}

func recordAt(topic string, partition int32, offset int64) rows.And {
	return rows.And{equal("topic", connectors.Text(topic)), equal("partition", connectors.Int(schema.Integer, int64(partition))),
		equal("offset", connectors.Int(schema.Long, offset))}
}

// hasKey reports whether a table of records has a row that meets a condition, and whose record key matches.
func hasKey(ctx context.Context, s *delta.Snapshot, where rows.And, matches func(key string) bool) (bool, error) {
	for b, err := range rows.Scan(ctx, s, rows.Options{Columns: []string{"kafka_key"}, Where: where, Parallel: 1}) {
		if err != nil {
			return false, err
		}
		for i := range int(b.Record.NumRows()) {
			if matches(columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Binary), i).Str) {
				return true, nil
			}
		}
	}

	return false, nil
}
