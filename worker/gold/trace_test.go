package gold

import (
	"log/slog"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/trace"
)

// TestTrace checks that a commit of gold belongs to the trace of the merge that caused it.
func TestTrace(t *testing.T) {
	e, err := trace.NewExporter(trace.Options{
		Endpoint: "http://127.0.0.1:1",
		Env:      func(string) string { return "" },
		Logger:   slog.New(slog.DiscardHandler),
	}) // it is not running, so nothing is sent
	if err != nil {
		t.Fatal(err)
	}

	trace.Use(e)
	defer trace.Use(nil)

	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	k, err := New(Options{Connector: "g", Lake: b, Path: "gold/n", Query: "SELECT status, count(*) AS n FROM silver.orders GROUP BY status"})
	if err != nil {
		t.Fatal(err)
	}

	for id := range int64(3) {
		s.change(nil, order{id: id, status: "PAID"})
		merge := trace.New(trace.Context{})
		snap, err := s.tab.Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		trace.Remember(s.tab.URL(), snap.Version, merge)
		result, err := k.Step(t.Context())
		if err != nil || result.Version < 0 {
			t.Fatalf("%+v %v", result, err)
		}
		if is := trace.Made(k.table.URL(), result.Version); is.Trace != merge.Trace || is.Span == merge.Span {
			t.Errorf("version %d is of %x, want a span of %x", result.Version, is, merge)
		}
	}
}
