package gold

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/spill"
)

// shop is a lake with customers, orders and payments, and its clock.
type shop struct {
	t           *testing.T
	lake        objstore.Bucket
	c, o, p     *source
	now         time.Time
	maintainers int
}

func newShop(t *testing.T) *shop {
	s := &shop{t: t, lake: mem.New("lake"), now: time.Date(2026, 1, 5, 11, 50, 0, 0, time.UTC)}
	text := schema.Of(schema.String)
	types := map[string]schema.Type{
		"country": text,
		"status":  text,
		"attrs":   text,
		"ts":      schema.Of(schema.Timestamp),
		"total":   schema.DecimalOf(12, 2),
		"amount":  schema.DecimalOf(12, 2),
		"tags":    {Kind: schema.Array, Elem: &text, ElemNullable: true},
	}

	table := func(path, columns string) *source {
		var sc schema.Schema
		for name := range strings.FieldsSeq(columns) {
			f := schema.Field{Name: name, Type: schema.Of(schema.Long), Nullable: true}
			if t, ok := types[name]; ok {
				f.Type = t
			}
			sc.Fields = append(sc.Fields, f)
		}
		return newSource(t, s.lake, path, sc)
	}

	s.c, s.o = table("silver/customers", "id country"), table("silver/orders", "id customer status total ts attrs tags")
	s.p = table("silver/payments", "id ord customer amount ts")
	s.c.put(nil, "1 PT", "2 DE", "3 PT")
	s.o.put(nil, `1 1 PAID 10 10:05 {"via":"web"} [a,b]`, `2 1 NEW 30 10:20 {"via":"app"} [a]`, `3 2 PAID 20 11:10 {"via":"web"} []`,
		`4 9 PAID 40 11:40 {} [b]`)
	s.p.put(nil, "1 1 1 10 10:30", "2 3 2 20 11:15", "3 8 2 5 11:50")
	return s
}

// put deletes rows by id and adds others, whose values are separated by spaces. ∅ is NULL, and times are of 2026-01-05.
func (s *source) put(gone []int64, lines ...string) {
	s.t.Helper()
	sc := s.tab.Cached().Schema()
	b := columnar.NewBuilder(sc)
	for _, line := range lines {
		for c, text := range strings.Fields(line) {
			t := sc.Fields[c].Type
			v, _ := rows.ParseValue(text, t)
			switch {
			case text == "∅":
				v = connectors.NullValue()
			case t.Kind == schema.Timestamp:
				v, _ = rows.ParseValue("2026-01-05 "+text+":00", t)
			case t.Kind == schema.Array:
				var tags []connectors.Value
				for tag := range strings.FieldsFuncSeq(text, func(r rune) bool { return r < 'a' }) {
					tags = append(tags, connectors.Text(tag))
				}
				v = connectors.Nested(schema.Array, tags)
			}

			if err := b.Append(c, v); err != nil {
				s.t.Fatalf("%s: %v", line, err)
			}
		}
	}

	s.commit(gone, b.NewRecord())
}

// inFull replaces the short names of tables in a query.
func inFull(query string) string {
	query = strings.Replace(query, "o, c ", "o, silver.customers c ", 1)
	return regexp.MustCompile(`(FROM|JOIN) [cop]\b`).ReplaceAllStringFunc(query, func(from string) string {
		at := len(from) - 1
		return from[:at] + map[string]string{"c": "silver.customers ", "o": "silver.orders ", "p": "silver.payments "}[from[at:]] + from[at:]
	})
}

// keep returns a Maintainer for the table gold/g0, and then for gold/g1 and so on.
func (s *shop) keep(query string) *Maintainer {
	s.t.Helper()
	name := fmt.Sprint("g", s.maintainers)
	s.maintainers++
	k, err := New(Options{Connector: name, Lake: s.lake, Path: "gold/" + name, Query: inFull(query), Now: func() time.Time { return s.now }})
	if err != nil {
		s.t.Fatalf("%s: %v", query, err)
	}
	s.t.Cleanup(k.Close)
	return k
}

// follow runs a step, which must be from changes unless it is the first, and compares the table with a new computation.
func (s *shop) follow(k *Maintainer) {
	s.t.Helper()
	first := k.Table() == nil
	result, err := k.Step(s.t.Context())
	if err == nil {
		_, err = k.Flush(s.t.Context())
	}
	if err != nil || result.Anew != first {
		s.t.Fatalf("%s: %+v, %v", k.Query, result, err)
	}
	if v, err := Verify(s.t.Context(), k.Table()); err != nil || v.Missing+v.Extra > 0 || (result.Rows > 0 && v.Rows != result.Rows) {
		s.t.Fatalf("%s: %+v, %v", k.Query, v, err)
	}
}

var shortForms = regexp.MustCompile(`\.0+$|^2026-01-05.|:00(\.0+)?(Z| UTC|\+00(:00)?)?$`)

// expect compares the sorted rows of a table, in the form that put takes.
func (s *shop) expect(k *Maintainer, want string) {
	s.t.Helper()
	var got []string
	for b, err := range rows.Scan(s.t.Context(), k.Table(), rows.Options{}) {
		if err != nil {
			s.t.Fatal(err)
		}

		for i := range int(b.Record.NumRows()) {
			var cells []string
			for c, f := range k.Table().Schema().Fields {
				text := "∅"
				if v := columnar.ValueAt(b.Record.Column(c), f.Type, i); f.Type.Kind == schema.Array {
					var tags []string
					for _, tag := range v.Kids() {
						tags = append(tags, tag.Str)
					}
					text = fmt.Sprint(tags)
				} else if v.State == connectors.Present {
					text = shortForms.ReplaceAllString(columnar.FormatValue(v, f.Type), "")
				}

				cells = append(cells, text)
			}

			got = append(got, strings.Join(cells, " "))
		}
	}

	slices.Sort(got)
	if strings.Join(got, ", ") != want {
		s.t.Errorf("%s\ngot  %s\nwant %s", k.Query, strings.Join(got, ", "), want)
	}
}

// views are the usual shapes of queries, with the rows that DuckDB returns before and after the changes of TestViews.
var views = []struct{ name, query, before, after string }{
	{"sums", "SELECT status, count(*) AS n, sum(total) AS s FROM o GROUP BY status", "NEW 1 30, PAID 3 70", "NEW 1 50, PAID 3 60"},
	{"day", "SELECT date_trunc('day', ts) AS d, count(DISTINCT customer) AS n, max(total) AS m FROM o GROUP BY 1",
		"00:00 3 40", "00:00 2 50"},
	{"star", "SELECT country, sum(total) AS s FROM o JOIN c ON c.id = o.customer GROUP BY country", "DE 20, PT 40", "PT 10, US 100"},
	{"filter", "SELECT id, total * 2 AS t FROM o WHERE status = 'PAID'", "1 20, 3 40, 4 80", "1 20, 2 60, 3 40"},
	{"enrich", "SELECT o.id, c.country FROM o LEFT JOIN c ON c.id = o.customer", "1 PT, 2 PT, 3 DE, 4 ∅", "1 PT, 2 US, 3 US, 5 US"},
	{"comma", "SELECT o.* FROM o, c WHERE c.id = o.customer AND c.country = 'PT'",
		`1 1 PAID 10 10:05 {"via":"web"} [a b], 2 1 NEW 30 10:20 {"via":"app"} [a]`, `1 1 PAID 10 10:05 {"via":"web"} [a b]`},
	{"many", "SELECT o.id, p.id AS pay FROM o JOIN p ON p.customer = o.customer AND p.ts BETWEEN o.ts AND o.ts + INTERVAL 1 HOUR",
		"1 1, 2 1, 3 2, 3 3", "1 1, 3 3"},
	{"full", "SELECT o.id, p.id AS pay FROM o FULL JOIN p ON p.ord = o.id", "1 1, 2 ∅, 3 2, 4 ∅, ∅ 3", "1 1, 2 ∅, 3 ∅, 5 ∅, ∅ 3"},
	{"anti", "SELECT id FROM o WHERE NOT EXISTS (SELECT 1 FROM p WHERE p.ord = o.id)", "2, 4", "2, 3, 5"},
	{"semi", "SELECT id FROM c WHERE id IN (SELECT customer FROM o WHERE total > 25)", "1", "2"},
	{"having", "SELECT customer, sum(total) AS s FROM o GROUP BY customer HAVING count(*) > 1", "1 40", "2 100"},
	{"distinct", "SELECT DISTINCT customer, status FROM o", "1 NEW, 1 PAID, 2 PAID, 9 PAID", "1 PAID, 2 NEW, 2 PAID"},
	{"union", "SELECT customer, total FROM o UNION ALL SELECT customer, -amount FROM p",
		"1 -10, 1 10, 1 30, 2 -20, 2 -5, 2 20, 9 40", "1 -10, 1 10, 2 -5, 2 20, 2 30, 2 50"},
	{"nested", "SELECT n, count(*) AS k FROM (SELECT customer, count(*) AS n FROM o GROUP BY customer) t GROUP BY n",
		"1 2, 2 1", "1 1, 3 1"},
	{"dbt", "WITH s AS (SELECT customer, sum(total) AS spent FROM o GROUP BY 1), f AS (SELECT c.*, spent FROM c LEFT JOIN " +
		"s ON s.customer = c.id) SELECT * FROM f", "1 PT 40, 2 DE 20, 3 PT ∅", "1 PT 10, 2 US 100, 3 PT ∅"},
	{"ratio", "SELECT customer, b.n / a.n AS r FROM (SELECT customer, count(*) AS n FROM o GROUP BY 1) a JOIN (SELECT " +
		"customer, count(*) AS n FROM p GROUP BY 1) b USING (customer)", "1 0.5, 2 2", "1 1, 2 0.3333333333333333"},
	{"lowest", "SELECT id FROM o WHERE total = (SELECT min(total) FROM silver.orders x WHERE x.customer = o.customer)",
		"1, 3, 4", "1, 3"},
	{"latest", "SELECT customer, id FROM (SELECT *, row_number() OVER (PARTITION BY customer ORDER BY ts DESC, id) AS r FROM " +
		"o) t WHERE r = 1", "1 2, 2 3, 9 4", "1 1, 2 5"},
	{"top2", "SELECT status, id FROM o QUALIFY row_number() OVER (PARTITION BY status ORDER BY total DESC, id) <= 2",
		"NEW 2, PAID 3, PAID 4", "NEW 5, PAID 2, PAID 3"},
	{"top", "SELECT customer, sum(total) AS s FROM o GROUP BY customer ORDER BY s DESC, customer LIMIT 2",
		"1 40, 9 40", "1 10, 2 100"},
	{"running", "SELECT id, sum(total) OVER (PARTITION BY customer ORDER BY ts, id) AS s FROM o",
		"1 10, 2 40, 3 20, 4 40", "1 10, 2 30, 3 50, 5 100"},
	{"tumble", "SELECT time_bucket(INTERVAL 15 MINUTE, ts) AS w, count(*) AS n FROM o GROUP BY 1",
		"10:00 1, 10:15 1, 11:00 1, 11:30 1", "10:00 1, 10:15 1, 11:00 1, 11:45 1"},
	{"recent", "SELECT status, count(*) AS n FROM o WHERE ts > now() - INTERVAL 1 HOUR GROUP BY status", "PAID 2", "NEW 1"},
	{"json", "SELECT attrs ->> 'via' AS via, count(*) AS n FROM o GROUP BY 1", "app 1, web 2, ∅ 1", "app 2, web 2"},
	{"unnest", "SELECT tag, count(*) AS n FROM o, unnest(o.tags) AS u(tag) GROUP BY tag", "a 2, b 2", "a 3, b 1"},
}

// TestViews checks the rows of each view, and that it is kept from changes.
func TestViews(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var maintainers []*Maintainer
	for _, v := range views {
		k := s.keep(v.query)
		s.follow(k)
		s.expect(k, v.before)
		maintainers = append(maintainers, k)
		said, err := Explain(t.Context(), s.lake, k.Query, DialectFor(nil, "", ""), nil)
		if err != nil || strings.Contains(said[1], "can take more work") != (v.name == "running") || len(said) == 3 != (v.name == "ratio") {
			t.Errorf("%s: %q, %v", v.name, said, err)
		}
	}

	s.now = s.now.Add(25 * time.Minute)
	s.o.put([]int64{2, 4}, `2 2 PAID 30 10:20 {"via":"app"} [a]`, `5 2 NEW 50 11:55 {"via":"app"} [a]`)
	s.p.put([]int64{2})
	s.c.put([]int64{2}, "2 US")
	for i, k := range maintainers {
		s.follow(k)
		s.expect(k, views[i].after)
	}
}

// moreViews have the cases that operators treat apart: keys with many rows, ties, NULLs and the clock.
var moreViews = []string{
	"SELECT o.status, p.amount FROM o FULL JOIN p ON p.customer = o.customer",
	"SELECT o.id, p.id AS pay FROM o FULL JOIN p ON p.customer = o.customer AND p.amount < o.total",
	"SELECT c.country, o.tags FROM c LEFT JOIN o ON o.customer = c.id",
	"SELECT c.id, o.total FROM o RIGHT JOIN c ON o.customer = c.id AND o.total > 10 * c.id",
	"SELECT id FROM c WHERE id NOT IN (SELECT ord FROM p WHERE amount > 20)",
	"SELECT id, customer IN (SELECT customer FROM p) AS pays FROM o",
	"SELECT id FROM o WHERE EXISTS (SELECT 1 FROM p WHERE p.customer = o.customer AND p.amount > o.total)",
	"SELECT id FROM o WHERE total > (SELECT avg(amount) FROM p)",
	"SELECT id, (SELECT country FROM c WHERE c.id = o.customer) AS country FROM o",
	"SELECT customer FROM o EXCEPT SELECT ord FROM p",
	"SELECT customer FROM o INTERSECT SELECT ord FROM p",
	"SELECT id, status FROM o ORDER BY total DESC NULLS FIRST LIMIT 3 OFFSET 1",
	"SELECT status FROM o LIMIT 3",
	"SELECT id FROM o QUALIFY row_number() OVER (PARTITION BY customer ORDER BY status) = 1",
	"SELECT id, rank() OVER (PARTITION BY status ORDER BY total) AS r FROM o QUALIFY r < 3",
	"SELECT id FROM o QUALIFY 2 >= dense_rank() OVER (ORDER BY total DESC)",
	"SELECT id, lag(total) OVER (PARTITION BY status ORDER BY ts) AS last FROM o",
	"SELECT customer, min(status) AS a, max_by(id, total) AS b, sum(DISTINCT total) AS s, stddev(total) AS d FROM o GROUP BY 1",
	"SELECT id FROM o WHERE ts BETWEEN now() - INTERVAL 90 MINUTE AND now() - INTERVAL 30 MINUTE",
	"SELECT o.id FROM o JOIN p ON p.ord = o.id WHERE greatest(o.ts, p.ts) >= now() - INTERVAL 1 HOUR",
	"SELECT id, current_date - CAST(ts AS date) AS days FROM o",
	"SELECT count(*) AS n, max(s) AS most FROM gold.g2",
}

// TestViewsUnderRandomChanges compares each view with a new computation after each step. Some hold the rows of their groups,
// as they do if aggregates exceed the memory.
func TestViewsUnderRandomChanges(t *testing.T) {
	t.Parallel()
	rounds := 8
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		rounds = 300
	}

	s, r := newShop(t), rand.New(rand.NewPCG(5, 6))
	var maintainers []*Maintainer
	for _, v := range views {
		maintainers = append(maintainers, s.keep(v.query))
	}

	for _, query := range moreViews {
		maintainers = append(maintainers, s.keep(query))
	}
	for _, v := range views[:3] {
		maintainers = append(maintainers, s.keep(v.query))
		maintainers[len(maintainers)-1].recomputeGroups = true
	}

	pick := func(values string) string { return strings.Fields(values)[r.IntN(len(strings.Fields(values)))] }
	const ids, amounts, times = "1 2 3 4 ∅", "10 10 20 30 45.5 ∅", "10:05 10:50 11:00 11:10 11:30 11:55 12:20 ∅"
	change := func(table *source, most int, columns ...string) {
		var gone []int64
		var add []string
		for _, id := range r.Perm(most)[:r.IntN(most/2+1)] {
			line := fmt.Sprint(id)
			for _, values := range columns {
				line += " " + pick(values)
			}
			gone = append(gone, int64(id))
			if r.IntN(3) > 0 {
				add = append(add, line)
			}
		}

		table.put(gone, add...)
		if r.IntN(6) == 0 {
			if _, err := optimize.Run(t.Context(), table.tab, optimize.Options{}); err != nil {
				t.Fatal(err)
			}
		}
	}

	for range rounds {
		for _, k := range maintainers {
			s.follow(k)
		}
		s.now = s.now.Add(time.Duration(r.IntN(4)) * 40 * time.Minute / time.Duration(rounds))
		change(s.c, 5, "PT DE ∅")
		change(s.o, 16, ids, "NEW PAID ∅", amounts, times, `{"via":"web"} {"via":"app"} {} ∅`, "[a,b] [a,a] [] ∅")
		change(s.p, 10, ids, ids, amounts, times)
	}
}

// TestTimePasses checks that rows leave without a change of a table, and that other uses of the time compute all rows.
func TestTimePasses(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	recent, stamped := s.keep("SELECT id FROM o WHERE ts > now() - INTERVAL 1 HOUR"), s.keep("SELECT max(id) AS id, now() AS seen FROM o")
	s.follow(stamped)

	for _, c := range []struct {
		after time.Duration
		want  string
	}{{0, "3, 4"}, {20*time.Minute - time.Second, "3, 4"}, {time.Second, "4"}, {-5 * time.Second, "4"}, {time.Hour + 5*time.Second, ""}} {
		s.now = s.now.Add(c.after)
		s.follow(recent)
		s.expect(recent, c.want)
	}

	if result := step(t, stamped); !result.Anew || !strings.Contains(result.Why, "the time") {
		t.Errorf("%+v", result)
	}
	s.expect(stamped, "4 13:10")
	s.now = s.now.Add(-time.Hour)
	if _, err := recent.Step(t.Context()); err == nil || !strings.Contains(err.Error(), "ahead of this node's clock") {
		t.Errorf("a clock that is an hour behind: %v", err)
	}
}

// TestBadValue checks that an error of a value names it, is not computed again and again, and ends when the row is corrected.
func TestBadValue(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	k := s.keep("SELECT sum(CAST(country AS int)) AS s FROM c WHERE id > 3")
	s.follow(k)
	s.c.put(nil, "4 n/a")

	for i := range 2 {
		if result, err := k.Step(t.Context()); !errors.Is(err, ErrQuery) || !strings.Contains(err.Error(), "n/a") || result.Anew != (i == 0) {
			t.Errorf("attempt %d: %+v, %v", i, result, err)
		}
	}

	s.c.put([]int64{4}, "4 7")
	step(t, k)
	s.expect(k, "7")
}

// TestStarIsFixed checks that * keeps its columns when a source gets another one, until the query changes.
func TestStarIsFixed(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	columns := func(fields ...schema.Field) {
		c, m := s.c.tab.NewCommit(s.c.tab.Cached()), s.c.tab.Cached().Metadata.Clone()
		m.SchemaString = schema.Schema{Fields: fields}.String()
		c.SetMetadata(m)
		if out := c.Do(t.Context()); out.Err != nil {
			t.Fatal(out.Err)
		}
	}

	restart := func(query string) *Maintainer {
		s.maintainers = 0
		return s.keep(query)
	}

	const query = "WITH a AS (SELECT * FROM c) SELECT * FROM a WHERE id > 2"
	k := restart(query)
	s.follow(k)
	if text, _ := k.Table().Property(propStar); text != `{"silver/customers":["id","country"]}` {
		t.Errorf("the table has stored %s", text)
	}

	old, city := s.c.tab.Cached().Schema().Fields, schema.Field{Name: "city", Type: schema.Of(schema.String), Nullable: true}
	columns(old[0], old[1], city)
	s.c.put(nil, "4 DE Ulm")
	k = restart(query)
	s.follow(k)
	s.expect(k, "3 PT, 4 DE")
	k = restart(query + " AND true")
	s.follow(k)
	s.expect(k, "3 PT ∅, 4 DE Ulm")
	columns(old[0], city)
	step(t, k)
	s.expect(k, "3 ∅, 4 Ulm")
	town := city
	town.Name = "town"
	columns(old[0], town)
	step(t, k)
	columns(old[0], town, city)
	k = restart(query + " AND true")
	step(t, k)
	if got := fmt.Sprint(columnNames(k.Table().Schema())); got != "[id town]" {
		t.Errorf("after one column was renamed and another one added, the table has %s", got)
	}
}

// TestLargeTableBesideOthers checks that state goes to files if neighbours have taken the memory, that compactions leave a large
// file alone and do not end the following, and that a step ends with its context.
func TestLargeTableBesideOthers(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var many []string
	for id := 10; id < 30_000; id++ {
		many = append(many, fmt.Sprint(id, " 1 1 5 ∅"))
	}

	s.p.put(nil, many...)
	k := s.keep("SELECT p.id, c.country FROM p JOIN c ON c.id = p.customer")
	k.Budget, k.Spill = spill.NewBudget(1<<20), t.TempDir()
	spill.NewSpace(k.Budget, "").Charge(1 << 20)
	step(t, k)
	if memory, files := k.StateBytes(); memory > 1<<20 || files < 1<<20 {
		t.Errorf("%d bytes are in memory, and %d in files", memory, files)
	}

	large := slices.Collect(k.Table().Files())[0].Path
	for i := range compactAfter + 2 {
		s.c.put([]int64{2}, fmt.Sprint("2 ", i))
		s.c.put(nil, fmt.Sprint(100+i, " PT"))
		s.p.put(nil, fmt.Sprint(i, " 1 ", 100+i, " 5 ∅"))
		if result := step(t, k); result.Anew || result.Added != 3 {
			t.Fatalf("step %d: %+v", i, result)
		}
	}

	if _, stays := k.Table().File(large); !stays || k.Table().NumFiles() > compactAfter {
		t.Errorf("the table has %d files, and its first one: %v", k.Table().NumFiles(), stays)
	}

	other, err := delta.Open(t.Context(), s.lake, k.Path)
	if err == nil {
		_, err = optimize.Run(t.Context(), other, optimize.Options{})
	}
	if err != nil {
		t.Fatal(err)
	}
	s.c.put([]int64{2, 100})
	s.follow(k)

	s.c.put([]int64{1}, "1 FR")
	ctx, cancel := context.WithCancel(t.Context())
	k.Crash = func(string) { cancel() }
	if _, err := k.Step(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled step: %v", err)
	}
}

// TestAggregatesExceedTheMemory checks that such a table holds the rows of its groups instead, and still follows changes.
func TestAggregatesExceedTheMemory(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var many []string
	for id := 10; id < 210; id++ {
		many = append(many, fmt.Sprint(id, " ", strings.Repeat("x", 100_000)))
	}

	s.c.put(nil, many...)
	k := s.keep("SELECT id, length(string_agg(country, ',')) AS n FROM c GROUP BY id")
	k.Memory, k.Spill = func() int64 { return minMemory }, t.TempDir()
	if result := step(t, k); result.Rows != 203 || !k.recomputeGroups {
		t.Fatalf("%+v, lean: %v", result, k.recomputeGroups)
	}
	s.c.put([]int64{10}, "1 DE")
	s.follow(k)
}
