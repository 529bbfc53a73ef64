package rebuild

import (
	"context"
	"errors"
	"maps"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// formerSettingsObject lets a cancellation take back the properties of a rebuild that has no restore point: one of a table with changing
// rows, or one that release 0.8 has begun. It is in the directory of the table.
const (
	formerSettingsObject = lakeformat.RebuildUndo
)

// formerSettings is the content of the formerSettingsObject.
type formerSettings struct {
	Version   int    `json:"version"`
	Connector string `json:"connector"`
	// Rebuilds is the number of rebuilds that the table had had. The settings stay once another one has replaced its rows.
	Rebuilds int                `json:"rebuilds"`
	Settings rebuildlog.Changes `json:"settings"`
}

// readFormerSettings returns the changes for a rebuild that has not replaced the table, as far as they are still in force.
func readFormerSettings(ctx context.Context, table *delta.Snapshot, c cluster.Connector) (rebuildlog.Changes, error) {
	changes, err := readChanges(ctx, table.Table(), c.Name, admin.Rebuilds(table))
	return changes.InForce(c.Config), err
}

// readChanges returns the changes that a connector has made for the rebuild of a table that had had some others.
func readChanges(ctx context.Context, t *delta.Table, connector string, rebuilds int) (rebuildlog.Changes, error) {
	stored, err := lakejson.Find[formerSettings](ctx, lakejson.FormerSettings, t.Bucket(), t.Path()+"/"+formerSettingsObject)
	if stored == nil || stored.Connector != connector || stored.Rebuilds != rebuilds {
		return nil, err
	}

	maps.DeleteFunc(stored.Settings, func(name string, _ rebuildlog.Change) bool { return !restorepoint.IsOfTables(name) })
	return stored.Settings, nil
}

// saveFormerSettings records the values that a patch replaces. Secrets are left out, since others can read the lake.
func saveFormerSettings(ctx context.Context, table *delta.Snapshot, c cluster.Connector, patch apitypes.ConfigPatch) error {
	changes, err := readFormerSettings(ctx, table, c)
	if err != nil {
		return err
	}

	changes.Add(c.Config, patch)
	maps.DeleteFunc(changes, hasSecret)

	former := formerSettings{Version: lakejson.FormerSettings.Version, Connector: c.Name, Rebuilds: admin.Rebuilds(table), Settings: changes}
	return lakejson.FormerSettings.Write(ctx, table.Table().Bucket(), table.Table().Path()+"/"+formerSettingsObject, former)
}

func hasSecret(name string, c rebuildlog.Change) bool {
	return isSecret(name, c.Before) || isSecret(name, c.After)
}

func isSecret(name string, value *string) bool {
	return value != nil && config.Hide(name, *value) != *value
}

// revertSettings takes back the settings of a rebuild that has not replaced the table, and returns that patch.
func revertSettings(ctx context.Context, table *delta.Snapshot, c cluster.Connector, to apitypes.Configurer) (apitypes.ConfigPatch, error) {
	t := table.Table()
	now, err := t.Snapshot(ctx) // the rebuild may just have ended
	if err != nil {
		return nil, err
	}
	changes, err := readFormerSettings(ctx, now, c)
	if len(changes) == 0 {
		return nil, err
	}

	patch := changes.Revert()
	if err := applyPatch(ctx, to, c.Name, patch); err != nil {
		return nil, err
	}

	err = rebuildlog.Edit(ctx, t, func(properties rebuildlog.Properties) { properties.SetDeferred(nil) })
	return patch, errors.Join(err, t.Bucket().Delete(ctx, t.Path()+"/"+formerSettingsObject))
}
