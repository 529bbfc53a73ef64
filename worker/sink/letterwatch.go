package sink

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/checks/gapcheck"
	"sluice.io/sluice/worker/task/idle"
)

// Dead letters may stay open for a long time, so they are inspected less often where requests cost money.
const (
	letterInterval     = time.Second
	paidLetterInterval = 30 * time.Second
)

// letterWatch resolves the dead letters of a topic once a later, complete snapshot has replaced all rows that they could have changed.
type letterWatch struct {
	*GapWatch
	index *deadletter.Index

	open    deadletter.Set
	table   string // the id of the bronze table
	search  *gapcheck.Search
	decoder connectors.Decoder
	// covering is a version of bronze that contains the snapshot, or nil.
	covering *delta.Snapshot
}

// WatchLetters makes the watch also resolve dead letters, until polls is closed. It sends no requests while there is no notice about them.
func (w *GapWatch) WatchLetters(polls *idle.Group, index *deadletter.Index) {
	if !snapshotReplacesRows(w.Config.For(w.Topic)) {
		return
	}
	interval := max(w.Interval, letterInterval)
	if class.Costs(w.Lake.URL()) {
		interval = paidLetterInterval
	}

	watch := &letterWatch{GapWatch: w, index: index}
	polls.Repeat(interval, func(ctx context.Context) (time.Duration, error) {
		if err := watch.resolve(ctx); err != nil {
			w.Log.Debug("cannot check whether a snapshot has replaced dead letters; retrying", "topic", w.Topic, "error", err)
			return gapRetry + interval, nil
		}
		return interval, nil
	})
}

// snapshotReplacesRows reports whether a table is the same after a snapshot, whichever earlier changes it has missed. That does not hold
// for one that keeps old versions or deleted rows, or that orders changes by a column.
func snapshotReplacesRows(c *config.Sink) bool {
	return c.SilverEnabled && c.SilverSnapshotSweep && c.SilverSCDType == 1 && c.SilverDeleteMode == "hard" && len(c.SilverSequenceBy) == 0 &&
		c.ErrorsTolerance != "none"
}

func (w *letterWatch) resolve(ctx context.Context) error {
	notices := slices.DeleteFunc(w.Notices.Keys(deadletter.KindOpen), func(k notice.Key) bool {
		return k.Table != w.Topic && !config.PathMatches(w.Config.SilverTable(w.Topic), k.Table)
	})
	if len(notices) == 0 {
		return nil
	}
	if replaced, err := w.replaced(ctx); err != nil || !replaced {
		return err
	}

	path := w.Config.BronzeTable(w.Topic) // not the silver table, whose rebuild would open the letters again
	l, err := w.index.Update(ctx, w.Config.Name, func(l *deadletter.Letters, state *deadletter.State) error {
		if w.watches(l) { // otherwise silver may have refused rows of the snapshot
			state.Resolved[path] = state.Resolved[path].With(w.open)
		}
		return nil
	})
	if err != nil || len(l.Open.Of(w.Topic)) > 0 {
		return err
	}

	w.Log.Info("a complete snapshot has replaced the rows of dead letters", "topic", w.Topic, "letters", w.open.Len())
	for _, k := range notices {
		if k.Table == w.Topic || len(l.Open) == 0 { // other topics may feed a table; the node checks those notices periodically
			w.Notices.Clear(k)
		}
	}

	return nil
}

// watches reports whether the open letters of the topic are those that the search is for.
func (w *letterWatch) watches(l *deadletter.Letters) bool {
	open := l.Open.Of(w.Topic)
	return open.Len() == w.open.Len() && len(open.Without(w.open)) == 0
}

// replaced reads what bronze has received since the last call, and reports whether silver has a snapshot that began after the letters.
func (w *letterWatch) replaced(ctx context.Context) (bool, error) {
	l, err := w.index.Read(ctx, w.Config.Name, time.Now().Add(-letterInterval/2))
	if err != nil || len(l.Open.Of(w.Topic)) == 0 {
		return false, err
	}
	t, err := w.Tables.Open(ctx, w.Lake, w.Config.BronzeTable(w.Topic))
	if err != nil {
		return false, err
	}

	table := t.Cached()
	if !w.watches(l) || w.table != table.Metadata.ID { // the search waits until no more letters arrive
		*w = letterWatch{GapWatch: w.GapWatch, index: w.index, open: l.Open.Of(w.Topic), table: table.Metadata.ID}
		return false, nil
	}

	if w.covering == nil {
		if err := w.read(ctx, table); err != nil || !w.search.Covered() {
			return false, err
		}
		w.covering = table
	}

	return w.merged(ctx, table)
}

func (w *letterWatch) read(ctx context.Context, table *delta.Snapshot) (err error) {
	if w.search == nil {
		w.decoder, err = w.NewDecoder()
		if err != nil {
			return err
		}
		o := gapcheck.Options{Truncates: w.Config.SilverTruncateMode == "apply", ManyTables: layout.Of(w.Config, w.Topic).HasManyTables()}
		w.search, err = gapcheck.AfterLetters(ctx, table, w.decoder, w.open, o)
		if err != nil {
			return err
		}
	}

	return w.search.Read(ctx, table, w.decoder)
}

// merged reports whether silver has merged the snapshot, and has deleted the rows that it lacks.
// bronzeTable is the newest version of bronze.
func (w *letterWatch) merged(ctx context.Context, bronzeTable *delta.Snapshot) (bool, error) {
	// One of many tables records only the versions that have changes for it, so it may never reach the covering one.
	hasTaskPassed, err := w.hasTaskPassed(ctx, bronzeTable)
	if err != nil {
		return false, err
	}

	paths := layout.Of(w.Config, w.Topic).PossibleTablesIn(bronzeTable)
	for _, path := range paths {
		t, err := delta.Open(ctx, w.Lake, path)
		if err != nil {
			return false, err
		}
		property, _ := t.Cached().Property(table.PropKeys)
		if keys, err := table.DecodeKeys(property); err != nil || len(keys) == 0 { // a snapshot may only add to rows without a key
			return false, err
		}

		if !hasTaskPassed {
			hasPassed, err := w.hasTablePassed(ctx, t.Cached(), bronzeTable)
			if err != nil {
				return false, err
			}
			if !hasPassed {
				return false, nil
			}
		}

		if partial, err := w.hadPartialSnapshot(ctx, path); err != nil || partial {
			return false, err
		}
	}

	return len(paths) > 0, nil
}

// hasTaskPassed reports whether a task with many tables has merged all records of the covering version.
func (w *letterWatch) hasTaskPassed(ctx context.Context, bronzeTable *delta.Snapshot) (bool, error) {
	topic := layout.Of(w.Config, w.Topic)
	if !topic.HasManyTables() {
		return false, nil
	}
	merged, err := topic.MergedOffsets(ctx, bronzeTable)
	if err != nil {
		return false, err
	}
	return w.isCoveredBy(merged), nil
}

// hasTablePassed reports whether a silver table has merged all records of the covering version. It may have done so with an earlier
// version, since bronze also gets versions without records, for example from compaction or for new table properties.
func (w *letterWatch) hasTablePassed(ctx context.Context, table, bronzeTable *delta.Snapshot) (bool, error) {
	_, inputs, err := silver.MergedVersions(table)
	if err != nil {
		return false, err
	}
	version := inputs[bronzeTable.Table().Path()]
	if version >= w.covering.Version {
		return true, nil
	}

	merged, err := layout.Of(w.Config, w.Topic).OffsetsMergedWith(ctx, bronzeTable, version, nil)
	return w.isCoveredBy(merged), err
}

// isCoveredBy reports whether all records of the covering version are below some offsets.
func (w *letterWatch) isCoveredBy(offsets map[int32]int64) bool {
	for partition, end := range bronze.Offsets(w.covering, w.Config.Name, w.Topic) {
		if offsets[partition] < end {
			return false
		}
	}
	return len(offsets) > 0
}

// hadPartialSnapshot reports whether a snapshot was missing so many rows of a table that an operator was asked about them. Such a snapshot
// may have had a filter.
func (w *letterWatch) hadPartialSnapshot(ctx context.Context, path string) (bool, error) {
	if waiting, err := admin.Sweeps(ctx, w.Lake, path, w.Config.Name); err != nil || len(waiting) > 0 {
		return true, err
	}
	for _, err := range w.Lake.List(ctx, path+"/"+lakeformat.Sweeps, "") {
		return true, err
	}
	return false, nil
}
