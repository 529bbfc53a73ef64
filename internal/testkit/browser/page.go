package browser

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Page is a tab.
type Page struct {
	b       *Browser
	session string

	mu     sync.Mutex
	faults []string
	hosts  map[string]bool
	bytes  int64
}

// Look is the size of the window and the theme of the system.
type Look struct {
	Width, Height int // 0: 1200 and 800
	Dark          bool
}

// Open opens an address in a new tab.
func (b *Browser) Open(tb testing.TB, address string, l Look) *Page {
	tb.Helper()
	p := &Page{b: b, hosts: map[string]bool{}}
	var target struct{ TargetID, SessionID string }
	p.must(tb, b.call("", "Target.createTarget", map[string]any{"url": "about:blank"}, &target))
	p.must(tb, b.call("", "Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &target))
	p.session = target.SessionID
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()

	for _, domain := range []string{"Page", "Runtime", "Network", "Log"} {
		p.must(tb, p.call(domain+".enable", nil, nil))
	}
	p.Look(tb, l)
	p.Go(tb, address)
	return p
}

func (p *Page) must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func (p *Page) call(method string, params, into any) error {
	if params == nil {
		params = map[string]any{}
	}
	return p.b.call(p.session, method, params, into)
}

// Look changes the size of the window and the system's theme.
func (p *Page) Look(tb testing.TB, l Look) {
	tb.Helper()
	if l.Width == 0 {
		l.Width = 1200
	}
	if l.Height == 0 {
		l.Height = 800
	}

	theme := "light"
	if l.Dark {
		theme = "dark"
	}
	size := map[string]any{"width": l.Width, "height": l.Height, "deviceScaleFactor": 1, "mobile": false}
	p.must(tb, p.call("Emulation.setDeviceMetricsOverride", size, nil))
	media := map[string]any{"features": []any{map[string]any{"name": "prefers-color-scheme", "value": theme}}}
	p.must(tb, p.call("Emulation.setEmulatedMedia", media, nil))
}

// SetZone moves the tab to a time zone, such as America/Los_Angeles.
func (p *Page) SetZone(tb testing.TB, zone string) {
	tb.Helper()
	p.must(tb, p.call("Emulation.setTimezoneOverride", map[string]any{"timezoneId": zone}, nil))
}

// KeepVisible has the page count as visible while another tab is in front, like a page in a window of its own.
func (p *Page) KeepVisible(tb testing.TB) {
	tb.Helper()
	p.must(tb, p.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}, nil))
}

// Go opens an address in the tab.
func (p *Page) Go(tb testing.TB, address string) {
	tb.Helper()
	p.must(tb, p.call("Page.navigate", map[string]any{"url": address}, nil))
}

// Eval runs JavaScript, waits if the result is a promise, and decodes the result into into, which may be nil.
func (p *Page) Eval(tb testing.TB, js string, into any) {
	tb.Helper()
	p.must(tb, p.eval(js, into))
}

func (p *Page) eval(js string, into any) error {
	var out struct {
		Result struct {
			Value json.RawMessage `json:"value"`
		} `json:"result"`
		ExceptionDetails *struct {
			Text      string                       `json:"text"`
			Exception struct{ Description string } `json:"exception"`
		} `json:"exceptionDetails"`
	}
	if err := p.call("Runtime.evaluate", map[string]any{"expression": js, "awaitPromise": true, "returnByValue": true}, &out); err != nil {
		return err
	}

	if e := out.ExceptionDetails; e != nil {
		return fmt.Errorf("%s %s", e.Text, e.Exception.Description)
	}
	if into == nil || out.Result.Value == nil {
		return nil
	}
	return json.Unmarshal(out.Result.Value, into)
}

// Wait waits until an expression is true. It also waits while the page is loading.
func (p *Page) Wait(tb testing.TB, js string) {
	tb.Helper()
	for deadline := time.Now().Add(longest); ; time.Sleep(20 * time.Millisecond) {
		var ok bool
		err := p.eval("!!("+js+")", &ok)
		if err == nil && ok {
			return
		}

		if time.Now().After(deadline) {
			var text string
			_ = p.eval("document.body.innerText", &text) // for the message
			tb.Fatalf("this does not come true: %s (%v). Faults: %q. The page says:\n%s", js, err, p.Faults(), text)
		}
	}
}

var keys = map[string]int{"Tab": 9, "Enter": 13, "Escape": 27, " ": 32, "ArrowUp": 38, "ArrowDown": 40}

// Press presses keys, by their names in KeyboardEvent.key.
func (p *Page) Press(tb testing.TB, names ...string) {
	tb.Helper()
	for _, name := range names {
		text := map[string]string{"Enter": "\r", " ": " "}[name]
		event := map[string]any{
			"type":                  "rawKeyDown",
			"key":                   name,
			"code":                  strings.ReplaceAll(name, " ", "Space"),
			"windowsVirtualKeyCode": keys[name],
		}
		if text != "" {
			event["type"], event["text"] = "keyDown", text
		}

		p.must(tb, p.call("Input.dispatchKeyEvent", event, nil))
		event["type"] = "keyUp"
		delete(event, "text")
		p.must(tb, p.call("Input.dispatchKeyEvent", event, nil))
	}
}

// Type types text into the focused element.
func (p *Page) Type(tb testing.TB, text string) {
	tb.Helper()
	p.must(tb, p.call("Input.insertText", map[string]any{"text": text}, nil))
}

// Shot writes a picture of the whole page to a PNG file.
func (p *Page) Shot(tb testing.TB, file string) {
	tb.Helper()
	var size struct {
		CSSContentSize struct{ Width, Height float64 } `json:"cssContentSize"`
	}
	p.must(tb, p.call("Page.getLayoutMetrics", nil, &size))
	p.capture(tb, file, map[string]any{
		"captureBeyondViewport": true,
		"clip": map[string]any{
			"x":      0,
			"y":      0,
			"width":  size.CSSContentSize.Width,
			"height": min(size.CSSContentSize.Height, 6000),
			"scale":  1,
		},
	})
}

// ShotOfWindow writes a picture of what the window shows to a PNG file.
func (p *Page) ShotOfWindow(tb testing.TB, file string) {
	tb.Helper()
	p.capture(tb, file, map[string]any{})
}

func (p *Page) capture(tb testing.TB, file string, params map[string]any) {
	tb.Helper()
	var out struct {
		Data string `json:"data"`
	}
	p.must(tb, p.call("Page.captureScreenshot", params, &out))

	b, err := base64.StdEncoding.DecodeString(out.Data)
	p.must(tb, err)
	p.must(tb, os.WriteFile(file, b, 0o644))
}

// Axe runs axe-core (SLUICE_AXE is its file) and returns the problems for people who use a screen reader or only a
// keyboard.
func (p *Page) Axe(tb testing.TB) []string {
	tb.Helper()
	b, err := os.ReadFile(os.Getenv("SLUICE_AXE"))
	if err != nil {
		tb.Fatalf("%v; .ci/stack/install axe prints what SLUICE_AXE must be", err)
	}

	p.Eval(tb, string(b)+"\n;0", nil)
	var out []string
	p.Eval(tb, `axe.run().then((r) => r.violations.flatMap((v) =>
		v.nodes.map((n) => v.id + ": " + n.failureSummary + " " + n.html.slice(0, 200))))`, &out)
	return out
}

// Faults returns the errors of the page since it was opened, Hosts the hosts that it contacted, and Bytes the size of
// what it loaded.
func (p *Page) Faults() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.faults)
}

// Hosts is described at Faults.
func (p *Page) Hosts() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.hosts))
}

// Bytes is described at Faults.
func (p *Page) Bytes() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}

// note handles an event of the protocol.
func (p *Page) note(method string, params json.RawMessage) {
	var e struct {
		Type    string `json:"type"`
		Request struct {
			URL string `json:"url"`
		} `json:"request"`
		Response struct {
			URL    string `json:"url"`
			Status int    `json:"status"`
		} `json:"response"`
		Args []struct {
			Value       any    `json:"value"`
			Description string `json:"description"`
		} `json:"args"`
		Entry struct {
			Level, Text, URL string
		} `json:"entry"`
		ExceptionDetails  json.RawMessage `json:"exceptionDetails"`
		EncodedDataLength float64         `json:"encodedDataLength"`
	}
	if json.Unmarshal(params, &e) != nil {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	switch method {
	case "Network.requestWillBeSent":
		if u, err := url.Parse(e.Request.URL); err == nil && u.Host != "" {
			p.hosts[u.Host] = true
		}
	case "Network.responseReceived":
		if e.Response.Status >= 400 {
			p.faults = append(p.faults, fmt.Sprint(e.Response.Status, " ", e.Response.URL))
		}
	case "Network.loadingFinished":
		p.bytes += int64(e.EncodedDataLength)
	case "Runtime.exceptionThrown":
		p.faults = append(p.faults, string(e.ExceptionDetails))
	case "Runtime.consoleAPICalled":
		if e.Type == "error" || e.Type == "warning" {
			p.faults = append(p.faults, fmt.Sprint(e.Type, ": ", e.Args))
		}
	case "Log.entryAdded":
		if e.Entry.Level == "error" || e.Entry.Level == "warning" {
			p.faults = append(p.faults, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}
