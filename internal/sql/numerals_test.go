package sql

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/internal/numeral"
)

const huge = "100000000000000000000000000000000000000000"

// numeralLake has tables whose columns id and x are numbers that are stored as text. Those of "odd" have other text, too.
func numeralLake(t *testing.T) Lake {
	b := mem.New("lake")
	sc := schema.Schema{Fields: append([]schema.Field{numeral.Field("id", numeral.Type), numeral.Field("x", numeral.Type)},
		fields("n long, s string").Fields...)}

	for path, files := range map[string][]string{
		"silver/a":   {"1|9.5|100|9.5\n2|100|9|100\n3|-20.25|-|x", "10|9.50|-|-\n20|-|-|-\n30.00|-3|-3|-3.0"},
		"silver/big": {"1|" + huge + "|-|-\n2|" + huge + ".00000000000000000000000001|-|-"},
		"silver/odd": {"1|n/a|-|-\n2|5|-|-"},
	} {
		tab, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc, Configuration: map[string]string{propKeys: `["id"]`}})
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			addRows(t, tab, f)
		}
	}

	return Lake{Bucket: b}
}

// TestNumbersInText computes with Oracle's NUMBER and PostgreSQL's numeric wherever numbers are allowed.
func TestNumbersInText(t *testing.T) {
	t.Parallel()
	lake := numeralLake(t)
	const a = " FROM silver.a "
	for _, c := range [][2]string{
		{"SELECT max(x), min(x), sum(x), avg(x), count(DISTINCT x), sum(DISTINCT x)" + a, "100 -20.25 95.75 19.15 4 86.25"},
		{"SELECT x" + a + "ORDER BY x, id", "-20.25; -3; 9.5; 9.50; 100; null"},
		{"SELECT id" + a + "WHERE x > 10 OR x <= '-4' ORDER BY id DESC", "3; 2"},
		{"SELECT id" + a + "WHERE x = 9.500 ORDER BY id", "1; 10"},
		{"SELECT id" + a + "WHERE x <> '9.5' AND id IN (2, 30, '1e1') ORDER BY id", "2; 30.00"},
		{"SELECT id" + a + "WHERE x NOT IN (100, NULL) OR x BETWEEN -5 AND 1e0", "30.00"},
		{"SELECT x::double, count(*)" + a + "GROUP BY x HAVING sum(x) > 18 ORDER BY 1", "9.5 2; 100 1"},
		{"SELECT count(*) FROM (SELECT DISTINCT x" + a + ")", "5"},
		{"SELECT count(*)" + a + "l JOIN silver.a r ON l.x = r.x", "7"},
		{"SELECT l.id, r.id" + a + "l JOIN silver.a r ON l.x = r.n ORDER BY 1", "2 1; 30.00 30.00"},
		{"SELECT count(*)" + a + "WHERE x = s", "3"},
		{"SELECT id" + a + "WHERE n IN (SELECT x" + a + ") ORDER BY id", "1; 30.00"},
		{"SELECT max(v) FROM (SELECT x AS v" + a + "UNION ALL SELECT 99.5)", "100"},
		{"SELECT max(v) FROM (SELECT coalesce(x, 0) AS v" + a + ")", "100"},
		{"SELECT x + 1, x - 0.001, x * x, x / 3, x // 2, x % 2, x / 0, -x, x * 1e0" + a + "WHERE id = 3",
			"-19.25 -20.251 410.0625 -6.75 -10 -0.25 null 20.25 -20.25"},
		{"SELECT abs(x), round(x, 1), round(x, -1), floor(x), ceil(x), sign(x), greatest(x, -3), x::long, x::decimal(4,1)" + a + "WHERE id = 3",
			"20.25 -20.3 -20 -21 -20 -1 -3 -20 -20.3"},
		{"SELECT id / 3" + a + "WHERE id = 2", "0.66666666666666666667"},
		{"SELECT x || '!', length(x), x LIKE '%0'" + a + "WHERE id = 10", "9.50! 4 true"},
		{"SELECT max(CAST(x AS string)), max(coalesce(x, 'none')), max(s)" + a, "9.50 none x"},
		{"SELECT sum(x), count(DISTINCT x) FROM silver.big", "2" + huge[1:] + ".00000000000000000000000001 2"},
		{"SELECT id FROM silver.big WHERE x > '" + huge + "'", "2"},
		{"SELECT x, x = 'n/a' FROM silver.odd ORDER BY x", "5 false; n/a true"},
	} {
		rows, err := answer(lake, c[0], Options{})
		if got := strings.ReplaceAll(strings.Join(rows, "; "), `"`, ""); err != nil || got != c[1] {
			t.Errorf("%s\ngot   %s, %v\nwant  %s", c[0], got, err, c[1])
		}
	}

	if _, err := answer(lake, "SELECT sum(x) FROM silver.odd", Options{}); !AtFault(err) || !strings.Contains(err.Error(), `"n/a"`) {
		t.Errorf("the sum of a text: %v", err)
	}
}

// TestNumbersInKeys asks the index for the shortest text of a key, and finds a row whose key has more zeros.
func TestNumbersInKeys(t *testing.T) {
	t.Parallel()
	asked := ""
	find := func(_ context.Context, s *delta.Snapshot, key []connectors.Value) (rows.Place, error) {
		asked = key[0].Str
		return rows.Place{Version: s.Version}, nil
	}

	got, err := answer(numeralLake(t), "SELECT n FROM silver.a WHERE id = 30.0", Options{Find: find})
	if err != nil || asked != "30" || strings.Join(got, ";") != "-3" {
		t.Errorf("%q, %v; the index was asked for %q", got, err, asked)
	}
}
