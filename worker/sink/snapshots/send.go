package snapshots

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster/activity"
)

// This file decides when a signal is sent, and for which tables.

const (
	// maxLag is the age of a change up to which Debezium counts as caught up.
	maxLag = 10 * time.Second
	// maxSamples limits the topics whose newest change one step reads.
	maxSamples = 8
	// maxBatch limits the tables of one signal, so that one step can prepare it even in a slow lake.
	maxBatch = 100
)

// sendIfReady sends one signal for the tables that wait. Otherwise it sets l.waitsFor.
func (l *Loop) sendIfReady(ctx context.Context, automatic []*dueTable) (err error) {
	waiting := l.registry.in(queued)
	if len(waiting) == 0 && len(automatic) == 0 {
		l.ends = nil
		return nil
	}

	l.waitsFor = l.whyBusy()
	if l.waitsFor != "" {
		l.ends = nil
		return nil
	}

	// On PostgreSQL, a badly timed snapshot does no harm, so an operator's choice of the moment stands.
	isUrgent := !l.debezium.IsMySQL && slices.ContainsFunc(waiting, func(e *entry) bool { return e.Attempts == 0 })
	if isUrgent {
		return l.send(ctx, waiting, nil)
	}

	l.waitsFor, err = l.whyUnsettled(ctx, automatic)
	if l.waitsFor != "" {
		return nil
	}
	if err != nil {
		return err
	}

	automatic, err = l.chooseBatch(ctx, automatic)
	if err != nil {
		return err
	}
	return l.send(ctx, waiting, automatic)
}

// whyBusy returns why Debezium cannot take a signal. Several signals at once can deadlock it.
func (l *Loop) whyBusy() string {
	switch {
	case len(l.nextSignals) == 0:
		return "the topic " + l.debezium.SignalTopic + " does not exist. Create it with one partition"
	case l.notifications.isRunning():
		return "Debezium has not finished another snapshot"
	case len(l.registry.in(signalled)) > 0:
		return "Debezium has not answered an earlier signal"
	}
	return ""
}

// whyUnsettled returns why a snapshot might overtake changes or a migration, or "".
func (l *Loop) whyUnsettled(ctx context.Context, automatic []*dueTable) (string, error) {
	delay := l.debezium.Delay
	for _, d := range automatic {
		delay = max(delay, l.Sink.For(d.Topic).Debezium.Delay)
	}

	changedAt, err := l.lastChange(ctx)
	if err != nil {
		return "", err
	}
	if time.Since(changedAt) < delay {
		l.ends = nil
		return fmt.Sprintf("%v must pass in which no further table is migrated, published or found to differ", delay), nil
	}

	reason, err := l.whyBehind(ctx)
	if err != nil {
		return "", err
	}
	if reason != "" || l.Database == nil {
		return reason, nil
	}
	return l.Database.Unsettled(ctx)
}

// lastChange returns when the layout of a table last changed. MySQL's connector announces that in the topic with the bare prefix.
func (l *Loop) lastChange(ctx context.Context) (time.Time, error) {
	if !l.debezium.IsMySQL {
		return l.changedAt, nil
	}
	limits, err := l.limits(ctx, l.debezium.SchemaTopic())
	if len(limits) == 0 {
		return l.changedAt, err
	}

	newest, err := l.tailOf(ctx, l.debezium.TopicPrefix, l.debezium.SchemaTopic(), limits)
	return newest.writtenAt, err
}

// whyBehind compares the ends of the topics with those of the previous step. Debezium has caught up if it has sent a heartbeat since then,
// and no old change.
func (l *Loop) whyBehind(ctx context.Context) (string, error) {
	heartbeats := l.debezium.HeartbeatTopic()
	topics := slices.DeleteFunc(l.topics(), func(topic string) bool { return topic == heartbeats })
	ends, err := l.Kafka.Readable(ctx, append(topics, heartbeats)...)
	if err != nil {
		return "", err
	}

	earlier := l.ends
	l.ends = ends
	if earlier == nil || !HasMoved(earlier[heartbeats], ends[heartbeats]) {
		return "it needs Debezium's next heartbeat in the topic " + heartbeats + ". If this lasts, check that Debezium runs, and has " +
			"heartbeat.interval.ms", nil
	}

	return l.WhyLagging(ctx, l.debezium.TopicPrefix, topics, earlier, ends)
}

// HasMoved reports whether a topic has got records between two of its limits.
func HasMoved(earlier, now map[int32]kafka.Offsets) bool {
	return !maps.Equal(endsOf(earlier), endsOf(now))
}

// WhyLagging returns a reason if the connector with a topic prefix has sent an old change between two ends of some topics, or "".
func (o *Options) WhyLagging(ctx context.Context, prefix string, topics []string,
	earlier, ends map[string]map[int32]kafka.Offsets) (string, error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return !HasMoved(earlier[topic], ends[topic]) })
	for _, topic := range topics[:min(len(topics), maxSamples)] {
		newest, err := o.tailOf(ctx, prefix, topic, ends[topic])
		if err != nil {
			return "", err
		}
		if newest.lag > maxLag {
			return fmt.Sprintf("Debezium is more than %v behind the database, or their clocks differ by that much", maxLag), nil
		}
	}

	return "", nil
}

// chooseBatch returns those of some tables that a fresh review allows, and that together stay within the limit of rows.
func (l *Loop) chooseBatch(ctx context.Context, tables []*dueTable) (batch []*dueTable, err error) {
	var rows int64
	for _, d := range tables[:min(len(tables), maxBatch)] {
		records, err := l.progressTable(ctx, d.Topic)
		if err != nil {
			return nil, err
		}

		// A sink that is still reading old records knows neither the size of the table, nor whether it needs a snapshot in the end.
		nearEnds := offsets{}
		for partition, limit := range l.ends[d.Topic] {
			if limit.End-limit.Start > maxUnread {
				nearEnds[partition] = limit.End - maxUnread
			}
		}

		if !l.hasStored(records, d.Topic, nearEnds) {
			l.waitsFor = "the sink has not caught up with Kafka"
			continue
		}

		d.review, err = l.review(ctx, d.target)
		if err != nil {
			return nil, err
		}
		if d.review.allowsRequest() && rows+d.review.rows <= l.Sink.For(d.Topic).Debezium.MaxRows {
			rows += d.review.rows
			batch = append(batch, d)
		}
	}

	return batch, l.catalogError
}

// maxUnread is the lag of a partition up to which the sink counts as caught up. Commits may be minutes apart.
const maxUnread = 100_000

// send stores a request for some tables, and then writes its signal. If another sink's signal is waiting, it takes that one instead.
func (l *Loop) send(ctx context.Context, waiting []*entry, automatic []*dueTable) error {
	var tables []target
	for _, e := range waiting {
		tables = append(tables, e.target)
	}
	for _, d := range automatic {
		tables = append(tables, d.target)
	}

	now := attempt{ID: uuid.New().String(), Ms: time.Now().UnixMilli(), Notifications: maps.Clone(l.nextNotifications)}
	if other, ok := l.waitingSignal(); ok {
		now.ID = other.ID
		now.IsSent = true
		tables = slices.DeleteFunc(tables, func(t target) bool { return !other.asksForAllOf(t.Name) })
		l.waitsFor = "Debezium has not answered somebody else's signal"
	}

	batch, err := l.begin(ctx, tables[:min(len(tables), maxBatch)], now)
	if len(batch) == 0 {
		return err
	}
	if err := l.registry.save(ctx); err != nil {
		return err
	}
	if now.IsSent {
		return nil
	}
	return l.produce(ctx, now.ID, batch)
}

// begin puts some tables into the phase signalled. It changes none of them if it fails.
func (l *Loop) begin(ctx context.Context, tables []target, now attempt) (batch []*entry, err error) {
	starts := make([]offsets, len(tables))
	for i, t := range tables {
		limits, err := l.limits(ctx, t.Topic)
		if err != nil {
			return nil, err
		}
		starts[i] = endsOf(limits)

		tables[i], err = l.withPath(ctx, t)
		if err != nil {
			return nil, err
		}
	}

	// The rows of a snapshot that has begun meanwhile may precede these offsets.
	if err := l.listen(ctx); err != nil {
		return nil, err
	}
	if _, after := l.notifications.split(now.Notifications); len(after) > 0 {
		return nil, nil
	}

	for i, t := range tables {
		if err := l.offerIncomplete(ctx, t, starts[i], nil); err != nil {
			return nil, err
		}
	}

	for i, t := range tables {
		e := l.registry.find(t.Name)
		if e.Phase != queued {
			e = l.registry.enqueue(t)
			e.AutomaticMs = append(withinADay(e.AutomaticMs), now.Ms)
		}

		e.target = t
		e.Phase = signalled
		e.Attempts++
		e.Attempt = now
		e.Attempt.Records = starts[i]
		batch = append(batch, e)
	}

	return batch, nil
}

// produce writes a signal. Whatever the outcome seems to be, the next step looks for it in the topic (D3).
func (l *Loop) produce(ctx context.Context, id string, batch []*entry) error {
	value, err := encodeSignal(id, batch)
	if err != nil {
		return err
	}

	l.sendError = ""
	record := connectors.Record{Topic: l.debezium.SignalTopic, Key: []byte(l.debezium.TopicPrefix), Value: value}
	record.TimestampMs = time.Now().UnixMilli()
	if err := l.Kafka.ProduceInPartition(ctx, record); err != nil {
		l.sendError = " (" + err.Error() + ")"
		return err
	}

	for _, e := range batch {
		e.Attempt.IsSent = true
		l.Log.Info("asked Debezium for a snapshot", "table", e.Name, "signal", id, "attempt", e.Attempts)
		activity.Report(ctx, l.Sink.Name, activity.New(activity.Snapshot, "Debezium was asked for a snapshot of {tables}", e.Name))
	}
	return nil
}
