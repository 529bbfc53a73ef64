//go:build real

package pages

import (
	"encoding/json"
	"fmt"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/expect"
)

// session is a tab with the console of a new node.
type session struct {
	*browser.Page
	base string
}

func newSession(t *testing.T, br *broker.Broker, flags ...string) session {
	t.Helper()
	base, start := cluster(t, br, flags...)
	up(t, base, start())

	p := browser.Start(t).Open(t, base+"/console", browser.Look{})
	p.Wait(t, says("main", "No connectors yet"))
	return session{p, base}
}

// open goes to another page, and waits until the former one is gone.
func (s session) open(t *testing.T, path string) {
	t.Helper()
	s.Eval(t, "window.isFormer = true", nil)
	s.Go(t, s.base+path)
	s.Wait(t, "!window.isFormer")
}

// put creates a connector, or replaces its configuration. It is a sink unless the properties name a class.
func (s session) put(t *testing.T, name string, props map[string]string) {
	t.Helper()

	var refusal string
	s.Eval(t, fmt.Sprintf(`fetch("/connectors/" + encodeURIComponent(%q) + "/config", {
		method: "PUT", headers: {"Content-Type": "application/json"}, body: JSON.stringify({"connector.class": "LakehouseSink", ...%s}),
	}).then((answer) => answer.ok ? "" : answer.text())`, name, expect.Must(json.Marshal(props))), &refusal)

	if refusal != "" {
		t.Fatal(refusal)
	}
}

// awaitRows waits until a table has a number of rows.
func (s session) awaitRows(t *testing.T, table string, rows int) {
	t.Helper()
	s.Eval(t, fmt.Sprintf(`(async () => {
		const read = async () => (await fetch("/sluice/v1/tables/" + encodeURIComponent(%q) + "?optional=true")).text();
		while (JSON.parse(await read() || "null")?.rows !== %d) await new Promise((go) => setTimeout(go, 200));
	})()`, table, rows), nil)
}

// awaitTexts waits until the elements that a selector finds have exactly these texts.
func (s session) awaitTexts(t *testing.T, selector string, want ...string) {
	t.Helper()
	s.Wait(t, fmt.Sprintf(`JSON.stringify([...document.querySelectorAll(%q)].map((e) => e.textContent.trim())) === JSON.stringify(%s ?? [])`,
		selector, expect.Must(json.Marshal(want))))
}

// inspect checks that the page is sound, and that odd1 and odd2 have stayed text.
func (s session) inspect(t *testing.T, name string) {
	t.Helper()
	shots(t, s.Page, name)
	sound(t, s.Page, s.base)

	var hasMarkup bool
	s.Eval(t, `[...document.querySelectorAll("img[onerror], b")].some((e) => e.localName === "img" || e.textContent === "ana")`, &hasMarkup)
	expect.Equal(t, hasMarkup, false, name)
}
