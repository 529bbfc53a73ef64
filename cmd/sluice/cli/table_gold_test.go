package cli

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/worker/gold"
)

// TestGoldTables checks that verify compares a gold table with its query.
func TestGoldTables(t *testing.T) {
	dir := t.TempDir()
	if err := makeTable(t.Context(), filepath.Join(dir, "silver", "orders")); err != nil {
		t.Fatal(err)
	}
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	k, err := gold.New(gold.Options{
		Connector: "sums",
		Lake:      b,
		Path:      "gold/sums",
		Query:     "SELECT count(*) AS n, max(id) AS last FROM silver.orders",
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.Step(t.Context()); err != nil {
		t.Fatal(err)
	}

	run := func(args ...string) (int, string) {
		var out bytes.Buffer
		code := Main(Streams{In: strings.NewReader(""), Out: &out, Err: &out}, nil, args, "1")
		return code, out.String()
	}

	table := filepath.Join(dir, "gold", "sums")
	if code, out := run("table", "verify", table); code != exitOK ||
		!strings.Contains(out, "silver/orders: version 2\nthe query returns 1 rows: 0 missing") {
		t.Errorf("%d %s", code, out)
	}
}
