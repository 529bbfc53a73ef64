package eventstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/eventtable"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

// appendBronze appends all partitions to bronze, like those of any topic.
func (c *connector) appendBronze(t *class.Task) error {
	cfg, err := c.Sink(c.agreed.Config, "", c.defaults)
	if err != nil {
		return tableio.Permanent(err)
	}
	var all []int32
	for p := range c.Partitions {
		all = append(all, p)
	}
	return t.Host.Append(cfg, all)
}

// open returns the configuration and the lake of a table task.
func (c *connector) open(ctx context.Context, t *class.Task) (*config.Sink, objstore.Bucket, error) {
	cfg, err := c.Sink(c.agreed.Config, t.ID.Table, c.defaults)
	if err != nil {
		return nil, nil, tableio.Permanent(err)
	}
	lake, err := t.Host.Lake(ctx, cfg.LakeURL)
	return cfg, lake, err
}

// mergeReadModels merges the events in bronze into the read models, or into their histories.
func (c *connector) mergeReadModels(ctx context.Context, t *class.Task) error {
	cfg, lake, err := c.open(ctx, t)
	if err != nil {
		return err
	}
	if err := renewReadModels(ctx, t, c.EventStore, cfg, lake); err != nil {
		return err
	}
	return t.Host.Merge(cfg, lifecycle.Automatic)
}

// ModelObject is in the folder of a read model, and has the hash of the expressions that its rows are made by.
const ModelObject = lakeformat.Model

// renewReadModels rebuilds the tables whose rows were computed by other expressions than those in the current model,
// since new events on old rows would match neither. The old rows remain readable until the new ones are complete.
func renewReadModels(ctx context.Context, t *class.Task, s *config.EventStore, cfg *config.Sink, lake objstore.Bucket) error {
	for _, name := range s.Model.Tables() {
		path, hash := config.ResolvePath(cfg.SilverPath, s.Topic, &connectors.Source{Table: name}, s.Name), s.Model.Hash(name)
		made, err := lake.Get(ctx, path+"/"+ModelObject)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
		if string(made) == hash {
			continue
		}

		table, err := snapshot(ctx, lake, path)
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			return err
		}

		if err == nil {
			if err := mayReplace(table, s.Name, len(made) > 0); err != nil {
				return tableio.Permanent(fmt.Errorf("%w and restart the event store", err))
			}

			if _, err := admin.BeginRebuild(ctx, lake, path, nil); err != nil {
				return err
			}
			t.Log.Info("the model has changed: rebuilding the read model", "table", path)
		}

		if err := lake.Put(ctx, path+"/"+ModelObject, []byte(hash)); err != nil {
			return fmt.Errorf("record the model of %s: %w", path, err)
		}
	}

	return nil
}

// snapshot returns the newest version of a table, or an error that wraps delta.ErrNotTable.
func snapshot(ctx context.Context, lake objstore.Bucket, path string) (*delta.Snapshot, error) {
	t, err := delta.Open(ctx, lake, path)
	if err != nil {
		return nil, err
	}
	return t.Snapshot(ctx)
}

// mayReplace returns an error unless a table is a read model of the named store, or has never been used. marked says that its folder
// has a ModelObject. The writer alone does not tell, since a deleted sink may have had the same name.
func mayReplace(s *delta.Snapshot, name string, marked bool) error {
	used := s.NumFiles() > 0
	for range s.Txns() {
		used = true
	}

	writers, _ := admin.Writers(s) // none, unless it is a silver table
	if !used || (slices.Contains(writers, name) && (marked || s.Schema().Index(events.ColumnID) >= 0)) {
		return nil
	}
	return fmt.Errorf("the lake already contains a table %s, and it is not a read model of %s, which would replace its rows and columns: "+
		"move that directory elsewhere", s.Table().Path(), name)
}

// checkTables returns a problem if the events or a new read model would replace another table. The unread paths are left to the task.
func (c *connector) checkTables(ctx context.Context, n class.Node) (taken []config.Problem, unread []string) {
	read := func(path string) *delta.Snapshot {
		table, err := n.Snapshot(ctx, c.LakeURL, path)
		if err != nil && !errors.Is(err, delta.ErrNotTable) {
			unread = append(unread, path)
		}
		return table
	}

	if table := read(c.Path); table != nil {
		if err := eventtable.MayAppend(table); err != nil {
			return []config.Problem{{Key: "events.path", Reason: err.Error()}}, nil
		}
	}

	for _, template := range c.ReadModels() {
		for _, name := range c.Model.Tables() {
			path := config.ResolvePath(template, c.Topic, &connectors.Source{Table: name}, c.Name)
			table := read(path)
			if table == nil {
				continue
			}

			switch _, err := table.Table().Bucket().Get(ctx, table.Table().Path()+"/"+ModelObject); {
			case errors.Is(err, objstore.ErrNotFound):
				if err := mayReplace(table, c.Name, false); err != nil {
					return []config.Problem{{Key: "name", Reason: err.Error() + ", or give the event store a different name"}}, nil
				}
			case err != nil:
				unread = append(unread, path)
			}
		}
	}

	return nil, unread
}
