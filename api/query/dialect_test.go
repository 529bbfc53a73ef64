package query

import (
	"net/http"
	"strings"
	"testing"

	"sluice.io/sluice/internal/sql"
)

func TestDialectOfRequest(t *testing.T) {
	t.Parallel()
	h := New(Options{Catalog: sql.Lake{Bucket: lake(t, 1)}, May: open, Dialect: sql.Postgres})
	tags := map[string]bool{}
	for _, c := range [][3]string{
		{"", "", `"n":3}`}, {"", "sluice", `"n":3.5}`}, {"?dialect=sluice", "", `"n":3.5}`}, {"?dialect=sluice", "postgres", `"n":3}`},
		{"", "oracle", "use sluice or postgres"},
	} {
		r := ask(t, h, "POST", "/sluice/v1/sql"+c[0], `{"sql": "SELECT 7 / 2 AS n", "dialect": "`+c[1]+`"}`, "Content-Type", "application/json")
		if got := text(t, r); !strings.Contains(got, c[2]) {
			t.Errorf("%q: %s", c, got)
		}
		if r.StatusCode == http.StatusOK {
			tags[r.Header.Get("ETag")] = true
		}
	}

	if len(tags) != 2 {
		t.Errorf("two dialects have the tags %v", tags)
	}
	if got := text(t, ask(t, http.HandlerFunc(h.ServeDialects), "GET", "/", "")); !strings.Contains(got, `"default":"postgres"`) {
		t.Error(got)
	}
}
