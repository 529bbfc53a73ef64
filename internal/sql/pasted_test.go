package sql

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/spill"
)

// pastedLake has the tables of testdata/pasted.sql.
func pastedLake(t *testing.T) Lake {
	b := mem.New("lake")
	makeTable(t, b, "silver/o", "id integer, c integer, state string, code string, total decimal(10,2), w double, placed timestamp, "+
		"sent timestamp, local timestamp_ntz, day date, tags string, doc string", `
1|10|paid|a_1|10.59|1.75|2026-01-31T23:30:00Z|2026-02-02T01:00:00.5Z|2026-03-29T02:30:00|2026-01-31|a,b|{"a": {"b": [1, 2]}, "k": "v"}
2|10|new|ab1|-20.55|-2.5|2026-02-01T10:00:00Z|2026-02-01T09:00:00Z|2026-10-25T02:30:00|2026-02-02|b|{"a": 1}`, `
3|11|sent|B%|0.50|0.1|2026-07-01T22:00:00Z|2026-07-04T21:00:00Z|2026-07-01T12:00:00|2026-02-02|-|["k", 2]
4|-|-|-|-|-|-|-|-|-|-|-`)

	makeTable(t, b, "silver/c", "id integer, name string, land integer", "10|Ann|1", "11|Bo|3\n12|Cy|2")
	makeTable(t, b, "silver/l", "land integer, zone string", "1|Europe/Berlin", "2|Asia/Kolkata")
	return Lake{Bucket: b}
}

// sameSpelling returns one spelling for the numbers and the times that PostgreSQL and Sluice write differently in JSON.
func sameSpelling(value string) string {
	var text string
	if json.Unmarshal([]byte(value), &text) != nil || value == "null" {
		text = value
	}
	if n, ok := new(big.Rat).SetString(text); ok {
		return n.RatString()
	}

	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05.999999"} {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC().Format(layout)
		}
	}

	return text
}

// pasted is a query as a person wrote it, as pg_dump prints it and as \d+ prints it, with the rows that PostgreSQL returned.
type pasted struct {
	Texts []string
	Rows  [][]json.RawMessage
}

func readPasted(t *testing.T) (all []pasted) {
	recorded, err := os.ReadFile("testdata/pasted.jsonl")
	if err != nil {
		t.Fatal(err)
	}

	for line := range bytes.Lines(recorded) {
		var p pasted
		if err := json.Unmarshal(line, &p); err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}

	return all
}

// lines returns each row as one text, with the same spelling for equal values.
func lines[T ~string | ~[]byte](rows [][]T) (all []string) {
	for _, row := range rows {
		var values []string
		for _, value := range row {
			values = append(values, sameSpelling(string(value)))
		}
		all = append(all, strings.Join(values, " | "))
	}
	return all
}

func TestPastedFromPostgres(t *testing.T) {
	t.Parallel()
	lake := pastedLake(t)
	for _, p := range readPasted(t) {
		dialects := []Dialect{Postgres, Sluice}
		if strings.HasPrefix(p.Texts[0], "/* postgres */") {
			dialects = dialects[:1]
		}

		for _, dialect := range dialects {
			for _, text := range p.Texts {
				got, err := answers(lake, text, Options{Dialect: dialect})
				if err != nil || !slices.Equal(lines(got), lines(p.Rows)) {
					t.Errorf("in the dialect %s: %s\ngot   %q, %v\nwant  %q", dialect, text, lines(got), err, lines(p.Rows))
				}
			}
		}
	}
}

// TestPastedViewsFollowChanges keeps each query as a gold table does, while its tables get their rows in two steps.
func TestPastedViewsFollowChanges(t *testing.T) {
	t.Parallel()
	lake := pastedLake(t)
	for _, p := range readPasted(t) {
		now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
		q, err := Prepare(t.Context(), p.Texts[1], lake, Options{Dialect: Postgres, Repeatable: true, Now: now, Clock: &now})
		if err != nil {
			t.Fatalf("%s: %v", p.Texts[1], err)
		}

		counts := followVersions(t, q, now)
		for _, line := range lines(p.Rows) {
			counts[line]--
		}
		maps.DeleteFunc(counts, func(_ string, n int64) bool { return n == 0 })
		if len(counts) > 0 {
			t.Errorf("%s\nhas these rows more often than PostgreSQL: %v", p.Texts[1], counts)
		}
	}
}

// followVersions moves a View through the versions 1 and 2 of its tables, and returns how often it has each row.
func followVersions(t *testing.T, q *Query, now time.Time) map[string]int64 {
	space := spill.NewSpace(spill.NewBudget(1<<20), "")
	defer space.Close()

	view, counts := q.View(space, false), map[string]int64{}
	for _, version := range []int64{1, 2} {
		var next []*delta.Snapshot
		for _, table := range q.Tables() {
			s, err := table.Table().SnapshotAt(t.Context(), version)
			if err != nil {
				t.Fatal(err)
			}
			next = append(next, s)
		}

		err := view.Step(t.Context(), next, now, func(cols []*vec.Vec, n int, sign int64) error {
			for i := range n {
				var row []string
				for _, v := range cols {
					if v.IsNull(i) {
						row = append(row, "null")
					} else {
						row = append(row, columnar.FormatValue(v.Value(i), v.Type))
					}
				}
				counts[lines([][]string{row})[0]] += sign
			}

			return nil
		})
		if err != nil {
			t.Fatalf("%s: %v", q.text, err)
		}
	}

	return counts
}

func TestPastedAndRefused(t *testing.T) {
	t.Parallel()
	lake := pastedLake(t)
	for query, want := range map[string]string{
		"SELECT 'low'::priority < 'high'::priority":                                 `"priority" is not a type`,
		"SELECT CASE WHEN id = 1 THEN 'a'::e ELSE 'b'::e END FROM silver.o":         `"e" is not a type`,
		"SELECT id::public.year FROM silver.o":                                      "base type",
		"SELECT code = '10.0.0.1'::inet FROM silver.o":                              `"inet" is not a type`,
		"SELECT public.group_concat(code) FROM silver.o":                            "user-defined function",
		"SELECT 1 FROM (silver.o JOIN silver.c ON true) j":                          "cannot have a name",
		"SELECT 1 FROM silver.l JOIN (silver.o JOIN silver.c ON zone = '') ON true": `no column "zone"`,
		"SELECT 1 FROM silver.o RIGHT JOIN generate_series(1, id) n ON true":        "LEFT JOIN … ON true",
		"SELECT sent - placed > 5 FROM silver.o":                                    "cannot be compared",
		"SELECT (sent - placed)::bigint FROM silver.o":                              "extract(epoch",
		"SELECT array_agg(sent - placed) FROM silver.o":                             "cannot hold intervals",
		"SELECT sent + placed FROM silver.o":                                        "not supported",
		"SELECT INTERVAL '1 day 2 days'":                                            "an interval is",
		"SELECT INTERVAL '1.5 months'":                                              "an interval is",
		"SELECT INTERVAL '1 day' * 1e30":                                            "longer than",
		"SELECT code::interval FROM silver.o":                                       "is not an interval",
		"SELECT code::uuid FROM silver.o":                                           "is not a uuid",
		"SELECT code::jsonb FROM silver.o":                                          "is not JSON",
		"SELECT now() AT TIME ZONE '+02'":                                           "unknown time zone",
		"SELECT generate_series(1, 2, 0)":                                           "step",
		"SELECT DISTINCT ON (id) generate_series(1, id) FROM silver.o":              "query in FROM",
		"SELECT percentile_cont(2) WITHIN GROUP (ORDER BY id) FROM silver.o":        "from 0 to 1",
		"SELECT percentile_cont(id, 0.5) FROM silver.o":                             "WITHIN GROUP",
		"SELECT 1 = ANY ('{1,{2}}')":                                                "one dimension",
		"SELECT 1 ORDER BY 1 FETCH FIRST 1 ROWS WITH TIES":                          "rank()",
		"SELECT 1 FROM " + strings.Repeat("(", 300) + "silver.o":                    "nested deeper",
	} {
		for _, dialect := range []Dialect{Postgres, Sluice} {
			if got, err := answer(lake, query, Options{Dialect: dialect}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("in the dialect %s: %s: %s, %v, want %q", dialect, query, got, err, want)
			}
		}
	}
}

func TestSeriesIsLimitedByMemory(t *testing.T) {
	t.Parallel()
	for _, series := range []string{"1, 9000000000000000000", "now(), now() + INTERVAL 1000 YEAR, INTERVAL 1 SECOND"} {
		_, err := answer(Lake{}, "SELECT count(*) FROM generate_series("+series+")", Options{Memory: 1 << 20})
		if !errors.Is(err, expr.ErrMemory) {
			t.Errorf("%s: %v, want ErrMemory", series, err)
		}
	}
}

// The expected values are those of MySQL.
func TestJSONUnquote(t *testing.T) {
	t.Parallel()
	const query = `SELECT json_unquote(json_extract('{"a": "x\u00e4"}', '$.a')), json_unquote('[1, "a"]'),
		json_unquote('"'), json_unquote(NULL)`
	got, err := answer(Lake{}, query, Options{MySQL: true})
	if want := `"xä" "[1, \"a\"]" "\"" null`; err != nil || got[0] != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
	if got, err := answer(Lake{}, "SELECT 2 ^ 3", Options{MySQL: true}); err == nil {
		t.Errorf("^ is XOR in MySQL, but the answer is %s", got)
	}
}
