package sql

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/internal/testkit/expect"
)

// viewStart is the time at which views begin.
var viewStart = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// pairLake returns a lake with the tables a and b, whose columns k partly match.
func pairLake(t *testing.T) (lake Lake, a, b *delta.Table) {
	lake = Lake{Bucket: mem.New("lake")}
	a = makeTable(t, lake.Bucket, "a", "k long, n long, at timestamp", `
		1 | 5 | 2026-01-31T11:30:00Z
		1 | 5 | 2026-01-31T12:30:00Z
		2 | 7 | 2026-01-31T14:30:00Z
		- | 9 | -`)
	b = makeTable(t, lake.Bucket, "b", "k long, m long", "1 | 6\n3 | 8")
	return lake, a, b
}

// follower has the rows of a View, with their counts.
type follower struct {
	*View
	counts map[string]int
}

func follow(t *testing.T, lake Lake, text string, isLean bool) follower {
	space := spill.NewSpace(spill.NewBudget(64<<20), "")
	t.Cleanup(space.Close)

	q := expect.Must(Prepare(t.Context(), text, lake, Options{Repeatable: true, Now: viewStart, Clock: new(viewStart), Memory: 4 << 20}))
	return follower{q.View(space, isLean), map[string]int{}}
}

// catchUp moves the View to the newest versions, and returns its rows as sorted texts. All its columns must be integers.
func (f follower) catchUp(t *testing.T, now time.Time) (result []string, err error) {
	var newest []*delta.Snapshot
	for _, s := range f.Tables() {
		newest = append(newest, expect.Must(s.Table().Snapshot(t.Context())))
	}

	err = f.Step(t.Context(), newest, now, func(columns []*vec.Vec, n int, sign int64) error {
		for i := range n {
			values := slices.Repeat([]string{"null"}, len(columns))
			for k, column := range columns {
				if !column.IsNull(i) {
					values[k] = fmt.Sprint(column.Ints[i])
				}
			}
			f.counts[strings.Join(values, " ")] += int(sign)
		}

		return nil
	})

	for _, line := range slices.Sorted(maps.Keys(f.counts)) {
		result = append(result, slices.Repeat([]string{line}, f.counts[line])...)
	}
	return result, err
}

func TestAViewHasTheRowsOfItsQueryAfterEachChange(t *testing.T) {
	t.Parallel()

	queries := []string{
		"SELECT 1",
		"SELECT count(*), max(n) FROM a WHERE n > 20",
		"SELECT k, count(*), min(n) FROM a GROUP BY k",
		"SELECT n FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE a.k = b.k)",
		"SELECT n FROM a WHERE k IN (SELECT k FROM b)",
		"SELECT n FROM a WHERE at > now() - INTERVAL 1 HOUR",
		"SELECT n, m FROM a JOIN b ON a.k = b.k AND (CASE WHEN m > 0 THEN at END) > now()",
		"SELECT n FROM a ORDER BY n DESC LIMIT 2",
	}

	for _, kind := range []string{"INNER", "LEFT", "RIGHT", "FULL"} {
		queries = append(queries, "SELECT n, m FROM a "+kind+" JOIN b ON a.k = b.k", "SELECT n, m FROM a "+kind+" JOIN b ON a.k = b.k AND n < m")
	}
	for _, rank := range []string{"row_number()", "rank()", "dense_rank()", "min(k)"} {
		queries = append(queries, "SELECT n FROM (SELECT n, "+rank+" OVER (ORDER BY n) AS r FROM a) t WHERE r <= 2")
	}

	lake, a, b := pairLake(t)
	var views []follower
	for _, text := range queries {
		views = append(views, follow(t, lake, text, false), follow(t, lake, text, true))
	}

	for hour, change := range []func(){
		func() {},
		func() { addRows(t, b, "1 | 2\n2 | 9") },
		func() { addRows(t, a, "1 | 1 | -\n3 | 30 | -") },
		func() { remove(t, b, "f0.parquet", 0) },
		func() { remove(t, a, "f1.parquet", 1) },
	} {
		change()
		now := viewStart.Add(time.Duration(hour) * time.Hour)

		for _, view := range views {
			want := expect.Must(answer(lake, view.text, Options{Now: now}))
			slices.Sort(want)
			expect.Equal(t, expect.Must(view.catchUp(t, now)), want, view.text, hour)
		}
	}
}

func TestAViewNamesWhatMakesItsStepsExpensive(t *testing.T) {
	t.Parallel()

	ranked := func(window string) string {
		return "SELECT n FROM (SELECT n, " + window + " AS r FROM a) t WHERE r <= 2"
	}
	lake, _, _ := pairLake(t)
	for text, want := range map[string]string{
		"SELECT n FROM a JOIN b USING (k)":       "",
		"SELECT n FROM a JOIN b ON n < m":        "has no equality",
		"SELECT n FROM a LIMIT 1":                "LIMIT without ORDER BY",
		ranked("row_number() OVER (ORDER BY n)"): "",
		ranked("rank() OVER (ORDER BY n)"):       "",
		ranked("dense_rank() OVER (ORDER BY n)"): "",
		ranked("rank() OVER (PARTITION BY k)"):   "all rows of each partition",
		ranked("count(*) OVER (ORDER BY n)"):     "no PARTITION BY",
		"SELECT n FROM a WHERE at > now()":       "",
		"SELECT hour(now()), n FROM a":           "The time is used",

		"SELECT n FROM a LEFT JOIN b ON a.k = b.k AND at > now()": "The time is used",
	} {
		view := follow(t, lake, text, false)
		expect.Contains(t, strings.Join(view.Costs(), " "), want, text)
		expect.Equal(t, view.Clocked(), strings.Contains(text, "now()"), text)
	}
}

func TestAViewEndsWhenATimeThatItCannotFollowChanges(t *testing.T) {
	t.Parallel()

	lake, _, _ := pairLake(t)
	view := follow(t, lake, "SELECT hour(now())", false)
	expect.Equal(t, expect.Must(view.catchUp(t, viewStart.Add(time.Hour))), []string{"13"})
	expect.Equal(t, expect.Must(view.catchUp(t, viewStart.Add(time.Hour+time.Minute))), []string{"13"})

	_, err := view.catchUp(t, viewStart.Add(2*time.Hour))
	expect.Error(t, err, ErrMoved.Error())
}

func TestTheExtremesOfAViewSurviveADelete(t *testing.T) {
	t.Parallel()

	lake, a, _ := pairLake(t)
	view := follow(t, lake, "SELECT max(n::double)::bigint, min(-n::double)::bigint, max(n::decimal(30,2))::bigint FROM a", false)
	expect.Equal(t, expect.Must(view.catchUp(t, viewStart)), []string{"9 -9 9"})

	remove(t, a, "f0.parquet", 3)
	expect.Equal(t, expect.Must(view.catchUp(t, viewStart)), []string{"7 -7 7"})
}

func TestOnlyALeanViewHasRoomForAggregatesThatExceedItsMemory(t *testing.T) {
	t.Parallel()

	const query = "SELECT sum(size) FROM (SELECT length(string_agg(s, ',')) AS size FROM t GROUP BY n) g"
	lake := serialLake(t, 1000, 5000)

	_, err := follow(t, lake, query, false).catchUp(t, viewStart)
	expect.Error(t, err, "its aggregates take more than the 4 MiB")
	expect.Equal(t, expect.Must(follow(t, lake, query, true).catchUp(t, viewStart)), []string{"5000000"})
}
