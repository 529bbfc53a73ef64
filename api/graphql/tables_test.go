package graphql

import (
	"net/http/httptest"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/sql"
)

func TestRequestReadsOneState(t *testing.T) {
	t.Parallel()
	server, add := shop(t)
	h := server.Config.Handler.(*Handler)
	sink := statetest.New(t, h.Catalog.(sql.Lake).Bucket, "shop")
	h.States = sql.NewStates(sink.Stores)
	sink.Publish(sink.Capture("silver/shop.public.orders"))
	add(4, "NEW")

	const fields = "shop_public_orders_aggregate { aggregate { count } } shop_public_orders_by_pk(id: 4) { id }"
	for _, c := range []struct{ path, more, count, row, state string }{
		{"/", "", `"count":3`, `_by_pk":null`, "1 "},
		{"/", "__schema { queryType { name } }", `"count":3`, `_by_pk":null`, "1 "},
		{"/?latest=true", "", `"count":4`, `"id":4`, "none"},
	} {
		r := httptest.NewRequest("POST", c.path, strings.NewReader(`{"query": "{ `+fields+" "+c.more+` }"}`))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		got, state := w.Body.String(), w.Header().Get("Sluice-State")
		if !strings.Contains(got, c.count) || !strings.Contains(got, c.row) || !strings.HasPrefix(state, c.state) {
			t.Errorf("%+v: %s at state %s", c, got, state)
		}
	}
}
