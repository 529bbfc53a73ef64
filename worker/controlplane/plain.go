package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/eventstore"
)

// NotReadModel returns an error if a table is a read model of an event store. Its rows are made by a model, which Why does
// not evaluate: the store itself lists the events of a row.
func NotReadModel(ctx context.Context, lake objstore.Bucket, path, connector string) error {
	_, err := lake.Get(ctx, path+"/"+eventstore.ModelObject)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("this is a read model of the event store %s, so list the events of a row with `sluice events show %s TYPE ID` or GET "+
		"/sluice/v1/events/%s/TYPE/ID/events", connector, connector, connector)
}

// PlainConfig returns a configuration for reading the events of a table whose connector is not known: it detects
// formats and has no transforms.
func PlainConfig(connector, lakeURL string, s *delta.Snapshot) (*config.Sink, error) {
	props := map[string]string{"name": cmp.Or(connector, "sluice"), "connector.class": config.LakehouseClass, "topics": "any"}
	if s.Schema().Index(lakeformat.ColEndSequence) >= 0 {
		props["silver.scd.type"] = "2"
	}
	return config.Parse(props, config.Defaults{LakeURL: lakeURL}.ForTasks())
}
