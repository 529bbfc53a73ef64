//go:build real

package postgres

import (
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
)

func fromEnv(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

func TestDialect(t *testing.T) {
	r := rand.New(rand.NewPCG(uint64(fromEnv("SLUICE_SEED", 1)), 0))
	m := startMirror(t, tables(r))
	const counts = "SELECT (SELECT count(*) FROM {t}), (SELECT count(*) FROM {u})"
	m.await(t, counts, counts)
	t.Run("examples", func(t *testing.T) { testExamples(t, m) })
	t.Run("random", func(t *testing.T) { testRandom(t, m, r) })
	t.Run("gold", func(t *testing.T) { testGold(t, m) })
}

// testExamples has queries that must not be refused.
func testExamples(t *testing.T, m *mirror) {
	everywhere := []string{
		"SELECT id FROM {t} WHERE c = 'paid' ORDER BY id",
		"SELECT id FROM {t} WHERE e >= 'medium' ORDER BY e, id",
		"SELECT id FROM {t} WHERE g = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11' ORDER BY id",
		"SELECT dt::varchar(7) AS month, j ->> 'price' AS price, length(c) AS n, c || '!' AS joined FROM {t} ORDER BY id",
		"SELECT ascii(c) AS a, octet_length(c) AS o, bit_length(c) AS b, initcap(x) AS i, reverse(x) AS r FROM {t} ORDER BY id",
		"SELECT ascii('🙂') AS a, chr(8364) AS c, initcap('o''NEIL 1st_a') AS i, translate('abéc', 'éaéb', 'x€') AS t, repeat('é', 2) AS r",
		"SELECT min(e) AS least, max(o::text) AS most FROM {t}",
	}

	for _, query := range everywhere {
		if err := m.compare(t, "sluice", query, query, true); err != nil {
			t.Errorf("in the default dialect: %s\n%v", query, err)
		}
	}

	for _, query := range append(everywhere,
		"SELECT s / 10 * 10, tz::date FROM {t} ORDER BY id",
		"SELECT sum(d)::float, round(1 / 3.0 * 9000000), COUNT(*), avg(s) AS Mean, max(id) AS \"Last\" FROM {t}",
		`SELECT ID FROM {t} WHERE x LIKE 'a\_%' ORDER BY id`,
		"SELECT DISTINCT * FROM (SELECT e, b FROM {t}) q ORDER BY e, b",
		"SELECT string_agg(x, ',') FROM (SELECT x FROM {t} ORDER BY id DESC) q",
		"SELECT 1::int, 'a'::varchar(3), CASE WHEN b THEN 1 END, trim(x), extract(year FROM tz), (SELECT max(i) FROM {u}) FROM {t} ORDER BY id",
		"SELECT id FROM {t} WHERE s <> 0 AND 100 / s > 3 OR s = 0 OR 10 / s = 1 ORDER BY id",
		"SELECT id FROM {t} WHERE s <> 0 AND 100 / s > 3 ORDER BY id",
		"SELECT coalesce(d, 0)::text AS shown, count(*) FROM {t} GROUP BY coalesce(d, 0) HAVING coalesce(d, 0) > 0 ORDER BY coalesce(d, 0)",
	) {
		if err := m.compare(t, "postgres", query, query, true); err != nil {
			t.Errorf("%s\n%v", query, err)
		}
	}

	if rows, err := m.ask(t, "postgres", "SELECT * FROM {t} LIMIT 1"); err != nil || len(rows[0]) != len(columns)+1 {
		t.Errorf("* has other columns than the table: %v, %v", rows, err)
	}
	_, header, err := m.send(t, http.MethodPost, "/sluice/v1/sql", map[string]string{"sql": inLake("SELECT tz::date FROM {t}")})
	if hint := header.Get("Sluice-Hint"); err != nil || !strings.Contains(hint, "Europe/Berlin") {
		t.Errorf("the hint is %q, %v", hint, err)
	}
}

// testRandom checks that a query has PostgreSQL's answer or is refused, and that few are.
func testRandom(t *testing.T, m *mirror, r *rand.Rand) {
	var answered, refused, wrong int
	for range fromEnv("SLUICE_QUERIES", 6000) {
		query := generate(r, "query", 1+r.IntN(3))
		switch err := m.compare(t, "postgres", query, query, false); {
		case err == nil:
			answered++
		case errors.Is(err, errInvalid):
		case errors.Is(err, errRefused):
			refused++
			if os.Getenv("SLUICE_REFUSALS") != "" {
				t.Logf("REFUSAL %v\t%s", err, query)
			}
		default:
			t.Errorf("%s\n%v", query, err)
			wrong++
		}

		if wrong == 50 {
			return
		}
	}

	t.Logf("%d queries have PostgreSQL's answer, and %d are refused", answered, refused)
	if refused > answered/5 {
		t.Error("too many queries are refused: SLUICE_REFUSALS=1 lists them")
	}
}

// testGold follows a table whose enum gains a value in the middle of its order.
func testGold(t *testing.T, m *mirror) {
	const query = "SELECT c, tz::date AS day, max(e) AS worst, count(*) FILTER (WHERE e > 'low') AS pressing, avg(s) AS mean, " +
		"sum(s) / count(*) AS whole FROM {t} WHERE e < 'high' GROUP BY 1, 2"
	config := map[string]string{"connector.class": "LakehouseGold", "gold.query": inLake(query), "gold.dialect": "postgres"}
	if _, _, err := m.send(t, http.MethodPut, "/connectors/days/config", config); err != nil {
		t.Fatal(err)
	}

	const order = " ORDER BY worst, c, day"
	m.await(t, "SELECT * FROM gold.days"+order, query+order)
	m.exec(t, "UPDATE t SET s = 5 WHERE id < 9") // the log describes the table before the enum changes
	m.await(t, "SELECT * FROM gold.days"+order, query+order)
	m.exec(t, "ALTER TYPE priority ADD VALUE 'a little' AFTER 'low'")
	m.exec(t, "UPDATE t SET e = 'a little' WHERE id % 3 = 0; DELETE FROM t WHERE id % 7 = 1")
	m.await(t, "SELECT * FROM gold.days"+order, query+order)
}
