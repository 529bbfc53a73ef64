package sql

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/testkit/expect"
)

// limitLake has 3000 rows in t, which all join the one row of big with its text of 200 kB.
func limitLake(t *testing.T) Lake {
	b := mem.New("lake")
	var rows strings.Builder
	for i := range 3000 {
		fmt.Fprintf(&rows, "%d | 1 | n%d\n", i, i)
	}
	makeTable(t, b, "silver/t", "id long, k long, name string", rows.String())
	makeTable(t, b, "silver/big", "k long, s string", "1 | "+strings.Repeat("a", 200_000))
	return Lake{Bucket: b}
}

// tenMB is a constant text of 10 MB.
var tenMB = strings.Repeat("replace(", 6) + "'aaaaaaaaaa'" + strings.Repeat(", 'a', 'aaaaaaaaaa')", 6)

func times(n int, text, between string) string { return strings.Repeat(text+between, n-1) + text }

func TestOversizedQueriesFailEarly(t *testing.T) {
	lake := limitLake(t)
	const joined = " FROM silver.t JOIN silver.big USING (k)"
	doubled := "SELECT name AS s FROM silver.t"
	for range 30 {
		doubled = "SELECT s || s AS s FROM (" + doubled + ") x"
	}

	for name, text := range map[string]string{
		"constants": "SELECT " + times(300, tenMB, ", "),
		"one value": "SELECT " + times(3000, "s", ", ") + joined,
		"concat":    "SELECT length(concat(" + times(3000, "s", ", ") + "))" + joined,
		"replace":   "SELECT replace(s, 'a', s)" + joined,
		"doubled":   doubled,
		"columns":   "SELECT " + times(20_000, "id", ",") + " FROM silver.t",
		"stars":     "SELECT " + times(9000, "*", ",") + " FROM silver.t",
		"groups":    "SELECT count(*)" + joined + " GROUP BY name || s",
		"maxima":    "SELECT max(s)" + joined + " GROUP BY id",
		"distinct":  "SELECT DISTINCT id, s" + joined,
		"order":     "SELECT name || s" + joined + " ORDER BY id",
		"keys of a join": "SELECT count(*) FROM silver.t a JOIN silver.t b ON a.name || '" + strings.Repeat("y", 200_000) +
			"' = b.name || '" + strings.Repeat("x", 200_000) + "'",
		"values of IN": "SELECT 1" + joined + " WHERE s || name IN (SELECT name || s" + joined + ")",
		"WITH": "WITH w AS (SELECT '" + strings.Repeat("x", 900_000) + "' AS s) " +
			times(25, "SELECT length(s) FROM w", " UNION ALL "),
	} {
		var before, after runtime.MemStats
		shared := NewBudget(1 << 30)
		runtime.ReadMemStats(&before)
		_, err := answer(lake, text, Options{Memory: 16 << 20, Shared: shared})
		runtime.ReadMemStats(&after)
		if made := (after.TotalAlloc - before.TotalAlloc) >> 20; !errors.Is(err, expr.ErrMemory) || made > 300 || shared.held.Load() != 0 {
			t.Errorf("%s: %.200v, after %d MiB; %d bytes are still held", name, err, made, shared.held.Load())
		}
	}
}

func TestLargeValuesComeInSmallBatches(t *testing.T) {
	t.Parallel()
	lake := limitLake(t)
	const joined = " FROM silver.t JOIN silver.big USING (k) WHERE id < 300"

	o := Options{Memory: 32 << 20}
	for text, want := range map[string]string{
		"SELECT length(" + tenMB + ")": "10000000",
		"SELECT sum(id), sum(length(name || s)) FILTER (WHERE id % 2 = 0)" + joined:                                       "44850 30000545",
		"SELECT sum(id)" + joined + " AND ends_with(s || name, '9')":                                                      "4620",
		"SELECT id" + joined + " ORDER BY s || name DESC LIMIT 1":                                                         "99",
		"SELECT count(*) FROM silver.t WHERE id IN (" + times(100_000, "7", ",") + ")":                                    "1",
		"SELECT count(*) FROM silver.t WHERE id NOT IN (" + times(99, "7", ",") + ", NULL)":                               "0",
		"SELECT sum(b.id) FROM (SELECT * " + joined + ") a JOIN silver.t b ON left(a.name || s, length(a.name)) = b.name": "44850",
	} {
		if got, err := answer(lake, text, Options{Memory: 2 * o.Memory}); err != nil || len(got) != 1 || got[0] != want {
			t.Errorf("%.100s: %v, %v; want %s", text, got, err, want)
		}
	}

	q, err := Prepare(t.Context(), "SELECT id, s"+joined, lake, o)
	if err != nil {
		t.Fatal(err)
	}

	rows := int64(0)
	for rec, err := range q.Run(t.Context()) {
		if err != nil || rec.NumRows() > 100 || WholeAt(rec, 0) != rows {
			t.Fatal(rows, err)
		}
		rows += rec.NumRows()
	}

	if rows != 300 {
		t.Errorf("%d rows", rows)
	}
}

func TestLargeRowsAndQueriesUseTheSharedMemory(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"SELECT length(" + tenMB + " || 'x')", "SELECT greatest(" + times(20_000, "1", ",") + ")"} {
		shared := NewBudget(64 << 20)
		if _, err := answer(Lake{}, text, Options{Shared: shared}); err != nil || shared.held.Load() != 0 {
			t.Errorf("%.20s alone: %v; %d bytes are still held", text, err, shared.held.Load())
		}
		shared.take(60 << 20)
		if _, err := answer(Lake{}, text, Options{Shared: shared}); !errors.Is(err, ErrBusy) || AtFault(err) {
			t.Errorf("%.20s beside others: %v", text, err)
		}
	}
}

// TestQueriesEndWithTheirContext has queries that would run for hours.
func TestQueriesEndWithTheirContext(t *testing.T) {
	t.Parallel()
	lake := limitLake(t)
	pattern := "'%" + strings.Repeat("a", 100_000) + "b'"
	for _, text := range []string{
		"SELECT count(*) FROM silver.t a JOIN silver.t b USING (k) JOIN silver.t c USING (k) JOIN silver.t d USING (k)",
		"SELECT count(*) FROM silver.t a JOIN silver.t b USING (k) JOIN silver.t c ON a.k = c.k AND a.id + b.id + c.id < 0",
		"SELECT count(*) FROM silver.big WHERE " + times(9, "s LIKE "+pattern, " OR "),
		"SELECT count(*) FROM silver.t JOIN silver.big USING (k) WHERE name || s ILIKE " + pattern,
		"SELECT count(" + tenMB + " LIKE " + pattern + ")",
		"SELECT count('" + strings.Repeat("a", 900_000) + "' LIKE " + pattern + ")",
	} {
		{
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			q, err := Prepare(ctx, text, lake, Options{})
			if err == nil {
				for _, err = range q.Run(ctx) {
				}
			}

			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || AtFault(err) {
				t.Errorf("%.100s: %.200v", text, err)
			}
		}
	}
}

// serialLake returns a lake with the table t. Its column n counts from 0, and s has the same number padded to some digits.
func serialLake(t *testing.T, count, digits int) Lake {
	var text strings.Builder
	for n := range count {
		fmt.Fprintf(&text, "%d | %0*d\n", n, digits, n)
	}

	lake := Lake{Bucket: mem.New("lake")}
	makeTable(t, lake.Bucket, "t", "n long, s string", text.String())
	return lake
}

func TestASortWithALimitNeedsMemoryOnlyForTheBestRows(t *testing.T) {
	t.Parallel()

	const query = "SELECT n FROM t ORDER BY s DESC"
	lake, o := serialLake(t, 1500, 1000), Options{Memory: 1 << 20}
	expect.Equal(t, expect.Must(answer(lake, query+" LIMIT 2 OFFSET 1", o)), []string{"1498", "1497"})

	_, err := answer(lake, query, o)
	expect.Error(t, err, expr.ErrMemory.Error())
}
