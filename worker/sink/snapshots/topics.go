package snapshots

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/kafka"
)

// This file reads Debezium's topics. It reads them from Kafka, so the sink's selection, transforms and erasures do not affect it.

// maxRemembered limits the signals and the notifications that are kept, and how far back in a partition they are read (D9).
const maxRemembered = 10_000

// exchange has the recent signals and notifications of the Debezium connector.
type exchange struct {
	signals       []signal
	notifications history
	// nextSignals and nextNotifications are where reading continues. They are empty while their topic does not exist.
	nextSignals, nextNotifications offsets
	// heardAt is when the last notification was read.
	heardAt time.Time
	// hasSignalTopic is unknown until the topic has been looked for.
	hasSignalTopic, hasLooked bool
}

// findSignalTopic looks for the topic until it exists, so that an incomplete set-up shows before the first migration.
func (l *Loop) findSignalTopic(ctx context.Context) error {
	if l.hasSignalTopic {
		return nil
	}

	found, err := l.Kafka.Topics(ctx, l.debezium.SignalTopic)
	if err != nil && !errors.Is(err, kafka.ErrAuthorization) {
		return err
	}
	l.hasSignalTopic = len(found) > 0
	l.hasLooked = true
	return nil
}

// listen reads the new signals and notifications.
func (l *Loop) listen(ctx context.Context) error {
	err := l.readNew(ctx, l.debezium.SignalTopic, l.nextSignals, func(r *connectors.Record) error {
		if s, ok := parseSignal(r.Value); ok && r.Partition == 0 && string(r.Key) == l.debezium.TopicPrefix {
			s.kafkaMs = r.TimestampMs
			l.signals = append(l.signals, s)
		}
		return nil
	})
	if err == nil {
		err = l.readNew(ctx, l.debezium.NotificationTopic, l.nextNotifications, func(r *connectors.Record) error {
			return l.addNotification(ctx, r)
		})
	}

	l.notifications.sort()
	l.notifications = l.notifications[max(0, len(l.notifications)-maxRemembered):]
	l.signals = l.signals[max(0, len(l.signals)-maxRemembered):]
	return err
}

func (l *Loop) addNotification(ctx context.Context, r *connectors.Record) error {
	value, err := cdc.AwaitValue(ctx, l.converter, r)
	if err != nil {
		return unlessPoison(err)
	}

	if n, ok := parseNotification(value, l.debezium.TopicPrefix); ok {
		n.partition = r.Partition
		n.offset = r.Offset
		n.kafkaMs = r.TimestampMs
		l.notifications = append(l.notifications, n)
		l.heardAt = time.Now()
	}
	return nil
}

// unlessPoison returns nil for the error of a record that will never be readable.
func unlessPoison(err error) error {
	if _, isPoison := connectors.IsPoison(err); isPoison {
		return nil
	}
	return err
}

// readNew passes on the newest records of a topic from next on, and advances next.
func (l *Loop) readNew(ctx context.Context, topic string, next offsets, each func(*connectors.Record) error) error {
	limits, err := l.limits(ctx, topic)
	if err != nil {
		return err
	}

	for partition, limit := range limits {
		if next[partition] > limit.End {
			return fmt.Errorf("%w: %s", errRecreated, topic)
		}

		from := max(next[partition], limit.Start, limit.End-maxRemembered)
		next[partition], err = l.read(ctx, topic, partition, from, limit.End, each)
		if err != nil {
			return err
		}
	}

	return nil
}

var errRecreated = errors.New("a topic was recreated")

// read passes on the records between two offsets, and returns the offset at which to continue, also after an error.
func (o *Options) read(ctx context.Context, topic string, partition int32, from, to int64, each func(*connectors.Record) error,
) (next int64, err error) {
	next = from
	err = o.Kafka.Scan(ctx, topic, partition, from, to, func(records []connectors.Record) error {
		for i := range records {
			if err := each(&records[i]); err != nil {
				return err
			}
			next = records[i].Offset + 1
		}
		return nil
	})
	if err != nil {
		return next, err
	}
	return max(from, to), nil
}

// limits returns the readable offsets of all partitions of a topic, or nothing if the topic does not exist.
func (l *Loop) limits(ctx context.Context, topic string) (map[int32]kafka.Offsets, error) {
	found, err := l.Kafka.Topics(ctx, topic)
	if len(found) == 0 {
		return nil, err
	}

	all, err := l.Kafka.Readable(ctx, topic)
	if err == nil && len(all[topic]) < int(found[0].Partitions) {
		err = fmt.Errorf("a partition of the topic %s has no leader", topic)
	}
	return all[topic], err
}

func endsOf(limits map[int32]kafka.Offsets) offsets {
	ends := offsets{}
	for partition, limit := range limits {
		ends[partition] = limit.End
	}
	return ends
}

// Decoder returns a decoder for Debezium's events in a topic, without the sink's transforms.
func (o *Options) Decoder(topic string) (connectors.Decoder, error) {
	cfg := o.Sink.For(topic)
	format := cfg.Format
	if cfg.Appends() || cfg.Upserts() {
		format = "auto"
	}
	return o.Formats.New(format, cdc.OptionsOf(cfg))
}

// tail describes the newest records of a topic.
type tail struct {
	writtenAt time.Time
	// version is Debezium's, and lag is how old a change was when Debezium read it.
	version string
	lag     time.Duration
	// table and hasKey describe the newest change of a row.
	table  string
	hasKey bool
}

// tailRecords reaches past a tombstone and the marker of a Kafka transaction.
const tailRecords = 3

// tailOf reads the last records of some partitions, and describes those of the connector with a topic prefix.
func (o *Options) tailOf(ctx context.Context, prefix, topic string, limits map[int32]kafka.Offsets) (newest tail, err error) {
	decoder, err := o.Decoder(topic)
	if err != nil {
		return tail{}, err
	}

	inspect := func(r *connectors.Record) error {
		if time.UnixMilli(r.TimestampMs).Before(newest.writtenAt) {
			return nil
		}

		newest.writtenAt = time.UnixMilli(r.TimestampMs)
		changes, err := cdc.AwaitDecode(ctx, decoder, nil, r)
		if len(changes) == 0 || changes[0].Kind != connectors.RowChange {
			return unlessPoison(err)
		}
		c := &changes[0]
		if c.Source == nil || c.Source.Name != prefix {
			return nil
		}

		newest.table = nameOf(c.Source.DB, c.Source.Schema, c.Source.Table)
		newest.hasKey = !c.Key.IsZero()
		newest.version = strings.Clone(c.Source.Version)
		if c.Op != connectors.Read && c.SourceTsNs != 0 {
			newest.lag = time.Duration(c.CaptureTsNs - c.SourceTsNs)
		}
		return nil
	}

	for partition, limit := range limits {
		if _, err := o.read(ctx, topic, partition, max(limit.Start, limit.End-tailRecords), limit.End, inspect); err != nil {
			return tail{}, err
		}
	}
	return newest, nil
}

// waitingSignal returns the recent signal of somebody else that Debezium has not begun to execute.
func (l *Loop) waitingSignal() (s signal, ok bool) {
	if len(l.signals) == 0 {
		return signal{}, false
	}

	s = l.signals[len(l.signals)-1]
	isOwn := slices.ContainsFunc(l.registry.Tables, func(e *entry) bool { return e.Attempt.ID == s.ID })
	return s, !isOwn && s.kafkaMs > l.notifications.last(started).kafkaMs && since(s.kafkaMs) < l.answerTimeout()
}
