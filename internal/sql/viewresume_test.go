package sql

import (
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAViewDoesNotResumeFromALaterVersion(t *testing.T) {
	t.Parallel()

	const query = "SELECT sum(n) FROM a"
	lake, a, _ := pairLake(t)
	behind, ahead := follow(t, lake, query, false), follow(t, lake, query, false)
	addRows(t, a, "1 | 1 | -")
	expect.Must(ahead.catchUp(t, viewStart))

	expect.NoError(t, behind.Resume(t.Context(), expect.Must(ahead.Save(t.Context()))))
	expect.Error(t, behind.Step(t.Context(), behind.Tables(), viewStart, nil), "an earlier version")
}

func TestAViewThatHidesAnAggregateDoesNotResume(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	makeTable(t, lake, "t", "k long, x long, d decimal(9,2), f double, b boolean")

	for items, resumes := range map[string]bool{
		"count(*), CASE WHEN count(*) >= 5 THEN sum(x) END":             false,
		"count(*), round(CASE count(*) WHEN 1 THEN 0 ELSE avg(d) END)":  false,
		"count(*), sum(x) * (count(*) >= 5)::int":                       false,
		"CASE WHEN k > 0 THEN sum(x) END, sum(sum(x)) OVER () AS total": false,
		"sum(x) > 100":                                                      false,
		"rank() OVER (ORDER BY sum(x))":                                     false,
		"sum(x), CASE WHEN sum(x) > 9 THEN 'many' END":                      true,
		"sum(CASE WHEN b THEN x END), count(*) FILTER (WHERE b)":            true,
		"round(avg(d), 1), coalesce(sum(x), 0), sum(f) / nullif(sum(d), 0)": true,
		"avg(x), stddev(d), var_pop(x), variance(f), count_if(b)":           true,
		"100 * sum(d) / sum(sum(d)) OVER ()":                                true,
		"sum(sum(x)) OVER (ORDER BY k), avg(count(*)) OVER (ORDER BY k)":    true,
	} {
		for _, dialect := range []Dialect{Sluice, Postgres} {
			q, err := Prepare(t.Context(), "SELECT k, "+items+" FROM t GROUP BY k", Lake{Bucket: lake}, Options{Dialect: dialect})
			expect.NoError(t, err)
			if _, obstacle := q.resumableAggregate(); (obstacle == "") != resumes {
				t.Errorf("%s in %s: the obstacle is %q", items, dialect, obstacle)
			}
		}
	}
}
