package query

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/api/internal/consistency"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
)

func TestAnswersShowAState(t *testing.T) {
	t.Parallel()
	b := lake(t, 3)
	sink := statetest.New(t, b, "shop")
	state := sink.Capture("silver/a.b")
	state.Time = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	sink.Publish(state)
	table, err := delta.Open(t.Context(), b, "silver/a.b")
	if err != nil {
		t.Fatal(err)
	}

	addNumbers(t, table, 4, 5)
	h := New(Options{Catalog: sql.Lake{Bucket: b}, May: open, States: sql.NewStates(sink.Stores)})
	count := "/sluice/v1/sql?sql=" + url.QueryEscape(countQuery)

	const last, label = "/rest/v1/a.b?id=gt.1&order=id.desc&limit=1", "1 2026-01-31T12:00:00Z"
	for _, c := range []struct {
		handler                  http.Handler
		path, want, state, total string
	}{
		{h, count, `"n":3`, label, ""},
		{h, count + "&latest=false", `"n":3`, label, ""},
		{h, count + "&latest=true", `"n":5`, "none", ""},
		{h, count + "&latest=yes", "use true or false", "", ""},
		{h.REST(), last, `"id":3`, label, "0-0/2"},
		{h.REST(), last + "&latest=true", `"id":5`, "none", "0-0/4"},
		{h.REST(), last + "&latest=is.true", "no column", "", ""},
	} {
		r := ask(t, c.handler, "GET", c.path, "", "Prefer", "count=exact")
		if got := text(t, r); !strings.Contains(got, c.want) || r.Header.Get(consistency.StateHeader) != c.state ||
			r.Header.Get("Content-Range") != c.total || r.Header.Get(consistency.WarningHeader) != "" {
			t.Errorf("%s: %s %v", c.path, got, r.Header)
		}
	}

	sink.Publish(sink.Capture(), "silver/a.b")
	if r := ask(t, h, "GET", count, ""); !strings.Contains(r.Header.Get(consistency.WarningHeader), "silver/a.b is missing") {
		t.Errorf("at an earlier state: %v", r.Header)
	}
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	if e := events(t, server, count)(); !strings.Contains(e["data"], `"n":3`) {
		t.Errorf("a live query: %v", e)
	}
}
