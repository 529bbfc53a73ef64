package trace

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// TestExport checks that a collector receives spans in the OTLP format, and those of one commit in one trace.
func TestExport(t *testing.T) {
	got := make(chan string, 10)
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- r.URL.Path + " " + r.Header.Get("X-Key") + " " + string(body)
	}))
	defer collector.Close()

	env := map[string]string{
		"OTEL_EXPORTER_OTLP_ENDPOINT": collector.URL + "/",
		"OTEL_EXPORTER_OTLP_HEADERS":  "X-Key=a%20b",
		"OTEL_SERVICE_NAME":           "lake",
	}

	e, err := NewExporter(Options{
		Env:        func(k string) string { return env[k] },
		Attributes: []string{"service.instance.id", "n1"},
		Logger:     slog.New(slog.DiscardHandler),
	})
	if err != nil || e == nil {
		t.Fatal(e, err)
	}

	Use(e)
	defer Use(nil)

	commit, start := Of("mem://lake/t", 5), time.Unix(10, 0)
	Phases(commit, start, Phase{"encode", time.Second}, Phase{"nothing", 0}, Phase{"store", time.Second})
	Record(Span{
		Context: commit,
		Name:    "bronze commit",
		Start:   start,
		End:     start.Add(2 * time.Second),
		Attributes: []any{"records", 7,
			"table", "t"},
	})

	ctx, stop := context.WithCancel(context.Background())
	stop() // the remaining spans are sent at the end
	if err := e.Run(ctx); err != nil {
		t.Fatal(err)
	}

	text := <-got
	path, body, _ := strings.Cut(text, " a b ")
	var sent struct {
		ResourceSpans []struct {
			Resource   struct{ Attributes []map[string]any }
			ScopeSpans []struct{ Spans []map[string]any }
		}
	}
	if err := json.Unmarshal([]byte(body), &sent); err != nil || path != "/v1/traces" {
		t.Fatalf("%s: %v", text, err)
	}

	spans := sent.ResourceSpans[0].ScopeSpans[0].Spans
	if len(spans) != 3 || spans[0]["traceId"] != spans[2]["traceId"] || spans[0]["parentSpanId"] != spans[2]["spanId"] ||
		spans[1]["startTimeUnixNano"] != "11000000000" || !strings.Contains(body, `{"key":"records","value":{"intValue":"7"}}`) ||
		!strings.Contains(body, `"lake"`) {
		t.Errorf("the spans are %s", body)
	}
}

// TestOff checks that nothing is sent without an address, that an invalid one is reported, and that an unavailable
// collector has no cost.
func TestOff(t *testing.T) {
	none := func(string) string { return "" }
	if e, err := NewExporter(Options{Env: none}); e != nil || err != nil {
		t.Errorf("without an address: %v %v", e, err)
	}
	if _, err := NewExporter(Options{Endpoint: "localhost:4318", Env: none}); err == nil {
		t.Error("an address without http:// is accepted")
	}

	e, err := NewExporter(Options{Endpoint: "http://127.0.0.1:1", Env: none, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	for range queued + 10 {
		e.add(Span{Context: New(Context{})})
	}

	ctx, stop := context.WithCancel(context.Background())
	stop()
	if err := e.Run(ctx); err != nil || e.lost.Load() < 10 {
		t.Errorf("%v, and %d spans were lost", err, e.lost.Load())
	}
	if c := Parse("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"); c.Trace[0] != 0x4b || c.Span[7] != 0xb7 ||
		Parse("x") != (Context{}) {
		t.Errorf("the header of a caller is %x", c)
	}
}

// TestEnvironment checks that the lists in OpenTelemetry's variables are read as its specification says.
func TestEnvironment(t *testing.T) {
	env := map[string]string{
		"OTEL_EXPORTER_OTLP_HEADERS": "Authorization=Basic%20a+b/c==, X-Share = 5%",
		"OTEL_RESOURCE_ATTRIBUTES":   "service.name=lake,team=a%2Cb+c",
	}

	check := func(want map[string]string) {
		t.Helper()
		e, err := NewExporter(Options{Endpoint: "http://127.0.0.1:1", Env: func(k string) string { return env[k] }}) // it never runs
		if err != nil || !maps.Equal(e.headers, want) {
			t.Fatalf("the headers are %v, want %v: %v", e.headers, want, err)
		}
		if a := e.about; len(a) != 2 || *a[0].Value.Text != "lake" || *a[1].Value.Text != "a,b+c" {
			t.Errorf("the attributes are %v", a)
		}
	}

	check(map[string]string{"Authorization": "Basic a+b/c==", "X-Share": "5%"})
	env["OTEL_EXPORTER_OTLP_TRACES_HEADERS"] = "X-Key=1+1"
	check(map[string]string{"X-Key": "1+1"})
}
