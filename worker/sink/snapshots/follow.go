package snapshots

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
)

// This file follows a request from its signal to the replacement of its table.

// rowTimeout is how long the missing rows of a completed snapshot may take. They are reported much sooner.
const rowTimeout = time.Hour

// awaitScan judges the notifications that have followed a signal.
func (l *Loop) awaitScan(e *entry) {
	e.Attempt.IsSent = e.Attempt.IsSent || slices.ContainsFunc(l.signals, func(s signal) bool { return s.ID == e.Attempt.ID })
	if !e.Attempt.IsSent {
		// The signal is not simply sent now, since the moment may no longer be safe.
		e.retry("the signal could not be written to " + l.debezium.SignalTopic + l.sendError)
		return
	}

	before, after := l.notifications.split(e.Attempt.Notifications)
	found, isScanned := after.scanOf(e.Name)
	mayHaveRun := func(s signal) bool { // Debezium may execute old signals again when it restarts.
		return s.mayFilter(e.Name) && (s.kafkaMs > before.last(started).kafkaMs || after.has(restarted))
	}

	switch {
	case isScanned && slices.ContainsFunc(l.signals, mayHaveRun):
		e.fail("another signal has asked for only some of its rows, and Debezium does not say which signal it has answered")
	case isScanned:
		e.Phase = counting
		e.Scan = found
		delete(l.counters, e.Name)
	case after.isRunning() || time.Since(l.heardAt) < l.answerTimeout(): // Debezium may yet take the snapshot, or repeat it by itself.
	case after.couldNotRead(e.Name) && e.Attempts > 1: // The last attempt is left to the other tables of the signal.
		e.fail("Debezium could not read the table, and its log says why")
	case after.has(aborted):
		e.retry("Debezium has aborted it")
	case after.has(restarted):
		e.retry("Debezium has restarted")
	case after.has(started):
		e.fail("Debezium has left the table out. Check that it exists, and that Debezium's table.include.list covers it")
	}
}

// awaitRows counts the rows of a snapshot, and offers it to the table once bronze has them all.
func (l *Loop) awaitRows(ctx context.Context, e *entry) error {
	if l.counters[e.Name] == nil {
		l.counters[e.Name] = newCounter(e.Attempt.Records)
	}
	c := l.counters[e.Name]
	if err := l.count(ctx, e, c); err != nil {
		return err
	}

	waited := time.Since(c.movedAt)
	switch {
	case c.rows == e.Scan.Rows:
		return l.offerComplete(ctx, e, c)
	case c.rows > e.Scan.Rows: // Debezium reports the count when its last chunk ends, while other threads may still be reading.
		e.fail(miscount(e, c) + ". Set snapshot.max.threads=1 in Debezium")
	case waited > l.answerTimeout() && l.notifications.last(restarted).Ms > e.Scan.CompletedMs:
		e.retry("Debezium has restarted before it had sent all rows")
	case waited > rowTimeout:
		e.fail(miscount(e, c) + ". " + missingRowsAdvice)
	}

	return nil
}

const missingRowsAdvice = "Check that no transform of Debezium drops rows, or their fields op and ts_ms"

func miscount(e *entry, c *counter) string {
	return fmt.Sprintf("Debezium has counted %d rows, but the topic %s has %d", e.Scan.Rows, e.Topic, c.rows)
}

// replaces reports whether a snapshot is offered to its silver table. The table's task decides whether it can be replaced.
func (l *Loop) replaces(t target) bool {
	return t.Path != "" && l.Sink.For(t.Topic).Debezium.Follows()
}

func (l *Loop) offerComplete(ctx context.Context, e *entry, c *counter) error {
	records, err := l.progressTable(ctx, e.Topic)
	if err != nil {
		return err
	}

	if !l.hasStored(records, e.Topic, c.until) {
		return nil
	}
	if !l.replaces(e.target) {
		e.succeed()
		return nil
	}

	snapshot := l.inBronze(records, e.target, c.start(), c.until)
	snapshot.Rows = c.rows
	snapshot.CompletedMs = max(e.Attempt.Ms, e.Scan.CompletedMs, c.newestMs) + clockSkew.Milliseconds()
	if err := requested.Offer(ctx, l.Lake, e.Path, snapshot); err != nil {
		return err
	}

	e.Phase = replacing
	delete(l.restarted, e.Name)
	return nil
}

// clockSkew is how far the clock of a broker may be ahead of both Debezium's and this node's.
const clockSkew = time.Minute

// offerIncomplete keeps the old table from deleting the rows that are missing from a snapshot between some offsets.
func (l *Loop) offerIncomplete(ctx context.Context, t target, from, until offsets) error {
	if !l.replaces(t) {
		return nil
	}

	records, err := l.progressTable(ctx, t.Topic)
	if err != nil {
		return err
	}
	return requested.Offer(ctx, l.Lake, t.Path, l.inBronze(records, t, from, until))
}

// closeOffer limits the offer of a request that has ended without a snapshot, so that later ones delete missing rows as usual.
func (l *Loop) closeOffer(ctx context.Context, e *entry) error {
	limits, err := l.limits(ctx, e.Topic)
	if err != nil {
		return err
	}
	return l.offerIncomplete(ctx, e.target, e.Attempt.Records, endsOf(limits))
}

// inBronze converts offsets of Kafka to those of a bronze table, which are higher if the topic was ever recreated.
func (l *Loop) inBronze(records *delta.Snapshot, t target, from, until offsets) *requested.Snapshot {
	var base int64
	if records != nil {
		base = bronze.CurrentBase(records, t.Topic)
	}

	s := &requested.Snapshot{Topic: t.Topic, From: offsets{}}
	if l.debezium.IsMySQL && l.hasOwnTopic(t) {
		s.Database, s.Table, _ = strings.Cut(t.Name, ".")
	}

	if base > 0 { // The earlier topic may have had more partitions.
		for partition := range bronze.Offsets(records, l.Sink.Name, t.Topic) {
			s.From[partition] = base
		}
	}
	for partition, offset := range from {
		s.From[partition] = base + offset
	}

	if until != nil {
		s.Until = offsets{}
	}
	for partition, offset := range until {
		s.Until[partition] = base + offset
	}
	return s
}

// hasStored reports whether a bronze table, which may be nil, has reached some offsets.
func (l *Loop) hasStored(records *delta.Snapshot, topic string, ends offsets) bool {
	var stored offsets
	if records != nil {
		stored = bronze.KafkaOffsets(records, l.Sink.Name, topic)
	}

	for partition, end := range ends {
		if stored[partition] < end {
			return false
		}
	}
	return true
}

// progressTable returns the newest version of the table with a topic's offsets, or nil.
func (l *Loop) progressTable(ctx context.Context, topic string) (*delta.Snapshot, error) {
	return layout.NewestOrNil(l.Tables.Open(ctx, l.Lake, l.Sink.ProgressTable(topic)))
}

// awaitReplacement ends a request when the table's task has dealt with the offer.
func (l *Loop) awaitReplacement(ctx context.Context, e *entry) error {
	offered, err := requested.Offered(ctx, l.Lake, e.Path)
	switch {
	case err != nil:
		return err
	case offered == nil:
		e.succeed()
	case offered.Refusal != "":
		e.fail(offered.Refusal)
	case !l.replaces(e.target) || !config.PathMatches(l.Sink.SilverTable(e.Topic), e.Path):
		e.fail("schema.follow or silver.path has changed before the table was replaced")
		return requested.Finish(ctx, l.Lake, e.Path)
	}

	return nil
}

// restartTables makes the tasks of tables find their new offers. A task with many tables restarts once for all of them.
func (l *Loop) restartTables(ctx context.Context) error {
	offers := slices.DeleteFunc(l.registry.in(replacing), func(e *entry) bool { return l.restarted[e.Name] })
	if len(offers) == 0 {
		return nil
	}

	tasks, err := l.Cluster.Tasks(l.Sink.Name)
	if err != nil {
		return err
	}

	for number, task := range tasks {
		if !slices.ContainsFunc(offers, func(e *entry) bool { return slices.Contains(task.Topics, e.Topic) }) {
			continue
		}
		if err := l.Cluster.RestartTask(ctx, l.Sink.Name, number); err != nil {
			return fmt.Errorf("restart the task of %s: %w", task.ID.Table, err)
		}
	}

	// A new topic changes the numbers of the tasks, so the wrong ones may have been restarted.
	now, err := l.Cluster.Tasks(l.Sink.Name)
	for _, e := range offers {
		l.restarted[e.Name] = slices.EqualFunc(tasks, now, func(a, b cluster.Task) bool { return a.ID == b.ID })
	}
	return err
}
