package dev

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/demo/shop"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/worker/gold"
)

func options(t *testing.T, data string) (Options, *bytes.Buffer) {
	t.Helper()
	s, err := settings.Load(settings.Sources{Flags: map[string]string{
		"rest.listen":  "127.0.0.1:0",
		"peer.listen":  "127.0.0.1:0",
		"node.id":      "dev",
		"memory.limit": "512MiB",
	}})
	if err != nil {
		t.Fatal(err)
	}

	out := new(bytes.Buffer)
	return Options{
		Data:     data,
		Rate:     2000,
		Seed:     7,
		Settings: s,
		Version:  "test",
		Out:      out,
		Every:    200 * time.Millisecond,
		Settle:   time.Minute,
		Log:      slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}),
	}, out
}

// seen passes on the output, and calls then as soon as silver has had rows for some views.
type seen struct {
	*bytes.Buffer
	lines int
	then  func()
}

func (s *seen) Write(p []byte) (int, error) {
	n, err := s.Buffer.Write(p)
	if strings.Contains(s.String(), "first silver rows") {
		s.lines++
		if s.lines == 30 {
			s.then()
		}
	}
	return n, err
}

// TestShopReachesSilver runs the whole pipeline twice over one folder and compares silver with the shop's own model.
func TestShopReachesSilver(t *testing.T) {
	data := t.TempDir()
	for round := range 2 {
		o, out := options(t, data)
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		o.Out = &seen{Buffer: out, then: stop}
		o.Malformed = round == 1
		err := Run(ctx, o)
		stop()
		if err != nil {
			t.Fatalf("round %d: %v\n%s", round, err, out)
		}

		for _, want := range []string{"first silver rows", "shop.public.orders: ", "sluice table cat", "delta_scan", "versions.max=1000"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("round %d: output lacks %q:\n%s", round, want, out)
			}
		}

		earned(t, data)
		f, err := os.Open(filepath.Join(data, "shop.json"))
		if err != nil {
			t.Fatal(err)
		}

		s, err := shop.Load(bufio.NewReader(f))
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
		if round == 0 && len(s.DeadLetters()) > 0 {
			t.Error("the shop has sent malformed events without being asked to")
		}
		if round == 1 && s.Rows(shop.Orders) == 0 {
			t.Fatal("the shop did not continue")
		}
		if len(s.Drain()) > 0 {
			continue // an event is still held back, but the model already counts it
		}

		for i, table := range shop.Tables() {
			if d := cmp.Diff(s.Expected(table), silver(t, data, s.Topics()[i])); d != "" {
				t.Errorf("round %d, %s:\n%s", round, table, d)
			}
		}
	}
}

// earned checks that the gold table is its query over a version of silver, and has rows.
func earned(t *testing.T, data string) {
	t.Helper()
	b, err := file.Open(filepath.Join(data, "lake"))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	table, err := delta.Open(t.Context(), b, "gold/"+goldConnector)
	if err != nil {
		t.Fatal(err)
	}
	v, err := gold.Verify(t.Context(), table.Cached())
	if err != nil || v.Rows == 0 || v.Missing+v.Extra > 0 {
		t.Errorf("the gold table: %+v, %v", v, err)
	}
}

// silver reads the rows of a silver table without its own columns.
func silver(t *testing.T, data, topic string) []string {
	t.Helper()
	ctx := context.Background()
	b, err := file.Open(filepath.Join(data, "lake"))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	table, err := delta.Open(ctx, b, "silver/"+topic)
	if err != nil {
		t.Fatal(err)
	}
	snap, err := table.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}

	var o rows.Options
	for _, f := range snap.Schema().Fields {
		if !strings.HasPrefix(f.Name, "_") {
			o.Columns = append(o.Columns, f.Name)
		}
	}

	sc, err := o.Schema(snap)
	if err != nil {
		t.Fatal(err)
	}

	var out []string
	for batch, err := range rows.Scan(ctx, snap, o) {
		if err != nil {
			t.Fatal(err)
		}

		for i := range int(batch.Record.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, batch.Record, sc, i)
			if err != nil {
				t.Fatal(err)
			}
			if !json.Valid(line) {
				t.Fatalf("%s", line)
			}
			out = append(out, string(line))
		}
	}

	slices.Sort(out)
	return out
}

// recordingNode has some resources, and records those that are put.
type recordingNode struct {
	*httptest.Server
	put []string
}

func (n *recordingNode) URL() string { return n.Server.URL }

func TestTheDemoKeepsWhatExists(t *testing.T) {
	n := &recordingNode{}
	n.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			n.put = append(n.put, r.URL.Path)
		} else if path.Base(r.URL.Path) != connector {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer n.Close()

	o, _ := options(t, t.TempDir())
	err := errors.Join(o.dashboard(t.Context(), n), declare(t.Context(), n, connector, nil), declare(t.Context(), n, "missing", nil))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(n.put, []string{"/connectors/missing/config"}) {
		t.Errorf("the demo has put %q", n.put)
	}
}
