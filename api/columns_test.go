package api

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/restapi"
	"sluice.io/sluice/internal/testkit/expect"
)

// searchingLake lists columns and abandoned tables.
type searchingLake struct{ Lake }

func (searchingLake) ListColumns(_ context.Context, c ownership.Connector) ([]restapi.Column, error) {
	return []restapi.Column{{Sink: c.Name, Topic: "t", Name: "id", Bronze: "stored", Silver: "shown"}}, nil
}

func (searchingLake) TablesWithAbandoned(context.Context) ([]Table, error) {
	return []Table{{Path: "left behind"}}, nil
}

func TestColumnsAndAbandonedTablesNeedALakeThatListsThem(t *testing.T) {
	t.Parallel()

	plain, searching := newWorld(t, nil), newWorld(t, func(o *Options) { o.Lake = searchingLake{o.Lake} })
	for _, w := range []*world{plain, searching} {
		w.cluster.enter("shop", map[string]string{"connector.class": "LakehouseSink", "topics": "t"}, ownership.TargetRunning)
	}

	const columns, tables = "/sluice/v1/connectors/shop/columns", "/sluice/v1/tables"
	get := func(w *world, path string) string { return w.send("GET", path, "", "").Body.String() }

	expect.Contains(t, get(searching, columns), `[{"sink":"shop","topic":"t","column":"id","bronze":"stored","silver":"shown"}]`)
	expect.Contains(t, get(plain, columns), "404")
	expect.Contains(t, get(searching, tables+"?abandoned=true"), "left behind")
	expect.Equal(t, get(searching, tables), get(plain, tables+"?abandoned=true"))
}
