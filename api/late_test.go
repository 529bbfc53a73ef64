package api

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"testing/iotest"

	"sluice.io/sluice/api/events"
	"sluice.io/sluice/api/query"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

func TestABodyThatTimesOutIs408(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil)
	all := query.Everybody(":8083", nil)
	w.server.Queries(query.Options{
		Catalog: sql.Lake{Bucket: mem.New("lake")},
		May:     all,
		Tables:  func(context.Context) ([]string, error) { return nil, nil },
	})
	w.server.Events(events.Options{Store: onDemandStore{}})

	for _, path := range []string{"/connectors", "/sluice/v1/sql", "/graphql", events.Prefix + "crm/a/1/commands/C"} {
		r := httptest.NewRequest(http.MethodPost, path, iotest.ErrReader(&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}))
		r.Header.Set("Content-Type", "application/json")
		got := httptest.NewRecorder()
		w.server.ServeHTTP(got, r)
		if got.Code != http.StatusRequestTimeout {
			t.Errorf("%s: %d %s", path, got.Code, got.Body)
		}
	}
}
