package api

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

// recordingRebuilder remembers the requests that reach it, and answers with a configuration that has a secret.
type recordingRebuilder struct {
	Lake
	requests []apitypes.RebuildRequest
}

func (l *recordingRebuilder) RebuildTable(_ context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	l.requests = append(l.requests, r)
	return apitypes.RebuildAnswer{Connector: "shop", Config: map[string]string{"topics": "orders", "database.password": "hunter2"}}, nil
}

func (l *recordingRebuilder) CancelRebuild(ctx context.Context, r apitypes.RebuildRequest) (apitypes.RebuildAnswer, error) {
	return l.RebuildTable(ctx, r)
}

func TestReadersPreviewButDoNotRebuild(t *testing.T) {
	t.Parallel()
	const settings = `{"settings": {"silver.keys": "id"}}`
	for _, c := range []struct {
		name, caller, method, route, body string
		status                            int
		seesSecret                        bool
	}{
		{"a reader previews", "looks", "POST", "preview", settings, 200, false},
		{"an operator previews", "works", "POST", "preview", settings, 200, true},
		{"a reader names a secret of the node", "looks", "POST", "preview", `{"settings": {"silver.keys": "${env:HOME}"}}`, 403, false},
		{"a reader rebuilds", "looks", "POST", "rebuild", settings, 403, false},
		{"a reader cancels", "looks", "DELETE", "rebuild", "", 403, false},
		{"an operator rebuilds", "works", "POST", "rebuild", settings, 202, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			lake := &recordingRebuilder{}
			w := newWorld(t, func(o *Options) {
				lake.Lake = o.Lake
				o.Lake = lake
			})
			guard, _ := guardOf(t, "looks works", "roles: {reader: [looks], operator: [works]}")
			w.server.Protect(guard, nil)

			got := w.send(c.method, "/sluice/v1/tables/silver%2Forders/"+c.route, c.body, "Authorization: Bearer "+c.caller)
			if got.Code != c.status || strings.Contains(got.Body.String(), "hunter2") != c.seesSecret {
				t.Fatalf("got %d %s, want %d (with the secret: %t)", got.Code, got.Body, c.status, c.seesSecret)
			}
			if accepted := c.status < 300; accepted != (len(lake.requests) == 1) {
				t.Fatalf("the lake got the requests %+v", lake.requests)
			}

			for _, r := range lake.requests {
				if r.Preview != (c.route == "preview") || r.Table != "silver/orders" {
					t.Errorf("the lake got the request %+v", r)
				}
			}
		})
	}
}

func TestACancellationNamesItsTableInTheURL(t *testing.T) {
	t.Parallel()

	lake := &recordingRebuilder{}
	w := newWorld(t, func(o *Options) {
		lake.Lake = o.Lake
		o.Lake = lake
	})

	w.send("DELETE", "/sluice/v1/tables/silver%2Ft/rebuild?lake=other&table_id=uuid&connector=shop", "", "")
	want := apitypes.RebuildRequest{Table: "silver/t", Lake: "other", TableID: "uuid", Connector: "shop", Config: configurer{s: w.server}}
	expect.Equal(t, lake.requests, []apitypes.RebuildRequest{want})
}
