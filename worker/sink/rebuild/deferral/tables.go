package deferral

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/tableio"
)

// Tables has the tables of a topic that keep a former configuration, by path. It never changes.
type Tables map[string]Table

// Table is one of those.
type Table struct {
	// Config is the former configuration of the topic. Tables that defer the same changes share it.
	Config   *config.Sink
	settings restorepoint.Settings
	// identity is the restorepoint.IdentityOf the old table.
	identity string
	// log is nil if the topic has many tables. They are then not opened, and watched together.
	log   *delta.Table
	watch *watch
}

// watch follows the record of a topic with many tables.
type watch struct {
	status restorepoint.Status
	// hasNewFilter reports whether the rebuild changes silver.filter.
	hasNewFilter bool
	// replaced is the path of a table that a writer has found replaced, or nil.
	replaced atomic.Pointer[string]
}

// Find is Begin for a partition task, which needs no restore point if it only writes bronze.
func (s Sink) Find(ctx context.Context, lake objstore.Bucket, topic string) (Tables, error) {
	if layout.Of(s.Config, topic).HasRawRecords() {
		return Tables{}, nil
	}

	_, tables, err := s.Begin(ctx, lake, topic)
	return tables, err
}

// Begin must precede a task's first change of the topic's silver tables. It records the restore point if the properties are new, and
// returns the tables that do not get them yet.
func (s Sink) Begin(ctx context.Context, lake objstore.Bucket, topic string) (*restorepoint.Status, Tables, error) {
	status, err := s.Topic(lake, topic).Read(ctx)
	if err != nil {
		return nil, nil, err
	}

	found := Tables{}
	if !layout.Of(s.Config, topic).HasRawRecords() {
		if err := s.addOpened(ctx, found, status); err != nil {
			return nil, nil, err
		}
		s.addWatched(found, status)
	}

	kept := map[string]restorepoint.Settings{}
	for path, table := range found {
		kept[path] = table.settings
	}
	return status, found, status.Note(ctx, kept)
}

// addOpened adds the topic's only table, or those of its many that release 0.8 has listed, if they defer changes.
func (s Sink) addOpened(ctx context.Context, found Tables, status *restorepoint.Status) error {
	paths := layout.Of(s.Config, status.Name).TablesIn(nil)
	if status.Log != nil {
		for txn := range status.Log.Cached().Txns() {
			if path, ok := strings.CutPrefix(txn.AppID, lakeformat.TxnDeferred); ok {
				paths = append(paths, path)
			}
		}
	}

	for _, path := range paths {
		table, err := layout.In(ctx, status.Lake)(path)
		if tableio.Transient(err) { // Its writer reports any other error.
			return err
		}
		if table == nil {
			continue
		}

		changes, identity := rebuildlog.Of(table).Deferred(), restorepoint.IdentityOf(table)
		if waiting, _ := status.Awaits(path); waiting.Defers && waiting.Identity == identity {
			changes = status.Rebuild.Changes
		}
		if former := s.Without(changes, table, []string{status.Name}); former != nil {
			settings := restorepoint.SettingsOf(s.revert(changes).Props, status.Name)
			found[path] = Table{Config: former, settings: settings, identity: identity, log: table.Table()}
		}
	}

	return nil
}

// addWatched adds those of a topic's many tables that wait for its rebuild.
func (s Sink) addWatched(found Tables, status *restorepoint.Status) {
	if status.Rebuild == nil || !layout.Of(s.Config, status.Name).HasManyTables() {
		return
	}
	reverted := s.revert(status.Rebuild.Changes)
	if reverted == nil {
		return
	}

	topic := status.Name
	former, present := reverted.Config.ForTopics(topic), s.Config.ForTopics(topic)
	table := Table{
		Config:   former,
		settings: restorepoint.SettingsOf(reverted.Props, topic),
		watch:    &watch{status: *status, hasNewFilter: present.SilverFilter != former.SilverFilter},
	}

	for path, waiting := range status.Rebuild.Waiting {
		if waiting.Defers && canStandIn(table.Config.At(path), present.At(path), []string{topic}) {
			table.identity = waiting.Identity
			found[path] = table
		}
	}
}

// ConfigOf returns the configuration with which a topic is written to the table at a path, given its present one.
func (t Tables) ConfigOf(path string, present *config.Sink) *config.Sink {
	if table, isDeferred := t[path]; isDeferred {
		return table.Config
	}
	return present
}

// Key returns a text that is equal for Tables which write a topic in the same way.
func (t Tables) Key(topic string) string {
	var key strings.Builder
	for _, path := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintln(&key, path, t[path].identity, t[path].Config.Digest(topic))
	}
	return key.String()
}

// ErrOutdated reports that one of some Tables was replaced, so that its former configuration must no longer be used.
var ErrOutdated = errors.New("the table was rebuilt, and needs its new properties")

// Check returns ErrOutdated if a version of the table at a path shows that. s is nil if there is no table.
func (t Tables) Check(path string, s *delta.Snapshot) error {
	table, isDeferred := t[path]
	if !isDeferred || (s != nil && restorepoint.IdentityOf(s) == table.identity) {
		return nil
	}

	if table.watch != nil {
		table.watch.replaced.Store(&path)
	}
	return ErrOutdated
}

// CheckNewest is Check for the newest versions of all tables.
func (t Tables) CheckNewest(ctx context.Context) error {
	var shared *watch
	for path, table := range t {
		if table.watch != nil {
			shared = table.watch
			continue
		}

		s, err := table.log.Snapshot(ctx)
		if errors.Is(err, delta.ErrNotTable) || errors.Is(err, delta.ErrReplaced) {
			return ErrOutdated
		}
		if err != nil {
			return err
		}
		if err := t.Check(path, s); err != nil {
			return err
		}
	}

	if shared == nil {
		return nil
	}
	return t.checkRecord(ctx, shared)
}

// checkRecord is CheckNewest for the tables that are watched together.
func (t Tables) checkRecord(ctx context.Context, w *watch) error {
	status := w.status                          // Several tasks share the watch.
	if path := w.replaced.Load(); path != nil { // The table's task may have ended before it could record that.
		if err := status.Settle(ctx, *path); err != nil {
			return err
		}
	}

	offsets, err := status.Log.Snapshot(ctx)
	if err != nil {
		return err
	}

	record := restorepoint.RecordIn(offsets)
	for path, table := range t {
		if waiting, _ := record.Awaits(path); table.watch == nil || waiting.Identity == table.identity {
			continue
		}

		// A cancellation also ends the wait. A writer that has not learnt of it must not start over, since it has the cancelled properties.
		newest, err := layout.In(ctx, status.Lake)(path)
		if err != nil {
			return err
		}
		if err := t.Check(path, newest); err != nil {
			return err
		}
	}

	return nil
}
