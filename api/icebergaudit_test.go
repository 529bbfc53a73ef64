package api

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// The catalog tells a caller that a forbidden table does not exist, but the audit log records the refusal.
func TestIcebergRefusalsAreAudited(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	for _, path := range []string{"silver/orders", "silver/salaries", "gold/closed"} {
		if _, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc}); err != nil {
			t.Fatal(err)
		}
	}

	var audit bytes.Buffer
	w := newWorld(t, nil)
	g, _ := guardOf(t, "ana", "roles: {reader: ['*']}\ndata: {silver/orders: [ana]}")
	w.server.Protect(g, slog.New(slog.NewTextHandler(&audit, nil)))
	w.server.Iceberg(icebergLake{b, sql.NewTables(func(context.Context) (objstore.Bucket, error) { return b, nil })}, nil, time.Hour)

	for _, c := range []struct {
		method, path     string
		status, refusals int
	}{
		{"GET", "/silver/tables/salaries", 404, 1},
		{"HEAD", "/silver/tables/salaries", 404, 1},
		{"GET", "/gold/tables", 404, 1},
		{"DELETE", "/silver/tables/orders", 403, 1},
		{"GET", "/silver/tables/orders", 200, 0},
		{"GET", "/silver/tables/missing", 404, 0},
		{"GET", "/missing/tables", 404, 0},
		{"GET", "/silver/tables", 200, 0},
	} {
		audit.Reset()
		r := w.send(c.method, "/iceberg/v1/namespaces"+c.path, "", "Authorization: Bearer ana")
		if r.Code != c.status || strings.Count(audit.String(), "msg=refused caller=ana") != c.refusals {
			t.Errorf("%s %s: status %d, audit log %q", c.method, c.path, r.Code, audit.String())
		}
	}
}
