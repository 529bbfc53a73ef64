package silver_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/trace"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

type exportedSpan struct {
	Name   string `json:"name"`
	ID     string `json:"spanId"`
	Parent string `json:"parentSpanId"`
	Start  string `json:"startTimeUnixNano"`
	End    string `json:"endTimeUnixNano"`
}

// spansOf returns the spans that a collector receives for some work. A process has one exporter, so the test must not be parallel.
func spansOf(t *testing.T, work func()) []exportedSpan {
	var request struct {
		ResourceSpans [1]struct {
			ScopeSpans [1]struct {
				Spans []exportedSpan `json:"spans"`
			} `json:"scopeSpans"`
		} `json:"resourceSpans"`
	}

	received, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		expect.Error(t, json.NewDecoder(r.Body).Decode(&request), "")
		stop()
	}))

	noEnv := func(string) string { return "" }
	exporter := expect.Must(trace.NewExporter(trace.Options{Endpoint: collector.URL, Env: noEnv, Logger: slog.Default()}))
	trace.Use(exporter)
	defer trace.Use(nil)
	work()

	expect.NoError(t, exporter.Run(received))
	collector.Close()
	return request.ResourceSpans[0].ScopeSpans[0].Spans
}

func TestAMergeThatCommitsContinuesTheTraceOfItsNewestBatch(t *testing.T) {
	x := newBench(t, nil)
	x.withRival(0)
	spans := spansOf(t, func() {
		x.merge()
		expect.Must(x.m.Merge(t.Context(),
			[]silver.Batch{{ProgressKey: "a"}, {ProgressKey: "b", Version: 7, Changes: []connectors.Change{rec(cOp, 1, 1)}}}))
	})
	if len(spans) < 2 {
		t.Fatalf("want a merge and its phases, got %+v", spans)
	}

	batch, commit := trace.Of(x.b.URL()+" b", 7), trace.Made(x.m.Delta.URL(), 1)
	expect.Equal(t, commit.Trace, batch.Trace)
	expect.Equal(t, spans[0], exportedSpan{
		Name:   "silver merge",
		ID:     hex.EncodeToString(commit.Span[:]),
		Parent: hex.EncodeToString(batch.Span[:]),
		Start:  spans[1].Start,
		End:    spans[len(spans)-1].End,
	})

	for _, phase := range spans[1:] {
		expect.Equal(t, phase.Parent, spans[0].ID, phase.Name)
	}
}
