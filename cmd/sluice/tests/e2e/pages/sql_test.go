//go:build real

package pages

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/proc"
)

// createGold keeps the query of the SQL page as the table gold.NAME. It returns when the connector exists; the table follows.
func createGold(t *testing.T, p *browser.Page, name string) {
	t.Helper()
	click(t, p, "Keep as a gold table…")
	p.Wait(t, `/gets the columns/.test(document.querySelector("dialog[open] .verdict")?.textContent)`)
	fill(t, p, "dialog[open] [name=name]", name)
	click(t, p, "Create")
	p.Wait(t, button("Open the connector"))
}

// addTile adds what the SQL page shows to a dashboard, which is created if there is none of that name. The page then has the link
// "Open the dashboard".
func addTile(t *testing.T, p *browser.Page, dashboard, title string) {
	t.Helper()
	click(t, p, "Add to a dashboard…")
	fill(t, p, "dialog[open] [name=title]", title)
	var isNew bool
	p.Eval(t, fmt.Sprintf(`{
		const list = document.querySelector("dialog[open] [name=dashboard]");
		if (list) {
			list.value = [...list.options].some((o) => o.value === %[1]q) ? %[1]q : "";
			list.dispatchEvent(new Event("change"));
		}
		!list?.value
	}`, dashboard), &isNew)

	if isNew {
		fill(t, p, "dialog[open] [name=name]", dashboard)
	}
	click(t, p, "Add")
	p.Wait(t, `!document.querySelector("dialog") && `+button("Open the dashboard"))
}

// choose picks an option of a list.
func choose(t *testing.T, p *browser.Page, selector, value string) {
	t.Helper()
	p.Wait(t, fmt.Sprintf("document.querySelector(%q)?.checkVisibility()", selector))
	p.Eval(t, fmt.Sprintf(`{ const e = document.querySelector(%q); e.value = %q; e.dispatchEvent(new Event("change")); }`, selector, value),
		nil)
}

// texts is an expression for the texts of all elements that a selector finds, with | between them.
func texts(selector string) string {
	return fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).join("|")`, selector)
}

// fromQueryToTile writes a query over the shop with the keyboard, and keeps it as a gold table and as a tile.
func fromQueryToTile(t *testing.T, b *browser.Browser, base string) {
	const offered = `document.querySelector(".offers:not([hidden]) [aria-selected=true] span")?.textContent === `
	const query = `SELECT status, count(*) AS orders, sum(total) AS revenue FROM silver.shop.public.orders GROUP BY status`
	proc.Eventually(t, longest, "the shop has its tables", func() (bool, string) {
		resp, err := http.Get(base + "/sluice/v1/sql?sql=SHOW+TABLES")
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body) // a part of it names fewer tables
		all := string(text)
		return strings.Contains(all, "gold.revenue") && strings.Contains(all, "silver.shop.public.orders"), all
	})

	p := visit(t, b, base+"/sql")
	p.Wait(t, `document.activeElement.matches("textarea")`)
	p.Type(t, `SELECT status, count(*) AS orders, sum(total) AS revenue FROM orders`)
	p.Wait(t, offered+`"silver.shop.public.orders"`)
	p.Press(t, "Tab")
	p.Type(t, " GROUP BY sta")
	p.Wait(t, offered+`"status"`)
	p.Press(t, "Tab")
	p.Wait(t, fmt.Sprintf(`document.activeElement.value === %q`, query))
	p.Wait(t, texts(".sql-keyword")+` === "SELECT|AS|AS|FROM|GROUP|BY"`)
	p.Press(t, "Tab", "Enter") // without offers, Tab leaves the editor for Run
	click(t, p, "Bars")
	p.Wait(t, texts(".picture .key")+` === "orders (right axis)|revenue" && document.querySelector(".picture canvas")`)
	p.Wait(t, fmt.Sprintf(`%s === %q`, texts(".side .query code"), query))
	shots(t, p, "sql")
	sound(t, p, base)

	p.Eval(t, `document.querySelector("textarea").focus()`, nil)
	p.Type(t, " ORDER BY revenue DESC") // which the tile keeps, and the gold table cannot have
	createGold(t, p, "by_status")
	addTile(t, p, "mine", "By status")
	defer declare(t, http.MethodDelete, base, "mine", "")
	click(t, p, "Table")
	addTile(t, p, "mine", "Its rows")
	click(t, p, "Open the dashboard")
	p.Wait(t, texts(".tile h2")+` === "By status|Its rows" && document.querySelectorAll(".tile .key").length === 2`)

	click(t, p, "Edit")
	click(t, p, "Change")
	choose(t, p, "dialog[open] [name=width]", "3")
	choose(t, p, "dialog[open] [name=place]", "1")
	click(t, p, "Save")
	p.Wait(t, texts(".tile h2")+` === "Its rows|By status"`)
	p.Wait(t, `Math.round(document.querySelector(".board").offsetWidth / document.querySelector(".tile.bar").offsetWidth) === 4`)

	click(t, p, "Change")
	click(t, p, "Remove the tile")
	p.Wait(t, says("[aria-labelledby=confirm]", "This deletes Its rows with its query"))
	press(t, p, "dialog[open] [value=yes]")
	p.Wait(t, texts(".tile h2")+` === "By status"`)

	// Characters outside the first plane, and $from, have other lengths for the node than for the page.
	p.Go(t, base+"/sql?sql="+url.QueryEscape("SELECT '🍵', $from,\n  nothing FROM gold.revenue"))
	p.Wait(t, texts(".editor .wrong")+` === "nothing" && /^Line 2: /.test(document.querySelector("#fault").textContent)`)
}

// measuresAndRanges checks that a dashboard shows all of a result or says what it does not show, and what a time range changes.
func measuresAndRanges(t *testing.T, b *browser.Browser, base string) {
	const days = "SELECT now() - INTERVAL 1 HOUR AS t, 1 AS a, 2 AS b UNION ALL SELECT now() - INTERVAL 3 DAY, 3, 4"
	declare(t, http.MethodPut, base, "ranges", `title: Ranges
range: 24h
tiles:
- {chart: number, sql: "SELECT sum(a) AS a, sum(b) AS b FROM (`+days+`) d WHERE t >= $from"}
- {chart: line, sql: "SELECT * FROM (`+days+`) d WHERE a = 3"}
- {chart: bar, sql: "SELECT 'x' AS name, 1 AS n UNION ALL SELECT 'x', 2"}`)
	defer declare(t, http.MethodDelete, base, "ranges", "")

	p := visit(t, b, base+"/dashboards/ranges")
	p.Wait(t, texts(".number .body p")+` === "1|b 2" && `+texts(".line .nothing")+` === "No rows in this time range"`)
	p.Wait(t, `/^Ignores the time range.One row not drawn/.test(`+texts(".bar .omitted, .bar .apart:not([hidden])")+`)`)
	choose(t, p, "select.range", "7d")
	p.Wait(t, texts(".number .body p")+` === "4|b 6" && `+texts(".line .key")+` === "a|b" && location.search === "?range=7d"`)
}
