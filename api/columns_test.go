package api

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// searchingLake lists columns and abandoned tables.
type searchingLake struct{ Lake }

func (searchingLake) ListColumns(_ context.Context, c cluster.Connector) ([]apitypes.Column, error) {
	return []apitypes.Column{{Sink: c.Name, Topic: "t", Name: "id", Bronze: "stored", Silver: "shown"}}, nil
}

func (searchingLake) SelectTables(_ context.Context, filter apitypes.TableFilter) ([]Table, error) {
	if !filter.Abandoned {
		return nil, nil
	}
	return []Table{{Path: "left behind"}}, nil
}

func TestColumnsAndAbandonedTablesAreListed(t *testing.T) {
	t.Parallel()

	w := newWorld(t, func(o *Options) { o.Lake = searchingLake{o.Lake} })
	w.cluster.enter("shop", map[string]string{"connector.class": "LakehouseSink", "topics": "t"}, cluster.TargetRunning)

	const columns, tables = "/sluice/v1/connectors/shop/columns", "/sluice/v1/tables"
	get := func(path string) string { return w.send("GET", path, "", "").Body.String() }

	expect.Contains(t, get(columns), `[{"sink":"shop","topic":"t","column":"id","bronze":"stored","silver":"shown"}]`)
	expect.Contains(t, get(tables+"?abandoned=true"), "left behind")
	expect.Contains(t, get(tables), "[]")
}
