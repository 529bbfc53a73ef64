//go:build real

package pages

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// cluster prepares a node with a broker in this process. It returns the address of the node, and a function that starts
// or restarts it.
func cluster(t *testing.T, br *broker.Broker, more ...string) (base string, start func() *proc.Process) {
	t.Helper()
	dir, rest := t.TempDir(), ports.Address(t)
	args := append([]string{"serve", "--data-dir", filepath.Join(dir, "data"), "--lake-url", "file://" + filepath.Join(dir, "lake"),
		"--kafka-bootstrap-servers", br.Servers(), "--rest-listen", rest, "--peer-listen", ports.Address(t)}, more...)
	start = func() *proc.Process {
		p := proc.Start(t, "sluice serve", nil, proc.Sluice(t), args...)
		p.Quiet()
		return p
	}
	return "http://" + rest, start
}

// up waits until a node is part of its cluster.
func up(t *testing.T, base string, n *proc.Process) {
	t.Helper()
	proc.Eventually(t, longest, "the node answers", func() (bool, string) {
		resp, err := http.Get(base + "/readyz")
		if err != nil {
			return false, n.Output()
		}
		return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK, n.Output()
	})
}

// The names, keys and values that people write are text wherever they are shown.
const odd1, odd2 = `orders <img src=x onerror=alert(1)>`, `<b>ana</b>`

// button is an expression for the first button or link with a text, in the open dialog or on the page.
func button(text string) string {
	return fmt.Sprintf(`[...(document.querySelector("dialog[open]") ?? document.querySelector("main")).querySelectorAll("button, a")]`+
		`.find((b) => b.textContent === %q)`, text)
}

func click(t *testing.T, p *browser.Page, text string) {
	t.Helper()
	p.Wait(t, button(text)+" && !"+button(text)+".disabled")
	p.Eval(t, button(text)+".click()", nil)
}

// fill types a text into a field.
func fill(t *testing.T, p *browser.Page, selector, text string) {
	t.Helper()
	p.Wait(t, fmt.Sprintf("document.querySelector(%q)", selector))
	p.Eval(t, fmt.Sprintf(`{ const e = document.querySelector(%q); e.closest("details")?.setAttribute("open", ""); e.focus(); e.select(); }`,
		selector), nil)
	p.Type(t, text)
}

// says is an expression that is true if the first element that a selector finds has a text that matches a pattern.
func says(selector, pattern string) string {
	return fmt.Sprintf(`new RegExp(%q).test(document.querySelector(%q)?.textContent ?? "")`, pattern, selector)
}

// press clicks the first element that a selector finds.
func press(t *testing.T, p *browser.Page, selector string) {
	t.Helper()
	p.Wait(t, fmt.Sprintf("document.querySelector(%q)", selector))
	p.Eval(t, fmt.Sprintf("document.querySelector(%q).click()", selector), nil)
}

// TestConsole follows a user without a terminal from an empty node to a table. The first attempt is wrong: the user finds that on
// the overview and repairs it, asks why a row is as it is, and makes a gold table and a tile of a query.
func TestConsole(t *testing.T) {
	br := broker.Start(t)
	br.Topic("orders", 2)
	for n, id := range []int{1, 2, 2} {
		br.Put(broker.Rec("orders", 0, "", fmt.Sprintf(`{"op":"c","before":null,"after":{"id":%d,"who":%q,"n":%d},`+
			`"source":{"ts_ms":%d,"table":"orders"}}`, id, odd2, n, n+1)))
	}

	base, start := cluster(t, br)
	up(t, base, start())
	b := browser.Start(t)
	p := b.Open(t, base+"/", browser.Look{})
	inspect := func(name string) {
		t.Helper()
		shots(t, p, "console-"+name)
		sound(t, p, base)
		var made int
		p.Eval(t, `document.querySelectorAll("main img, :is(main, dialog) :is(b, td, dd) b").length`, &made)
		if made > 0 {
			t.Errorf("%s: text became markup", name)
		}
	}

	p.Wait(t, `document.querySelector(".start:not([hidden])") && document.querySelector(".nodes a")`)
	if size := p.Bytes(); size == 0 || size > 150_000 {
		t.Errorf("the first page has %d bytes", size)
	}

	const status = ".actions [role=status]"
	click(t, p, "New connector")
	fill(t, p, "#name", odd1)
	fill(t, p, "#key-topics", "ordrs")
	p.Wait(t, says("#key-topics-warning", "Did you mean orders")+" && "+says(status, "^Valid, but"))
	fill(t, p, "#key-topics", "orders")
	fill(t, p, "#key-cdc\\.format", "debezum")
	p.Wait(t, says("#key-cdc\\.format-error", "debezium"))
	fill(t, p, "#key-cdc\\.format", "debezium")
	p.Wait(t, `document.querySelector(".checklist input:checked")?.value === "orders" && `+says(".preview thead", "who string"))
	fill(t, p, "#key-silver\\.keys", "number")
	fill(t, p, "#key-commit\\.interval\\.ms", "50")
	p.Wait(t, says(".preview", "3 of the records in orders would be dead letters")+" && "+says(status, "no sampled record"))
	inspect("create")
	click(t, p, "Create")

	p.Wait(t, fmt.Sprintf(`document.querySelector("h1")?.textContent.endsWith(%q)`, odd1))
	p.Wait(t, says("table.list tbody tr", "^orders.*3 dead letters")+" && "+says(".head .badge", "Attention"))
	inspect("connector")
	press(t, p, `.menu a[href="/"]`)
	p.Wait(t, says(".verdict.wait", "1 connector needs attention")+" && "+says("article.problem", "3 open dead letters"))
	p.Wait(t, says(".flow [aria-label=Silver] .box.wait", "orders"))
	inspect("overview")
	click(t, p, "Show them")
	p.Wait(t, says(".reason", "number"))
	press(t, p, ".letters summary")
	p.Wait(t, `document.querySelectorAll(".letter").length === 3 && `+says(".letter pre", odd2))
	inspect("letters")

	click(t, p, "Change the configuration")
	fill(t, p, "#key-silver\\.keys", "id")
	p.Wait(t, says(status, "1 key changed"))
	click(t, p, "Review and save…")
	p.Wait(t, `[...document.querySelectorAll("dialog[open] td")].map((d) => d.textContent).join() === "silver.keys,number,id"`)
	inspect("difference")
	click(t, p, "Save")
	click(t, p, "Rebuild tables…")
	p.Wait(t, says("dialog", "Each table is rebuilt")+" && !"+says("dialog", "Checking what"))
	click(t, p, "Rebuild")
	p.Wait(t, says("dialog[open]", "done, 2 rows"))
	click(t, p, "Close")
	press(t, p, `.menu a[href="/"]`)
	p.Wait(t, says(".verdict.ok", "All connectors are healthy"))

	const ids = `[...document.querySelectorAll("table.rows td:nth-child(2)")].map((d) => d.textContent).join()`
	press(t, p, ".flow [aria-label=Silver] a")
	p.Wait(t, `location.pathname === "/tables/silver/orders" && `+ids+` === "1,2" && !`+says("table.rows", "_event_id"))
	press(t, p, "[data-column=n]")
	p.Wait(t, `document.querySelector("[aria-sort=ascending]")`)
	press(t, p, "[data-column=n]")
	p.Wait(t, ids+` === "2,1"`)
	fill(t, p, "[aria-label=Value]", "2")
	p.Press(t, "Enter")
	p.Wait(t, ids+` === "2"`)
	inspect("table")
	p.Eval(t, `document.querySelector("tr.opens button").focus()`, nil)
	p.Press(t, "Enter")
	p.Wait(t, says(".timeline li:first-child", "Current.*n1 → 2$")+" && "+says(".timeline li:last-child", "Superseded.*orders-0-2 is newer"))
	inspect("life")
	click(t, p, "Close")
	click(t, p, "History")
	p.Wait(t, says("main .timeline", "Rebuilt from bronze|3 events merged")+" && !"+says("main .timeline", "STREAMING"))

	click(t, p, "Open in SQL")
	p.Wait(t, `document.querySelectorAll("table.rows tbody tr").length === 2`)
	p.Go(t, base+"/sql?sql="+url.QueryEscape("SELECT who, count(*) AS orders FROM silver.orders GROUP BY who"))
	p.Wait(t, `document.querySelectorAll("table.rows tbody tr").length === 1`)
	addTile(t, p, "sales", "Orders by customer")
	createGold(t, p, "customers")
	p.Go(t, base+"/dashboards/sales")
	p.Wait(t, says(".tile h2", "Orders by customer"))
	press(t, p, `.menu a[href="/"]`)
	p.Wait(t, says(".flow [aria-label=Gold] .box", "customers1 row")+` && document.querySelector(".flow [aria-label=Dashboards] .box")`)
	p.Wait(t, `document.querySelectorAll(".flow > svg path").length === 4`)

	for _, x := range []struct{ path, text string }{{"/tables", "orders"}, {"/console/map", odd1}, {"/console", odd1}} {
		p.Go(t, base+x.path)
		p.Wait(t, button(x.text))
		inspect(strings.ReplaceAll(strings.Trim(x.path, "/"), "/", "-"))
	}

	// With the keyboard: open the connector, and delete it by its name.
	p.Press(t, "/")
	p.Type(t, "orders img")
	p.Wait(t, `document.activeElement.type === "search" && document.querySelectorAll("tbody tr:not([hidden])").length === 1`)
	p.Eval(t, `document.querySelector("tbody tr:not([hidden]) a").focus()`, nil)
	p.Press(t, "Enter")
	click(t, p, "Delete…")
	p.Wait(t, `document.activeElement.closest("dialog")`)
	fill(t, p, "dialog input", odd1)
	p.Press(t, "Enter")
	p.Wait(t, `location.pathname === "/console" && document.querySelectorAll("tbody tr").length === 1`)

	// In another tab, because the status 400 is expected here.
	wrong := b.Open(t, base+"/sql?sql=SELECT%20id,%0A%20%20nothing%20FROM%20silver.orders", browser.Look{})
	wrong.Wait(t, `/^  nothing.*\n  \^$/.test(document.querySelector("pre.fault")?.textContent)`)
	wrong.Wait(t, `getSelection().toString() === "nothing"`)
	shots(t, wrong, "console-sql-fault")
}

// TestConsoleComesBack checks that a page reports that its node has disappeared, and reconnects when it is back.
func TestConsoleComesBack(t *testing.T) {
	base, start := cluster(t, broker.Start(t))
	n := start()
	up(t, base, n)
	p := browser.Start(t).Open(t, base+"/", browser.Look{})
	p.Wait(t, `document.querySelector(".head .badge").textContent === "Live"`)
	n.Kill()
	p.Wait(t, `/reconnects automatically/.test(document.querySelector("main .notice:not([hidden])")?.textContent)`)
	p.Wait(t, says(".verdict", "The state is not known"))
	up(t, base, start())
	p.Wait(t, `document.querySelector(".head .badge").textContent === "Live" && !document.querySelector("main .notice:not([hidden])")`)
}

// TestConsoleOfAReader checks that actions that the user may not perform are visible, with the required role, and that
// a configuration can be read.
func TestConsoleOfAReader(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	base, start := cluster(t, broker.Start(t), "--access-tokens", file("tokens", "bi:"+access.HashToken("hush")+"\nops:"+
		access.HashToken("mighty")+"\n"),
		"--access-rules", file("rules", "roles: {reader: [bi], operator: [ops]}\n"))
	up(t, base, start())
	p := browser.Start(t).Open(t, base+"/console", browser.Look{})
	fill(t, p, "dialog [name=secret]", "hush")
	p.Press(t, "Enter")
	p.Wait(t, `/bi has the role reader/.test(document.querySelector("main").textContent)`)
	p.Go(t, base+"/console/create")
	p.Wait(t, button("Create")+`?.getAttribute("aria-disabled") === "true"`)
	click(t, p, "Create")
	p.Wait(t, `/needs the role operator/.test(document.querySelector(".toast")?.textContent)`)
	shots(t, p, "console-reader")

	p.Eval(t, `fetch("/connectors/users/config", {method: "PUT", headers: {"Content-Type": "application/json", Authorization: "Bearer mighty"},
		body: JSON.stringify({"connector.class": "LakehouseSink", topics: "users", "silver.columns.mask.salt": "pepper and salt"})})`, nil)
	p.Go(t, base+"/console/connectors/users#configuration")
	p.Wait(t, texts("section td")+` === "connector.class|LakehouseSink|name|users|silver.columns.mask.salt|[hidden]|topics|users"`)
	p.Wait(t, `!document.querySelector("section :is(input, .notice.bad)")`)
	shots(t, p, "reader-configuration")
}
