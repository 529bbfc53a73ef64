//go:build real

package pages

import (
	"os"
	"path/filepath"
	"testing"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSignIn checks that the page itself asks for credentials instead of the browser, that it reports a wrong token,
// and that it keeps a valid one for the tab.
func TestSignIn(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	rest := ports.Address(t)
	n := proc.Start(t, "sluice serve", nil, proc.Sluice(t), "serve",
		"--data-dir", filepath.Join(dir, "data"), "--lake-url", "file://"+filepath.Join(dir, "lake"),
		"--kafka-bootstrap-servers", broker.Start(t).Servers(), "--rest-listen", rest, "--peer-listen", ports.Address(t),
		"--access-tokens", file("tokens", "ana:"+access.HashToken("hush")+"\n"), "--access-rules", file("rules", "roles: {reader: [ana]}\n"))

	n.Quiet()
	b := browser.Start(t)
	proc.Eventually(t, longest, "the node answers", func() (bool, string) { return answers(rest), n.Output() })
	p := b.Open(t, "http://"+rest+"/dashboards", browser.Look{})
	p.Wait(t, `document.querySelector("dialog[open] input")`)
	shots(t, p, "sign-in")

	for _, v := range p.Axe(t) {
		t.Error(v)
	}

	p.Press(t, "Tab")
	p.Type(t, "wrong")
	p.Press(t, "Enter")
	p.Wait(t, `/unknown/.test(document.querySelector("dialog[open] .error")?.textContent)`)
	p.Press(t, "Tab")
	p.Type(t, "hush")
	p.Press(t, "Enter")
	p.Wait(t, `!document.querySelector("dialog") && /No dashboards yet/.test(document.querySelector("main").textContent)`)
	p.Wait(t, `/Node/.test(document.getElementById("foot").textContent) && /Sign out/.test(document.getElementById("tools").textContent)`)
	shots(t, p, "none")

	for _, v := range p.Axe(t) {
		t.Error(v)
	}

	p.Go(t, "http://"+rest+"/sql?sql=SELECT+1")
	p.Wait(t, `location.pathname === "/sql" && `+says("#tools", "Sign out"))
	p.Eval(t, `[...document.querySelectorAll("#tools button")].find((b) => /Sign out/.test(b.textContent)).click()`, nil)
	p.Wait(t, `location.search === "" && document.querySelector("dialog[open] [name=secret]")`)
}
