package sink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/checks/gapcheck"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/idle"
)

// GapWatch looks after the gaps of one topic: it keeps their notices in line with the bronze table, asks the topic's source for a
// snapshot, and closes the gaps that a snapshot has covered. It sends no requests while there is neither a gap nor a notice about one.
type GapWatch struct {
	Config     *config.Sink
	Topic      string
	Lake       objstore.Bucket
	Tables     *tableio.Tables
	NewDecoder func() (connectors.Decoder, error)
	Notices    notice.Reporter
	Connectors func() []cluster.Connector
	// AskSource sends a class.Request to the task of a source, on whichever node it runs. If it is nil, no snapshots are requested.
	AskSource func(ctx context.Context, source cluster.Connector, op string, tables []string) (json.RawMessage, error)
	// Interval is the time between two inspections.
	Interval time.Duration
	Log      *slog.Logger

	searches map[notice.Key]*gapSearch
	askAfter time.Time
	copying  bool // the source was copying the table when it was last asked
}

// gapSearch is the search for a snapshot that covers some gaps in the bronze table with an id.
type gapSearch struct {
	*gapcheck.Search
	table   string
	gaps    []bronze.Gap
	decoder connectors.Decoder
}

const (
	// gapRetry is the pause after an inspection has failed.
	gapRetry = 5 * time.Second
	// askIntervals is the number of intervals between two questions to a source, and askTimeout limits each.
	askIntervals = 5
	askTimeout   = 30 * time.Second
)

// Start makes the watch work until polls is closed.
func (w *GapWatch) Start(polls *idle.Group) {
	w.searches = map[notice.Key]*gapSearch{}
	again, failure := false, ""
	polls.Repeat(w.Interval, func(ctx context.Context) (time.Duration, error) {
		shown := w.shown()
		if !again && len(shown) == 0 && !w.knowsOfGaps() {
			return w.Interval, nil
		}
		err := w.inspect(ctx, shown)

		// Ending a notice may have undone its raising for a new gap on another node, so one more inspection follows.
		again = len(shown) > 0 || err != nil
		if err == nil || ctx.Err() != nil {
			failure = ""
			return w.Interval, nil
		}
		if shape := tableio.Shape(err.Error()); shape != failure {
			failure = shape
			w.Log.Warn("cannot check whether a snapshot has replaced the missing records; retrying", "topic", w.Topic, "error", err)
		}
		return gapRetry + w.Interval, nil
	})
}

// GapNotices returns the keys of a connector's notices about gaps.
func GapNotices(reporter notice.Reporter) (keys []notice.Key) {
	for _, kind := range gapKinds {
		keys = append(keys, reporter.Keys(kind)...)
	}
	return keys
}

// shown returns the notices about the topic's gaps. That is how the watch learns of those that other nodes record.
func (w *GapWatch) shown() []notice.Key {
	return slices.DeleteFunc(GapNotices(w.Notices), func(k notice.Key) bool { return GapTopic(k) != w.Topic })
}

func (w *GapWatch) knowsOfGaps() bool {
	t := w.Tables.Opened(w.Lake, w.Config.ProgressTable(w.Topic))
	return t != nil && len(openGaps(w.Config, t.Cached(), w.Topic)) > 0
}

// inspect reads the bronze table and acts on its gaps. shown must be older than that reading, so that no new notice is taken for ended.
func (w *GapWatch) inspect(ctx context.Context, shown []notice.Key) error {
	t, err := w.Tables.Open(ctx, w.Lake, w.Config.ProgressTable(w.Topic))
	if err != nil && !errors.Is(err, delta.ErrNotTable) {
		return err
	}
	var table *delta.Snapshot
	var open map[notice.Key][]bronze.Gap

	if err == nil {
		table = t.Cached()
		open = openGaps(w.Config, table, w.Topic)
		ReportGaps(w.Notices, w.Config, table, w.Topic, w.Connectors)
	}

	for _, key := range shown {
		if open[key] == nil {
			w.Notices.Clear(key)
		}
	}
	maps.DeleteFunc(w.searches, func(key notice.Key, _ *gapSearch) bool { return open[key] == nil })

	var uncovered []bronze.Gap
	for key, gaps := range open {
		covered, err := w.covered(ctx, table, key, gaps)
		if err != nil {
			return err
		}

		if !covered {
			if !onlyPrecedeGeneration(gaps) {
				uncovered = append(uncovered, gaps...)
			}
			continue
		}

		if err := bronze.CoverGaps(ctx, t, gaps); err != nil {
			return err
		}
		w.Log.Info("a complete snapshot has replaced the missing records", "topic", w.Topic)
		w.Notices.Clear(key)
	}

	if slices.ContainsFunc(uncovered, func(g bronze.Gap) bool { return !g.Requested }) && w.requestSnapshot(ctx) {
		return bronze.MarkRequested(ctx, t, uncovered)
	}
	return nil
}

// covered reads what the table has received since the last inspection, and reports whether it now has a snapshot that covers the gaps.
func (w *GapWatch) covered(ctx context.Context, table *delta.Snapshot, key notice.Key, gaps []bronze.Gap) (bool, error) {
	same := func(a, b bronze.Gap) bool { return a.Partition == b.Partition && a.FoundMs == b.FoundMs }
	search := w.searches[key]
	if search == nil || search.table != table.Metadata.ID || !slices.EqualFunc(search.gaps, gaps, same) {
		decoder, err := w.NewDecoder()
		if err != nil {
			return false, err
		}
		o := gapcheck.Options{Truncates: w.Config.SilverTruncateMode == "apply", ManyTables: layout.Of(w.Config, w.Topic).HasManyTables()}
		search = &gapSearch{Search: gapcheck.New(gaps, o), table: table.Metadata.ID, gaps: gaps, decoder: decoder}
		w.searches[key] = search
	}

	if err := search.Read(ctx, table, search.decoder); err != nil {
		return false, err
	}
	return search.Covered(), nil
}

// requestSnapshot asks the topic's source to copy its table again, and reports whether the source has stored the request. A source that
// does not run is asked again later.
func (w *GapWatch) requestSnapshot(ctx context.Context) bool {
	source, ok := snapshotSource(w.Topic, w.Connectors())
	if !ok || w.AskSource == nil || w.Config.For(w.Topic).Appends() || time.Now().Before(w.askAfter) {
		return false
	}
	w.askAfter = time.Now().Add(askIntervals * w.Interval)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	table, err := w.sourceTable(ctx, source)
	if err != nil {
		w.Log.Debug("cannot ask the source for a snapshot yet", "source", source.Name, "topic", w.Topic, "error", err)
		return false
	}

	// A copy that is under way may cover the gap, so it gets the time to end and to reach bronze.
	wasCopying := w.copying
	w.copying = table.State == "waiting" || table.State == "copying"
	if w.copying || wasCopying {
		return false
	}
	if _, err := w.AskSource(ctx, source, "snapshot", []string{table.Name}); err != nil {
		w.Log.Debug("cannot ask the source for a snapshot yet", "source", source.Name, "topic", w.Topic, "error", err)
		return false
	}

	w.Log.Info("requested a snapshot from the source to replace missing records", "source", source.Name, "table", table.Name, "topic", w.Topic)
	return true
}

// sourceTable returns the table that a source sends to the topic.
func (w *GapWatch) sourceTable(ctx context.Context, source cluster.Connector) (capture.TableStatus, error) {
	answer, err := w.AskSource(ctx, source, "status", nil)
	if err != nil {
		return capture.TableStatus{}, err
	}
	var status capture.Status
	if err := json.Unmarshal(answer, &status); err != nil {
		return capture.TableStatus{}, err
	}

	for _, table := range status.Tables {
		if table.Topic == w.Topic && table.State != "gone" && table.State != "skipped" {
			return table, nil
		}
	}

	return capture.TableStatus{}, fmt.Errorf("%s has no table for the topic", source.Name)
}
