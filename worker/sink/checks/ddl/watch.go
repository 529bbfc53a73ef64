package ddl

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/tableio"
)

const (
	pollInterval = 2 * time.Second
	pollTimeout  = 10 * time.Minute
	retryPause   = 30 * time.Second
	// settleTime is the wait for a table's next statement, so that a drop does not count if a creation follows.
	settleTime = 3 * time.Second
	// maxNoticePause is the longest time between two inspections of a table that needs attention, unless they would take more than one
	// part in timeShare of the time.
	maxNoticePause = 15 * time.Second
	timeShare      = 20
	// otherTopicPause is the time after which a topic without statements is looked at again.
	otherTopicPause = 24 * time.Hour
)

// Watch keeps the notices about the migrations that a topic announces. It belongs to the task that appends the topic's partition 0, and so
// learns of new statements without a request.
type Watch struct {
	Config  *config.Sink
	Topic   string
	Formats *cdc.Registry
	Lake    objstore.Bucket
	Tables  *tableio.Tables
	// Topics returns all topics of the sink.
	Topics  func() []cluster.Topic
	Notices notice.Reporter
	Log     *slog.Logger

	history     History
	inspections map[*Table]inspection
}

// inspection is the last comparison of a source table with silver.
type inspection struct {
	began, next time.Time
	// results are kept by topic while one of them needs attention, so that an unchanged table costs one read.
	results map[string]result
}

// result has the notices about a version of a silver table, which is nil if there is no table.
type result struct {
	version *delta.Snapshot
	notices []notice.Notice
}

// Poll is an idle.Poll that never fails.
func (w *Watch) Poll(ctx context.Context) (time.Duration, error) {
	limited, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	pause, err := w.poll(limited)
	if err != nil && ctx.Err() == nil {
		w.Log.Warn("cannot compare Debezium's schema changes with the tables; retrying", "topic", w.Topic, "error", err)
		return retryPause, nil
	}
	return pause, nil
}

func (w *Watch) poll(ctx context.Context) (pause time.Duration, _ error) {
	table := w.Tables.Opened(w.Lake, w.Config.BronzeTable(w.Topic))
	if table == nil {
		return pollInterval, nil
	}

	r := reader{table: table.Cached(), formats: w.Formats, config: w.Config, topic: w.Topic}
	if w.inspections == nil {
		if r.table.NumFiles() == 0 || r.end() == 0 {
			return pollInterval, nil
		}
		if isSchemaTopic, err := r.isSchemaTopic(ctx); !isSchemaTopic {
			return otherTopicPause, err
		}
		w.inspections = map[*Table]inspection{}
	}

	if err := w.history.catchUp(ctx, r); err != nil {
		return 0, err
	}
	return pollInterval, w.inspectDue(ctx)
}

// isSchemaTopic reports whether one of the topic's last records is a statement. It reads no file of a topic with changes of rows.
func (r reader) isSchemaTopic(ctx context.Context) (bool, error) {
	const sampleSize = 16

	if !beginsWithControls(r.table) {
		return false, nil
	}

	statements, err := r.read(ctx, r.end()-sampleSize, r.end())
	return len(statements) > 0, err
}

// beginsWithControls reports whether the first file of a bronze table has only records that change no row.
func beginsWithControls(table *delta.Snapshot) bool {
	var stats struct{ MinValues, MaxValues struct{ Operation string } }
	for f := range table.Files() {
		if json.Unmarshal([]byte(f.Stats), &stats) == nil && stats.MinValues.Operation != "" {
			break
		}
	}
	return stats.MinValues.Operation == "control" && stats.MaxValues.Operation == "control"
}

func (w *Watch) inspectDue(ctx context.Context) (lastErr error) {
	maps.DeleteFunc(w.inspections, func(t *Table, last inspection) bool {
		return t.readAt.After(last.began) || w.history.Table(nameOf(t.source)) != t
	})

	for _, t := range w.history.tables {
		if time.Since(t.readAt) < settleTime || time.Now().Before(w.inspections[t].next) {
			continue
		}
		if err := w.inspect(ctx, t); err != nil { // One unreadable table must not hide the migrations of the others.
			lastErr = err
		}
	}

	return lastErr
}

// inspect brings the notices about a source table up to date, and schedules the next inspection.
func (w *Watch) inspect(ctx context.Context, t *Table) error {
	earlier := w.inspections[t].results
	delete(w.inspections, t) // After an error, the tables are opened again.

	now := inspection{began: time.Now(), results: map[string]result{}}
	var open []notice.Notice
	for _, topic := range w.topicsOf(t) {
		r, err := w.compare(ctx, t, topic, earlier[topic])
		if err != nil {
			return err
		}

		now.results[topic] = r
		open = append(open, r.notices...)
	}

	isOwn := func(k notice.Key) bool { return k.Subject == t.subject() }
	notice.Sync(w.Notices, notice.Where(kindChanged, isOwn), open...)
	notice.Sync(w.Notices, notice.Where(lineage.KindSourceTableGone, isOwn), open...)

	// Silver may be behind the schema topic, so older rows can still arrive. That becomes less likely as the statement ages.
	pause := time.Since(t.readAt)
	if slices.ContainsFunc(open, notice.Notice.NeedsAttention) {
		pause = min(pause/4, maxNoticePause)
	} else {
		now.results = nil
	}

	now.next = time.Now().Add(max(pause, timeShare*time.Since(now.began)))
	w.inspections[t] = now
	return nil
}

var notInTopics = regexp.MustCompile(`[^\w.-]`)

// topicsOf returns the topics that may have the rows of a table which statements have changed.
func (w *Watch) topicsOf(t *Table) (topics []string) {
	if len(t.changes) == 0 && !t.IsGone {
		return nil
	}

	name := notInTopics.ReplaceAllString(t.source.Table, "_")
	var shared []string
	hasOwnTopic := false
	for _, topic := range w.Topics() {
		switch l := layout.Of(w.Config, topic.Name); {
		case topic.Name == w.Topic, l.Path() == "", w.Config.For(topic.Name).Appends():
		case strings.HasSuffix(topic.Name, name):
			topics = append(topics, topic.Name)
			hasOwnTopic = hasOwnTopic || topic.Name == t.source.Name+"."+nameOf(t.source)
		case l.HasManyTables():
			shared = append(shared, topic.Name)
		}
	}

	if hasOwnTopic {
		return topics
	}
	return append(topics, shared...)
}

// compare returns the notices about the silver table that gets a source table's rows from a topic.
func (w *Watch) compare(ctx context.Context, t *Table, topic string, earlier result) (r result, err error) {
	if earlier.version != nil {
		r.version, err = earlier.version.Table().Snapshot(ctx)
	}
	if earlier.version == nil || errors.Is(err, delta.ErrReplaced) {
		r.version, err = layout.In(ctx, w.Lake)(layout.Of(w.Config, topic).TableOfSource(&t.source))
	}

	switch {
	case err != nil, r.version == nil:
		return result{}, err
	case r.version == earlier.version:
		return earlier, nil
	}

	r.notices, err = silverTable{Snapshot: r.version, config: w.Config.For(topic), topic: topic, source: t}.notices(ctx)
	return r, err
}
