package gold

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// stage is a change of the source, and the table after it.
type stage struct {
	gone []int64
	add  []order
	want string
}

// TestRules: the hard points of aggregates that follow changes, each with the rows at every step.
func TestRules(t *testing.T) {
	t.Parallel()
	var many []order
	var all []int64
	for i := range int64(40) {
		many, all = append(many, order{i + 1, i, "a", float64(i)}), append(all, i+1)
	}

	for _, c := range []struct {
		name, query string
		stages      []stage
	}{
		{"an update takes the old value away and adds the new one", "SELECT status AS s, sum(total) AS t FROM silver.orders GROUP BY status",
			[]stage{
				{nil, []order{{1, 1, "a", 5}, {2, 1, "a", 1}}, `{"s":"a","t":6}`},
				{[]int64{1}, []order{{1, 1, "a", 7}}, `{"s":"a","t":8}`},
				{[]int64{1}, []order{{1, 1, "b", 7}}, `{"s":"a","t":1} {"s":"b","t":7}`}}},
		{"each aggregate of NULLs only is NULL, also after the last value went",
			"SELECT status AS s, sum(customer) AS a, avg(customer) AS b, min(customer) AS c, max(customer) AS d, count(customer) AS e, " +
				"count(DISTINCT customer) AS f FROM silver.orders GROUP BY status", []stage{
				{nil, []order{{1, 3, "a", 0}, {2, -1, "a", 0}}, `{"a":3,"b":3,"c":3,"d":3,"e":1,"f":1,"s":"a"}`},
				{[]int64{1}, nil, `{"a":null,"b":null,"c":null,"d":null,"e":0,"f":0,"s":"a"}`},
				{nil, []order{{3, 4, "a", 0}}, `{"a":4,"b":4,"c":4,"d":4,"e":1,"f":1,"s":"a"}`}}},
		{"NULL is a group; NaN equals itself, and -0 is 0", "SELECT total AS t, count(*) AS n FROM silver.orders GROUP BY total", []stage{
			{nil, []order{{1, 0, "", math.NaN()}, {2, 0, "", math.NaN()}, {3, 0, "", 0}, {4, 0, "", math.Copysign(0, -1)}},
				`{"n":2,"t":"NaN"} {"n":2,"t":0}`},
			{[]int64{1, 3}, nil, `{"n":1,"t":"NaN"} {"n":1,"t":0}`}}},
		{"min and max outlast more deletes than values are kept", "SELECT status AS s, min(total) AS a, max(total) AS b FROM silver.orders " +
			"GROUP BY status", []stage{
			{nil, many, `{"a":0,"b":39,"s":"a"}`},
			{all[:18], nil, `{"a":18,"b":39,"s":"a"}`},
			{all[20:], nil, `{"a":18,"b":19,"s":"a"}`},
			{all[18:20], nil, ``},
			{nil, []order{{1, 0, "a", 3}}, `{"a":3,"b":3,"s":"a"}`}}},
		{"a value counts as different until its last row goes", "SELECT count(DISTINCT customer) AS n FROM silver.orders", []stage{
			{nil, []order{{1, 5, "", 0}, {2, 5, "", 0}, {3, 6, "", 0}}, `{"n":2}`},
			{[]int64{1}, nil, `{"n":2}`},
			{[]int64{2}, nil, `{"n":1}`}}},
		{"NaN and infinities leave a sum again", "SELECT sum(total) AS t FROM silver.orders", []stage{
			{nil, []order{{1, 0, "", 1.5}, {2, 0, "", math.Inf(1)}}, `{"t":"Infinity"}`},
			{nil, []order{{3, 0, "", math.Inf(-1)}}, `{"t":"NaN"}`},
			{[]int64{2, 3}, nil, `{"t":1.5}`}}},
		{"decimals are exact, with Spark's types", "SELECT sum(CAST(total AS decimal(10,2))) AS t, avg(CAST(total AS decimal(10,2))) AS m " +
			"FROM silver.orders", []stage{
			{nil, []order{{1, 0, "", 0.1}, {2, 0, "", 0.2}, {3, 0, "", 0.1}}, `{"m":"0.133333","t":"0.40"}`},
			{[]int64{1}, nil, `{"m":"0.150000","t":"0.30"}`}}},
		{"days of a zone", "SELECT date_trunc('day', CAST('2026-01-01 23:30:00' AS timestamp) + INTERVAL 1 HOUR, 'Europe/Berlin') AS d, " +
			"count(*) AS n FROM silver.orders GROUP BY 1", []stage{
			{nil, []order{{1, 0, "", 0}}, `{"d":"2026-01-01T23:00:00.000000Z","n":1}`}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := mem.New("lake")
			s := newSource(t, b, "silver/orders", orders)

			k := maintainer(t, b, c.query)
			for i, st := range c.stages {
				s.change(st.gone, st.add...)
				result := step(t, k)
				if got := strings.Join(table(t, b), " "); got != st.want {
					t.Fatalf("step %d returns %s\nwant %s", i, got, st.want)
				}
				if result.Anew && i > 0 {
					t.Errorf("step %d was recomputed: %s", i, result.Why)
				}
				faithful(t, b)
			}
		})
	}
}

// TestJoinedTableMoves checks that rows are in the group NULL until the row that they join exists, and that a change of
// only the joined table is followed.
func TestJoinedTableMoves(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s, c := newSource(t, b, "silver/orders", orders), newSource(t, b, "silver/customers", orders)
	k := maintainer(t, b, "SELECT c.status AS land, count(*) AS n FROM silver.orders o LEFT JOIN silver.customers c ON o.customer = c.id "+
		"GROUP BY c.status")
	s.change(nil, order{1, 7, "", 0}, order{2, 7, "", 0}, order{3, 8, "", 0})
	step(t, k)

	for i, st := range []struct {
		do   func()
		want string
	}{
		{func() { c.change(nil, order{7, 0, "DE", 0}) }, `{"land":"DE","n":2} {"land":null,"n":1}`},
		{func() { c.change([]int64{7}, order{7, 0, "FR", 0}, order{8, 0, "FR", 0}) }, `{"land":"FR","n":3}`},
		{func() { c.change([]int64{8}); s.change([]int64{1}) }, `{"land":"FR","n":1} {"land":null,"n":1}`},
	} {
		st.do()
		if result := step(t, k); result.Anew {
			t.Errorf("step %d: %s", i, result.Why)
		}
		if got := strings.Join(table(t, b), " "); got != st.want {
			t.Errorf("step %d returns %s, want %s", i, got, st.want)
		}
	}
}

// TestSumsForget: after many random updates a sum of floats has the bits of a new computation.
func TestSumsForget(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	k := maintainer(t, b, "SELECT customer AS c, sum(total) AS t, avg(total) AS m FROM silver.orders GROUP BY customer")

	r := rand.New(rand.NewPCG(1, 2))
	for i := range int64(40) {
		var gone []int64
		var add []order
		for id := range int64(200) {
			if i > 0 && r.IntN(2) == 0 {
				continue
			}
			gone, add = append(gone, id), append(add, order{id, id % 3, "", (r.Float64() - 0.5) * math.Pow(10, float64(r.IntN(30)-10))})
		}

		s.change(gone, add...)
		if got := step(t, k); got.Anew && i > 0 {
			t.Fatal(got.Why)
		}
	}

	faithful(t, b)
}

// TestGoldOverGold: a gold table follows another one.
func TestGoldOverGold(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	first, err := New(Options{Connector: "first", Lake: b, Path: "gold/first", Query: byStatus})
	if err != nil {
		t.Fatal(err)
	}

	second := maintainer(t, b, "SELECT count(*) AS kinds, max(n) AS most FROM gold.first")
	for i, want := range []string{`{"kinds":1,"most":1}`, `{"kinds":2,"most":1}`, `{"kinds":2,"most":2}`} {
		s.change(nil, order{int64(i), 1, []string{"a", "b", "a"}[i], 1})
		if _, err := first.Step(context.Background()); err != nil {
			t.Fatal(err)
		}
		if result := step(t, second); result.Anew && i > 1 { // the first commit of a gold table describes it
			t.Errorf("step %d: %s", i, result.Why)
		}
		if got := strings.Join(table(t, b), " "); got != want {
			t.Errorf("step %d returns %s, want %s", i, got, want)
		}
	}
}

// TestSourceChangesItsColumns checks that a new column of the source has no effect, and that a missing one fails the
// task with its name.
func TestSourceChangesItsColumns(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 1, "a", 1})
	k := maintainer(t, b, byStatus)
	step(t, k)
	want := table(t, b)
	columns := func(sc schema.Schema) {
		t.Helper()
		snap, err := s.tab.Snapshot(context.Background())
		if err != nil {
			t.Fatal(err)
		}

		c, m := s.tab.NewCommit(snap), snap.Metadata.Clone()
		m.SchemaString = sc.String()
		c.SetMetadata(m)
		if out := c.Do(context.Background()); out.Kind != delta.Committed {
			t.Fatal(out.Err)
		}
	}

	more := orders
	more.Fields = append(append([]schema.Field{}, orders.Fields...), schema.Field{
		Name:     "extra",
		Type:     schema.Of(schema.String),
		Nullable: true,
	})

	columns(more)
	if result := step(t, k); result.Added+result.Deleted != 0 {
		t.Errorf("a new column changes rows: %+v", result)
	}

	less := schema.Schema{Fields: append([]schema.Field{}, more.Fields[1:]...)}
	less.Fields = append(less.Fields[:1:1], less.Fields[2:]...) // neither id nor customer
	columns(less)
	_, err := k.Step(context.Background())
	if !errors.Is(err, ErrQuery) || !strings.Contains(err.Error(), `there is no column "customer"`) {
		t.Errorf("a dropped column: %v", err)
	}
	if got := table(t, b); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("the table has become %v", got)
	}
}

func TestVersionsThatChangeNoRowAreRecordedOnceAMinute(t *testing.T) {
	t.Parallel()

	lake, now := mem.New("lake"), time.Now()
	s, k := newSource(t, lake, "silver/orders", orders), maintainer(t, lake, "SELECT id FROM silver.orders WHERE status = 'PAID'")
	k.Now = func() time.Time { return now }
	defer k.Close()

	s.change(nil, order{id: 1, status: "PAID"})
	first := step(t, k)
	expect.Equal(t, []bool{k.Uses("silver/orders", "status"), k.Uses("silver/orders", "total")}, []bool{true, false})
	expect.Equal(t, slices.Collect(k.Table().Files())[0].ModificationTime, now.UnixMilli())

	now = now.Add(time.Hour)
	expect.Equal(t, expect.Must(k.Flush(t.Context())), noCommit)
	for _, version := range []int64{-1, first.Version + 1} {
		now = now.Add(30 * time.Second)
		s.change(nil, order{id: 2, status: "NEW"})
		expect.Equal(t, step(t, k), Result{Version: version, Rows: 1})
	}
}

func TestAFailureIsRepeatedUntilASourceOrTheTimeOfItsQueryChanges(t *testing.T) {
	t.Parallel()

	failedAt, same := time.Now(), versions{"t": {Number: 1}}
	for name, c := range map[string]struct {
		then, now       versions
		after           time.Duration
		usesClock, want bool
	}{
		"the same rows":        {same, same, time.Hour, false, true},
		"other rows":           {same, versions{"t": {Number: 2}}, 0, false, false},
		"an unreadable source": {nil, nil, 0, false, false},
		"the same minute":      {same, same, time.Minute - 1, true, true},
		"the next minute":      {same, same, time.Minute, true, false},
	} {
		k := &Maintainer{usesClock: c.usesClock, failure: failure{ErrQuery, c.then, failedAt}}
		expect.Equal(t, k.wouldFailAgain(c.now, failedAt.Add(c.after)), c.want, name)
	}
}

func TestATableNeverGoesBackToAnEarlierVersionOfTheSameSource(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	for _, path := range []string{"silver/a", "silver/b"} {
		newSource(t, lake, path, orders).change(nil, order{id: 1})
	}
	k := maintainer(t, lake, "SELECT id FROM silver.a UNION ALL SELECT id FROM silver.b")
	defer k.Close()
	step(t, k)

	for path, reflected := range k.reflectedVersions {
		expect.Error(t, k.checkVisible(k.Table(), versions{path: {ID: reflected.ID}}), "reflects version 1 of "+path)
		expect.NoError(t, k.checkVisible(k.Table(), versions{path: {ID: "recreated"}}))
	}
}

func TestARunningTableGetsFieldIDsOnceItIsPublished(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	s, k := newSource(t, lake, "silver/orders", orders), maintainer(t, lake, byStatus)
	defer k.Close()

	for _, isPublished := range []bool{false, true} {
		k.Published = func(context.Context) bool { return isPublished }
		s.change(nil, order{status: "PAID"})
		step(t, k)

		properties := k.Table().Metadata.Configuration
		expect.Equal(t, maps.Equal(properties, derivedid.Enable(maps.Clone(properties))), isPublished)
	}
}

func TestAStarStandsForTheNewNameOfARenamedColumn(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	s, k := newSource(t, lake, "silver/orders", orders), maintainer(t, lake, "SELECT * FROM silver.orders")
	defer k.Close()
	step(t, k)

	renamed := schema.Schema{Fields: slices.Clone(orders.Fields)}
	renamed.Fields[1].Name = "state"
	c, metadata := s.tab.NewCommit(s.tab.Cached()), s.tab.Cached().Metadata.Clone()
	metadata.SchemaString = renamed.String()
	c.SetMetadata(metadata)
	expect.NoError(t, c.Do(t.Context()).Err)
	s.change(nil, order{id: 1, status: "PAID"})

	step(t, k)
	expect.Equal(t, columnNames(k.Table().Schema()), columnNames(renamed))
	expect.Equal(t, starExpansionOf(k.Table(), k.Query), starExpansion{"silver/orders": columnNames(renamed)})
}

func TestAFormerOwnerDoesNotRecordOlderVersionsThanItsSuccessor(t *testing.T) {
	t.Parallel()

	const paid = "SELECT id FROM silver.orders WHERE status = 'PAID'"
	lake := mem.New("lake")
	s, former, successor := newSource(t, lake, "silver/orders", orders), maintainer(t, lake, paid), maintainer(t, lake, paid)
	defer former.Close()
	defer successor.Close()

	for i, k := range []*Maintainer{former, successor} {
		s.change(nil, order{id: int64(i), status: "NEW"})
		step(t, k)
		expect.Must(k.Flush(t.Context()))
	}

	expect.Equal(t, expect.Must(former.Flush(t.Context())), noCommit)
	expect.Prints(t, Sources(former.Table()), "map[silver/orders:2]")
	expect.Equal(t, step(t, former).Anew, true)
}

func TestOnlyAQueryThatUsesTheTimeWaitsForAClockThatIsBehind(t *testing.T) {
	t.Parallel()

	const clocked = "SELECT id FROM silver.orders WHERE now() > TIMESTAMP '2000-01-01 00:00:00'"
	lake, now := mem.New("lake"), time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	s := newSource(t, lake, "silver/orders", orders)
	for i, c := range []struct {
		query  string
		behind time.Duration
		want   string
	}{
		{clocked, 0, ""},
		{clocked, time.Minute, ""},
		{clocked, time.Minute + time.Second, "ahead of this node's clock"},
		{"SELECT id FROM silver.orders", time.Hour, ""},
	} {
		s.change(nil, order{id: int64(i)})
		k := maintainer(t, lake, c.query)
		k.Now = func() time.Time { return now.Add(-c.behind) }
		_, err := k.Step(t.Context())
		k.Close()
		expect.Error(t, err, c.want, c)
	}
}
