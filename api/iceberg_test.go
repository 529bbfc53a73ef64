package api

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql"
)

type icebergLake struct {
	bucket objstore.Bucket
	tables *sql.Tables
}

func (l icebergLake) Names(ctx context.Context, _ time.Duration) (map[lakeformat.CatalogName]string, error) {
	paths, err := delta.FindOutermost(ctx, l.bucket)
	if err != nil {
		return nil, err
	}
	return lakeformat.AssignCatalogNames(paths, nil)
}

func (l icebergLake) Open(ctx context.Context, path string) (*delta.Table, error) {
	return l.tables.Table(ctx, []string{path})
}

func (icebergLake) Root(context.Context) (string, error) { return "s3://lake", nil }

func (icebergLake) ClientDefaults() map[string]string {
	return map[string]string{"s3.endpoint": "http://minio:9000"}
}

func TestIcebergCatalog(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	create := func(path, column string) {
		sc := schema.Schema{Fields: []schema.Field{{Name: column, Type: schema.Of(schema.Long), Nullable: true}}}
		if _, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc}); err != nil {
			t.Fatal(err)
		}
	}

	for _, path := range []string{"silver/shop.orders", "silver/shop.orders/_anew/1", "silver/shop.orders.x", "silver/salaries",
		"gold/closed"} {
		create(path, "id")
	}

	w := newWorld(t, nil)
	g, _ := guardOf(t, "ana", "roles: {reader: ['*']}\ndata: {silver/shop.*: [ana]}")
	w.server.Protect(g, slog.New(slog.DiscardHandler))
	w.server.Iceberg(icebergLake{b, sql.NewTables(func(context.Context) (objstore.Bucket, error) { return b, nil })}, nil, time.Hour)
	check := func(request, token string, status int, want string) {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		r := w.send(method, "/iceberg/v1"+path, "", "Authorization: Bearer "+token)
		if r.Code != status || !strings.Contains(r.Body.String(), want) {
			t.Errorf("%s: %d %s", request, r.Code, r.Body)
		}
	}

	const orders = "/namespaces/silver/tables/shop_orders"
	check("HEAD "+orders, "ana", 204, "")
	for info := range b.List(t.Context(), "silver/shop.orders/_iceberg/", "") {
		t.Errorf("HEAD wrote %s", info.Key)
	}

	check("GET /config?warehouse=x", "ana", 200, `"GET /v1/{prefix}/namespaces"`)
	check("GET /config", "ana", 200, `"defaults":{"s3.endpoint":"http://minio:9000"}`)
	check("GET /namespaces", "ana", 200, `{"namespaces":[["silver"]]}`)
	check("GET /namespaces?parent=silver", "ana", 200, `{"namespaces":[]}`)
	check("GET /namespaces/silver/", "ana", 200, `"namespace":["silver"]`)
	check("GET /namespaces/silver/tables", "ana", 200,
		`[{"name":"shop_orders","namespace":["silver"]},{"name":"shop_orders_x","namespace":["silver"]}]`)
	check("GET "+orders+"?snapshots=all", "ana", 200, `"metadata-location":"s3://lake/silver/shop.orders/_iceberg/metadata/v1.metadata.json"`)
	check("GET /namespaces/gold/tables", "ana", 404, "NoSuchNamespaceException")
	check("GET /namespaces/silver/tables/salaries", "ana", 404, "NoSuchTableException")
	check("DELETE "+orders+"?purgeRequested=true", "ana", 403, `"type":"ForbiddenException"`)
	check("GET "+orders, "nobody", 401, `"type":"NotAuthorizedException"`)

	if err := b.Delete(t.Context(), "silver/shop.orders/_delta_log/00000000000000000000.json"); err != nil {
		t.Fatal(err)
	}
	create("silver/shop.orders", "other")
	check("GET "+orders, "ana", 200, `"name":"other"`)
}
