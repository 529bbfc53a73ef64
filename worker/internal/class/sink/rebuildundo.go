package sink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/lakenames"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
	"sluice.io/sluice/worker/silver/admin"
)

// undoObject is in the folder of a table that was given settings for a rebuild, so that a cancellation can take them back.
const (
	undoObject  = lakenames.RebuildUndo
	undoVersion = 1
)

// undo is the content of the undoObject.
type undo struct {
	Version   int    `json:"version"`
	Connector string `json:"connector"`
	// Rebuilds is the number of rebuilds that the table had had. The settings stay once another one has replaced its rows.
	Rebuilds int                `json:"rebuilds"`
	Settings rebuildlog.Changes `json:"settings"`
}

// readUndo returns the changes that a connector has made for a rebuild that has not replaced the table, as far as they are still in force.
func readUndo(ctx context.Context, table *delta.Snapshot, c ownership.Connector) (rebuildlog.Changes, error) {
	key := table.Table().Path() + "/" + undoObject
	text, err := table.Table().Bucket().Get(ctx, key)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}

	var u undo
	if json.Unmarshal(text, &u) != nil || u.Version != undoVersion || u.Connector != c.Name || u.Rebuilds != admin.Rebuilds(table) {
		return rebuildlog.Changes{}, nil
	}

	maps.DeleteFunc(u.Settings, func(name string, _ rebuildlog.Change) bool {
		return !config.Overridable(config.PlainKey(name)) && !config.ShapesIcebergTables(name)
	})
	return u.Settings.InForce(c.Config), nil
}

// saveUndo records the values that a patch replaces. Secrets are left out, since the lake has other readers than the configuration.
func saveUndo(ctx context.Context, table *delta.Snapshot, c ownership.Connector, patch rebuild.Patch) error {
	changes, err := readUndo(ctx, table, c)
	if err != nil {
		return err
	}

	changes.Add(c.Config, patch)
	maps.DeleteFunc(changes, hasSecret)

	text, err := json.Marshal(undo{Version: undoVersion, Connector: c.Name, Rebuilds: admin.Rebuilds(table), Settings: changes})
	if err != nil {
		return err
	}
	return table.Table().Bucket().Put(ctx, table.Table().Path()+"/"+undoObject, text)
}

func hasSecret(name string, c rebuildlog.Change) bool {
	return isSecret(name, c.Before) || isSecret(name, c.After)
}

func isSecret(name string, value *string) bool {
	return value != nil && config.Hide(name, *value) != *value
}

// undoSettings takes back the settings of a rebuild that has not replaced the table, and returns their names.
func undoSettings(ctx context.Context, table *delta.Snapshot, c ownership.Connector, to rebuild.Configurer) ([]string, error) {
	now, err := table.Table().Snapshot(ctx) // the rebuild may just have ended
	if err != nil {
		return nil, err
	}
	changes, err := readUndo(ctx, now, c)
	if err != nil || len(changes) == 0 {
		return nil, err
	}

	patch := changes.Revert()
	if err := to.Validate(ctx, c.Name, patch); err != nil {
		return nil, err
	}
	if err := to.Store(ctx, c.Name, patch); err != nil {
		return nil, err
	}

	err = rebuildlog.Edit(ctx, table.Table(), func(properties rebuildlog.Properties) { properties.SetDeferred(nil) })
	return slices.Sorted(maps.Keys(patch)), errors.Join(err, table.Table().Bucket().Delete(ctx, table.Table().Path()+"/"+undoObject))
}
