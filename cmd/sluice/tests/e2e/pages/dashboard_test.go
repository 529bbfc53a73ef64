//go:build real

package pages

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/browser"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// shop runs sluice dev, and returns the address that it prints first.
func shop(t *testing.T, data, rest string) (*proc.Process, string) {
	t.Helper()
	p := proc.Start(t, "sluice dev", nil, proc.Sluice(t), "dev", "--data", data, "--rate", "50",
		"--rest-listen", rest, "--peer-listen", "127.0.0.1:0")
	p.Quiet()
	address := regexp.MustCompile(`(?m)^Watch the shop: (http://\S+)`)
	proc.Eventually(t, longest, "sluice dev prints an address", func() (bool, string) { return address.MatchString(p.Output()), p.Output() })
	return p, address.FindStringSubmatch(p.Output())[1]
}

// visit opens a tab, and empties it at the end of the test: a dashboard that stays open keeps the browser and the node busy.
func visit(t *testing.T, b *browser.Browser, address string) *browser.Page {
	t.Helper()
	p := b.Open(t, address, browser.Look{})
	t.Cleanup(func() { p.Go(t, "about:blank") })
	return p
}

// shots saves screenshots of a page in each theme and width, if SLUICE_SHOTS names a folder.
func shots(t *testing.T, p *browser.Page, name string) {
	t.Helper()
	dir := os.Getenv("SLUICE_SHOTS")
	if dir == "" {
		return
	}

	for _, width := range []int{400, 1600} {
		for theme, dark := range map[string]bool{"light": false, "dark": true} {
			p.Look(t, browser.Look{Width: width, Height: 900, Dark: dark})
			p.Wait(t, `[...document.querySelectorAll(".plot .uplot")].every((u) => u.offsetWidth === u.parentElement.clientWidth)`)
			p.Shot(t, filepath.Join(dir, fmt.Sprintf("%s-%d-%s.png", name, width, theme)))
		}
	}

	p.Look(t, browser.Look{})
}

// sourceRestarts matches the answer to a page that polls a source's status just while its task restarts. The page then asks again.
var sourceRestarts = regexp.MustCompile(`\b409 .*/source$`)

// asksToReveal matches the answer with which a node makes the page ask before it reveals hidden data.
var asksToReveal = regexp.MustCompile(`\b428 .*/config$`)

// refusesText matches the answer to a text in a form that has a mistake, or to the placeholder of a secret.
var refusesText = regexp.MustCompile(`\b400 .*/(documents|config)$`)

// sound fails the test if there was an error in the page, if it sent requests to another host, or if axe finds
// accessibility problems.
func sound(t *testing.T, p *browser.Page, address string) {
	t.Helper()
	for _, f := range p.Faults() {
		if !sourceRestarts.MatchString(f) && !asksToReveal.MatchString(f) && !refusesText.MatchString(f) {
			t.Errorf("the browser says: %s", f)
		}
	}

	host := strings.Split(address, "/")[2]
	if hosts := p.Hosts(); len(hosts) != 1 || hosts[0] != host {
		t.Errorf("the page asked %q, not %s alone", hosts, host)
	}

	for _, dark := range []bool{false, true} {
		p.Look(t, browser.Look{Dark: dark})
		for _, v := range p.Axe(t) {
			t.Errorf("dark %t: %s", dark, v)
		}
	}

	for _, width := range []int{400, 1600} {
		p.Look(t, browser.Look{Width: width})
		var over int
		p.Eval(t, `document.documentElement.scrollWidth - document.documentElement.clientWidth`, &over)
		if over > 0 {
			t.Errorf("at %d pixels the page is %d too wide", width, over)
		}
	}
	p.Look(t, browser.Look{})
}

func declare(t *testing.T, method, base, name, text string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, base+"/sluice/v1/dashboards/"+name, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Content-Type", "application/yaml")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if b, _ := io.ReadAll(resp.Body); resp.StatusCode >= 300 {
		t.Fatalf("%d %s", resp.StatusCode, b)
	}
}

const revenue = `document.querySelector("#tile-0")?.closest("section").querySelector(".figure")?.textContent`

func TestDashboards(t *testing.T) {
	data, rest := filepath.Join(t.TempDir(), "dev"), ports.Address(t)
	running, address := shop(t, data, rest)
	base := strings.TrimSuffix(address, "/dashboards/shop")
	b := browser.Start(t)

	t.Run("the shop's revenue moves", func(t *testing.T) {
		p := visit(t, b, address)
		p.Wait(t, revenue)
		var before string
		p.Eval(t, revenue, &before)
		p.Wait(t, revenue+" !== "+fmt.Sprintf("%q", before))
		p.Wait(t, `document.querySelectorAll(".plot canvas").length === 2 && document.querySelectorAll("tbody tr").length > 10`)
		p.Wait(t, `[...document.querySelectorAll(".tile")].every((t) => /now|ago/.test(t.querySelector(".age").textContent))`)
		var drawn float64
		p.Eval(t, `performance.getEntriesByName("first-chart")[0].startTime`, &drawn)
		t.Logf("the first chart stood after %.0f ms", drawn)
		shots(t, p, "shop")
		sound(t, p, address)
	})

	t.Run("it weighs little", func(t *testing.T) {
		p := visit(t, b, address)
		p.Wait(t, `document.querySelector(".plot canvas")`)
		var sum int
		p.Eval(t, `performance.getEntriesByType("resource").filter((r) => r.name.includes("/assets/"))
			.reduce((n, r) => n + r.encodedBodySize, 0)`, &sum)
		var drawn float64
		p.Eval(t, `performance.getEntriesByName("first-chart")[0].startTime`, &drawn)
		t.Logf("%d bytes, first chart after %.0f ms", sum, drawn)
		if sum == 0 || sum > 100_000 {
			t.Errorf("the page has %d bytes of files", sum)
		}
	})

	t.Run("what people write stays text", func(t *testing.T) {
		odd, err := os.ReadFile(filepath.Join("testdata", "odd.yaml"))
		if err != nil {
			t.Fatal(err)
		}

		declare(t, http.MethodPut, base, "odd", string(odd))
		p := visit(t, b, base+"/dashboards/odd")
		p.Wait(t, `document.querySelector("h1")?.textContent.startsWith("<img src=x")`)
		p.Wait(t, `document.querySelector("#tile-0").textContent === "<script>alert(2)</script>"`)
		p.Wait(t, `document.querySelector(".figure")?.textContent === "<i>no markup</i>"`)
		p.Wait(t, `/no table gold\/later/.test(document.querySelector(".notice.bad:not([hidden])")?.textContent)`)
		p.Wait(t, `document.querySelectorAll(".nothing").length === 2 && document.querySelector("td")`)
		p.Wait(t, `document.querySelectorAll(".plot canvas").length === 2`)
		var made int
		p.Eval(t, `document.querySelectorAll("main img, main i, main u, main br, main script").length`, &made)
		if made > 0 {
			t.Errorf("%d elements were made of text", made)
		}

		shots(t, p, "odd")
		sound(t, p, base)
		declare(t, http.MethodDelete, base, "odd", "")
		p.Wait(t, `document.querySelector("main").textContent.includes("there is no dashboard odd")`)
	})

	t.Run("measures and ranges", func(t *testing.T) { measuresAndRanges(t, b, base) })
	t.Run("from a query to a tile", func(t *testing.T) { fromQueryToTile(t, b, base) })
	t.Run("by keyboard", func(t *testing.T) {
		p := visit(t, b, base+"/dashboards")
		p.Wait(t, `document.querySelectorAll(".cards a").length === 1`)
		shots(t, p, "list")
		sound(t, p, base)
		p.Press(t, "Tab")
		p.Wait(t, `document.activeElement.classList.contains("skip")`)

		focus := `document.activeElement.getAttribute("aria-label") ?? ""`
		for range 20 {
			var at string
			p.Eval(t, focus, &at)
			if strings.HasPrefix(at, "Use the") {
				break
			}
			p.Press(t, "Tab")
		}

		p.Press(t, "Enter")
		p.Wait(t, `document.documentElement.dataset.theme === "dark" && /light/.test(`+focus+`)`)
		p.Press(t, "Tab", "Tab", "Enter")
		p.Wait(t, `location.pathname.startsWith("/dashboards/")`)
		p.Wait(t, `document.documentElement.dataset.theme === "dark" && document.querySelector("section.tile")`)
	})

	t.Run("a node that was killed comes back, and its pages with it", func(t *testing.T) {
		p := visit(t, b, address)
		p.Wait(t, revenue)
		running.Kill()
		p.Wait(t, `document.querySelector(".head .badge").textContent === "Reconnecting"`)
		p.Wait(t, revenue) // what it showed stays
		shots(t, p, "lost")
		shop(t, data, rest)
		p.Wait(t, `document.querySelector(".head .badge").textContent === "Live"`)
		var before string
		p.Eval(t, revenue, &before)
		p.Wait(t, revenue+" !== "+fmt.Sprintf("%q", before))
	})
}
