//go:build real

package pages

import (
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
)

// TestManyPages opens more pages than a browser has connections to a node. All of them must load and stay current.
func TestManyPages(t *testing.T) {
	base, start := cluster(t, broker.Start(t))
	up(t, base, start())
	b := browser.Start(t)
	var pages []*browser.Page
	for range 7 {
		p := b.Open(t, "about:blank", browser.Look{})
		p.KeepVisible(t)
		p.Go(t, base+"/console")
		p.Wait(t, says("main", "No connectors yet"))
		pages = append(pages, p)
	}

	pages[0].Eval(t, `fetch("/connectors/late/config", {method: "PUT", headers: {"Content-Type": "application/json"},
		body: JSON.stringify({"connector.class": "LakehouseSink", topics: "orders"})}).then((r) => r.status)`, nil)
	for _, p := range pages {
		p.Wait(t, "!document.hidden && "+says("td.name", "^late")+" && "+says(".head .badge", "Live"))
	}
	t.Run("labels", func(t *testing.T) { checkLabels(t, pages[0]) })
}

// checkLabels calls the functions that shorten names and label time axes.
func checkLabels(t *testing.T, p *browser.Page) {
	at := func(dates string) string { return "[" + dates + `].map((d) => new Date(d + "Z") / 1000)` }
	for _, x := range []struct{ module, call, want string }{
		{"names", `commonPrefix(["shop.public.orders", "shop.public.order_lines"])`, "shop.public."},
		{"names", `commonPrefix(["shop.public.orders", "shop.public2.orders"])`, "shop."},
		{"names", `commonPrefix(["shop.public.orders"])`, "shop.public."},
		{"names", `commonPrefix(["shop.orders", "shop.orders.archive"])`, "shop."},
		{"names", `commonPrefix(["eu.orders.v1", "eu.orders.v2"])`, "eu."},
		{"names", `commonPrefix(["orders", "shop.orders"])`, ""},
		{"names", `commonPrefix([])`, ""},
		{"chart", `times(` + at(`"2025-11-01T00:00", "2025-12-01T00:00", "2026-01-01T00:00"`) + `, 30 * 86400)`, "Nov\n2025,Dec,Jan\n2026"},
		{"chart", `times(` + at(`"2025-12-30T00:00", "2025-12-31T00:00"`) + `, 86400)`, "Dec 30\n2025,Dec 31"},
		{"chart", `times(` + at(`"2025-12-31T22:00", "2025-12-31T23:00", "2026-01-01T00:00"`) + `, 3600)`,
			"22:00\nDec 31, 2025,23:00,00:00\nJan 1, 2026"},
	} {
		var got string
		p.Eval(t, fmt.Sprintf(`import("/assets/%s.js").then((m) => String(m.%s))`, x.module, x.call), &got)
		if got != x.want {
			t.Errorf("%s is %q, want %q", x.call, got, x.want)
		}
	}
}
