package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		if _, err := Child(context.Background(), os.Args[1:], os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// TestFigures runs the complete measurements that SLUICE_BENCH names, separated by commas.
func TestFigures(t *testing.T) {
	names := os.Getenv("SLUICE_BENCH")
	if names == "" {
		t.Skip("SKIPPED: SLUICE_BENCH names no figures; make bench measures them")
	}

	o := Options{Figures: strings.Split(names, ","), Out: os.Stdout, Profile: os.Getenv("SLUICE_BENCH_PROFILE"), Runs: 1}
	for name, to := range map[string]*int{
		"RUNS":    &o.Runs,
		"BRONZE":  &o.BronzeEvents,
		"BACKLOG": &o.BacklogEvents,
		"SECONDS": &o.FreshSeconds,
	} {
		if v, err := strconv.Atoi(os.Getenv("SLUICE_BENCH_" + name)); err == nil {
			*to = v
		}
	}

	if err := Run(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}

func TestEventsHaveTheDocumentedSizes(t *testing.T) {
	t.Parallel()
	for _, i := range []int64{0, 1, 999_999, 12_345_678} {
		if e := smallEvent(i); len(e) != 142 || !json.Valid(e) {
			t.Errorf("small event %d has %d bytes: %s", i, len(e), e)
		}
	}

	gen := newOrders(1000, 4, 1)
	ops := map[string]int{}
	for i := range 20_000 {
		r := gen.next()
		if len(r.Value) < 600 || len(r.Value) > 610 || !json.Valid(r.Value) {
			t.Fatalf("event %d has %d bytes: %s", i, len(r.Value), r.Value)
		}

		var e struct {
			Op            string
			Before, After *struct{ ID int }
		}
		if err := json.Unmarshal(r.Value, &e); err != nil {
			t.Fatal(err)
		}

		ops[e.Op]++
		if (e.Op == "d") != (e.After == nil) {
			t.Fatalf("%s", r.Value)
		}
	}

	if ops["u"] < 13_000 || ops["c"] < 2500 || ops["d"] < 1500 {
		t.Errorf("operations %v", ops)
	}
}

func TestRun(t *testing.T) {
	var out bytes.Buffer
	o := Options{Runs: 1, BronzeEvents: 20_000, BacklogEvents: 20_000, FreshSeconds: 2, Dir: t.TempDir(), Out: &out}
	o.Readers = os.Getenv("READERS_HOME")
	if o.Readers != "" {
		o.BacklogEvents += deltaRSBatch // the second batch is a MERGE
	}
	if err := Run(t.Context(), o); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if compared := strings.Contains(out.String(), "delta-rs"); compared != (o.Readers != "") {
		t.Errorf("READERS_HOME is %q:\n%s", o.Readers, out.String())
	}

	for _, want := range []string{"machine:", "median bronze", "median backlog", "median fresh", "p99", "CPU second", "broker", "at rest"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, out.String())
		}
	}

	t.Log("\n" + out.String())
}

func TestAppendFigure(t *testing.T) {
	var out bytes.Buffer
	if err := Run(t.Context(), Options{
		Figures:       []string{"append"},
		Runs:          1,
		BacklogEvents: 2000,
		Interval:      50,
		Dir:           t.TempDir(),
		Out:           &out,
	}); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}

	if text := out.String(); !strings.Contains(text, " 2000 rows") || !strings.Contains(text, "times the CPU time of bronze alone") {
		t.Error(text)
	}
}

func TestEventStore(t *testing.T) {
	var out bytes.Buffer
	o := Options{Figures: []string{"events"}, FreshSeconds: 1, BacklogEvents: 2000, Dir: t.TempDir(), Out: &out}
	if err := Run(t.Context(), o); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}

	for _, want := range []string{"one partition     1024 clients", "REST                64 clients",
		"appends/s", "read model: from", "rebuilt from 2000"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, out.String())
		}
	}
}

func TestMany(t *testing.T) {
	var out bytes.Buffer
	if err := Run(t.Context(), Options{Figures: []string{"many"}, Tables: 3, FreshSeconds: 2, Dir: t.TempDir(), Out: &out}); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}

	var p50, p99, cores float64
	if _, err := fmt.Sscanf(out.String()[strings.Index(out.String(), "p50"):], "p50 %f s, p99 %f s, %f cores", &p50, &p99,
		&cores); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	if p50 <= 0 || p99 < p50 || cores <= 0 {
		t.Errorf("impossible figures:\n%s", out.String())
	}
	if !strings.Contains(out.String(), "many 3: all") || strings.Contains(out.String(), " 0 store writes") {
		t.Errorf("something is not measured:\n%s", out.String())
	}
}
