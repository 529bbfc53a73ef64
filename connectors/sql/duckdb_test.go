package sql

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/store/file"
	"sluice.io/sluice/internal/testkit/engines"
)

// TestDuckDBAgrees compares the results of random queries with those of DuckDB on the same files.
func TestDuckDBAgrees(t *testing.T) {
	duck := engines.Start(t, "duckdb")
	dir := t.TempDir()
	b, err := file.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	seed := rand.Uint64()
	r := rand.New(rand.NewPCG(seed, 9))
	rowsA, filesA := randomRows(r, "a.", 40)
	rowsB, filesB := randomRows(r, "b.", 12)
	makeTable(t, b, "lake/a", randomColumns, filesA...)
	makeTable(t, b, "lake/b", randomColumns, filesB...)
	queries := 25
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		queries = 300
	}
	for range queries {
		q := maker{Rand: r}.query(rowsA, rowsB)
		want, err := duck.Ask(engines.Request{Do: "query", SQL: q.text, Args: map[string]any{"a": dir + "/lake/a", "b": dir + "/lake/b"}})
		if err != nil {
			t.Fatalf("seed %d: %s\n%v", seed, q.text, err)
		}
		for i, row := range want {
			cells := strings.Split(row, "|")
			for k := range cells {
				if cells[k] = plainly(cells[k]); cells[k] == "nan" { // as Python prints it
					cells[k] = "NaN"
				}
			}
			want[i] = strings.Join(cells, "|")
		}
		slices.Sort(want)
		got, err := cells(Lake{Bucket: b}, q.text)
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %s\ngot    %q, %v\nDuckDB %q", seed, q.text, got, err, want)
		}
	}
}
