//go:build real

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

// TestSourceViews keeps the views of a real PostgreSQL as gold tables, and compares their rows before and after changes.
func TestSourceViews(t *testing.T) {
	t.Parallel()
	const db = "shop"
	s := startSourcePostgres(t).(*sqlServer)
	url, dir, rest := s.create(t, db), t.TempDir(), ports.Address(t)
	s.exec(t, db, `CREATE TYPE state AS ENUM ('new', 'paid', 'sent'); CREATE DOMAIN amount AS numeric(10,2);
		CREATE TABLE orders (id int PRIMARY KEY, item int, state state, total amount, placed timestamptz, sent timestamptz);
		INSERT INTO orders SELECT i, i % 3, (ARRAY['new', 'paid', 'sent'])[i % 3 + 1]::state, i * 1.25, at, at + i * interval '7 hours'
			FROM generate_series(1, 12) i, CAST('2026-01-30 23:30Z' AS timestamptz) at;
		CREATE VIEW times AS SELECT DISTINCT ON (o.item) o.id AS "Order Id", o.state, sent - placed AS took, (total * 2)::amount AS twice
			FROM orders o JOIN items i ON i.id = o.item WHERE state IN ('paid', 'sent') AND i.note NOT LIKE 'none%' ORDER BY o.item, sent DESC;
		CREATE MATERIALIZED VIEW late AS SELECT "Order Id" AS id, took, twice FROM times WHERE took > '71 hours' AND state > 'new';
		CREATE FUNCTION tax(numeric) RETURNS numeric LANGUAGE sql AS 'SELECT $1 / 5';
		CREATE VIEW taxes AS SELECT tax(total) FROM orders`)

	n := &node{
		lake: filepath.Join(dir, "lake"),
		rest: "http://" + rest,
		args: []string{"mirror", url, "--data", dir,
			"--rest-listen", rest, "--peer-listen", ports.Address(t), "--memory-limit", "256MiB"},
	}

	n.start(t)
	n.ready(t)
	proc.Eventually(t, waitTimeout, "the views can be kept", func() (bool, string) {
		out, _ := sluice(t, "source", "views", db, "--url", n.rest)
		return strings.Count(out, "can be kept") == 2 && strings.Contains(out, "public.tax is a user-defined function"), out
	})
	mustSluice(t, "source", "views", db, "late", "--create", "--url", n.rest)

	for _, change := range []string{"", "DELETE FROM orders WHERE id = 11; UPDATE orders SET sent = sent + '9 days' WHERE id = 1;"} {
		const rows = "SELECT string_agg(concat_ws('/', id, took, twice), ';' ORDER BY id) AS all_rows FROM "
		s.exec(t, db, change+"REFRESH MATERIALIZED VIEW late")
		want := s.exec(t, db, rows+"late")
		if want == "" {
			t.Fatal("the view has no rows")
		}
		n.awaitAnswer(t, "POST", "/sluice/v1/sql", map[string]string{"sql": rows + "gold.late"}, `"`+want+`"`)
	}

	if out, code := sluice(t, "source", "views", db, "--create", "--url", n.rest); code != 0 || strings.Contains(out, "was created") {
		t.Errorf("creating the tables again: exit code %d\n%s", code, out)
	}
}
