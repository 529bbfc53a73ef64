package gold

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/testkit/expect"
)

func (s *source) addColumn(name string) {
	added := schema.Field{Name: name, Type: schema.Of(schema.String), Nullable: true}
	setColumns(s.tab, append(slices.Clone(s.tab.Cached().Schema().Fields), added))
}

func (s *source) compact() {
	o := optimize.Options{Name: s.nextName}
	expect.Must(optimize.Run(s.t.Context(), s.tab, o))
}

func (s *source) nextName() string {
	s.next++
	return fmt.Sprint("f", s.next)
}

func (s *source) vacuum() {
	o := vacuum.Options{Now: func() time.Time { return time.Now().AddDate(1, 0, 0) }}
	expect.Must(vacuum.Execute(s.t.Context(), s.tab, expect.Must(vacuum.Make(s.t.Context(), s.tab.Cached(), o)), o))
}

// withFile commits a change of one file, if there is one.
func (s *source) withFile(edit func(*delta.Commit, *delta.Add)) {
	files := slices.SortedFunc(s.tab.Cached().Files(), func(a, b *delta.Add) int { return cmp.Compare(a.Path, b.Path) })
	if len(files) > 0 {
		commitTo(s.tab, func(c *delta.Commit) { edit(c, files[0]) })
	}
}

func (s *source) expireFile() { s.withFile(func(c *delta.Commit, f *delta.Add) { c.Remove(f) }) }

// rewrite removes the statuses from a file. Unless the operation is MERGE, the commit claims that it changes no data.
func (s *source) rewrite(info delta.CommitInfo) {
	s.withFile(func(c *delta.Commit, f *delta.Add) {
		records := func(yield func(arrow.Record, error) bool) {
			for b, err := range rows.Scan(s.t.Context(), c.Base(), rows.Options{Files: []*delta.Add{f}}) {
				yield(withoutStatus(b.Record), err)
			}
		}

		c.Remove(f)
		c.Append(expect.Must(rows.WriteFile(s.t.Context(), c.Base(), s.nextName(), c.Base().Schema(), records, rows.WriteOptions{})))
		c.Info(info)
		if info.Operation != "MERGE" {
			c.Rearrange()
		}
	})
}

func withoutStatus(rec arrow.Record) arrow.Record {
	at := rec.Schema().FieldIndices("status")[0]
	return expect.Must(rec.SetColumn(at, array.MakeArrayOfNull(memory.DefaultAllocator, rec.Column(at).DataType(), int(rec.NumRows()))))
}

// disturb does something to the orders or to a gold table, and reports whether that may cause a full computation.
func (s *shop) disturb(r *rand.Rand, k *Maintainer) (mayRecompute bool) {
	switch r.IntN(36) {
	case 0, 1, 2, 3, 4:
		s.o.compact()
	case 5:
		s.o.expireFile()
	case 6:
		s.o.addColumn(s.o.nextName())
	case 7:
		setProperty(s.o.tab, lakeformat.PropVersionsMax, fmt.Sprint(1000+r.IntN(1000)))
	case 8, 9, 10, 11:
		s.o.rewrite([]delta.CommitInfo{
			{Operation: "MERGE"}, {Operation: "ERASE"}, {Operation: "OPTIMIZE", UserMetadata: "erasure"}, {Operation: "OPTIMIZE", EngineInfo: "x"},
		}[r.IntN(4)])
	case 12, 13: // RESTORE brings deleted rows back into their file.
		s.o.withFile(func(c *delta.Commit, f *delta.Add) {
			if restored := *f; f.DeletionVector != nil {
				restored.DeletionVector = nil
				c.Remove(f)
				c.Append(restored)
			}
		})
	case 14:
		s.now = s.now.Add(saveInterval)
	case 15, 16:
		[]func(){
			s.o.vacuum,
			func() { s.o.rewrite(delta.CommitInfo{Operation: "REBUILD"}) },
			func() { setProperty(s.o.tab, delta.PropHistoryDropped, s.o.nextName()); s.o.vacuum() },
			func() { expect.NoError(s.t, DiscardCheckpoint(s.t.Context(), k.table)) },
		}[r.IntN(4)]()
		return true
	default:
		s.changeOrders(r)
	}

	return false
}

func (s *shop) changeOrders(r *rand.Rand) {
	one := func(of ...string) string { return of[r.IntN(len(of))] }
	added := strings.Repeat(" x", len(s.o.tab.Cached().Schema().Fields)-7)
	gone := []int64{r.Int64N(90)}
	var lines []string
	for range r.IntN(40) {
		id := r.Int64N(90)
		gone = append(gone, id)
		lines = append(lines, fmt.Sprintf("%d %d %s %s %s {} %s%s", id, r.IntN(4), one("NEW", "PAID", "∅", fmt.Sprint(id)),
			one("0.10", "-7.01", "999999.99", "∅"), one("10:05", "11:10", "∅"), one("[]", "[a,b]", "[b]"), added))
	}

	s.o.put(gone, lines...)
}

func TestRandomEventsLeaveGoldEqualToAFullComputation(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { randomEvents(t, seed) })
	}
}

func randomEvents(t *testing.T, seed uint64) {
	s, r := newShop(t), rand.New(rand.NewPCG(seed, 1))
	setProperty(s.o.tab, lakeformat.PropAppend, fmt.Sprint(seed%3 == 0))
	var maintainers []*Maintainer
	for _, query := range []string{
		"SELECT status, date_trunc('hour', ts) AS h, count(*) AS n, avg(total) AS a FROM o WHERE id > 9 AND id % 5 > 0 GROUP BY 1, 2",
		"SELECT count(status) AS n, sum(total / 3) AS s, stddev(total::float8) AS d, sum(id) FILTER (WHERE customer = 1) AS f FROM o",
		"SELECT tag, total, count(*) AS n FROM o, unnest(tags) AS u(tag) GROUP BY 1, 2",
		"SELECT status, sum(n) AS n FROM gold.g0 GROUP BY 1",
		"SELECT country, status, max(total) AS top FROM o LEFT JOIN c ON c.id = o.customer GROUP BY 1, 2",
		"SELECT id, status FROM o ORDER BY id LIMIT 5",
	} {
		k := restarted(t, s.keep(query))
		k.Dialect = []sql.Dialect{sql.Sluice, sql.Postgres}[seed%2]
		step(t, k)
		maintainers = append(maintainers, k)
	}

	const resumable = 4
	mayRecompute := make([]bool, len(maintainers))
	for range 15 {
		for range 1 + r.IntN(4) {
			if s.disturb(r, maintainers[r.IntN(len(maintainers))]) {
				mayRecompute = slices.Repeat([]bool{true}, len(maintainers))
			}
		}

		for i, k := range maintainers {
			if r.IntN(3) == 0 {
				maintainers[i] = restarted(t, k)
				mayRecompute[i] = mayRecompute[i] || i >= resumable
				endOwner(t, r, k)
			}

			if result := stepRight(t, maintainers[i]); result.Anew {
				expect.Equal(t, mayRecompute[i], true, k.Query, result.Why)
				mayRecompute[i] = false
			}
		}
	}
}

// endOwner stops a Maintainer, or ends it during a step, as a kill or a panic would.
func endOwner(t *testing.T, r *rand.Rand, k *Maintainer) {
	fatal := []string{"", "gold-read", "gold-written", "gold-committed", "gold-checkpoint"}[r.IntN(5)]
	k.Crash = func(phase string) {
		if phase == fatal {
			fatal = ""
			panic(phase)
		}
	}

	if fatal != "" {
		_ = guard.Do(func() error { step(t, k); return nil }) // The panic is intended.
	}

	fatal = ""
	if r.IntN(2) == 0 {
		k.Stop(t.Context())
	}
}

// rowCounter counts the rows that are read from sources.
type rowCounter struct{ rows int64 }

func (*rowCounter) Begin(context.Context, int64)            {}
func (c *rowCounter) Advance(_ context.Context, rows int64) { c.rows += rows }

func TestStepsAndRestartsReadOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	const size, block = 120_000, 16 << 10
	const sums = "SELECT status, sum(total) AS total FROM silver.orders WHERE customer < 9 GROUP BY status"
	const joined = "SELECT count(*) AS n FROM silver.orders o JOIN (SELECT 1 AS id) c ON o.customer + o.total = c.id"

	for _, c := range []struct {
		query      string
		isAppended bool
	}{{sums, true}, {sums, false}, {joined, false}} {
		s := newSource(t, mem.New("lake"), "silver/orders", orders)
		setProperty(s.tab, lakeformat.PropAppend, fmt.Sprint(c.isAppended))
		all := make([]order, size)
		for i := range all {
			all[i] = order{int64(i), int64(i % 3), "NEW", float64(i % 1000)}
		}

		now := time.Now()
		k := maintainer(t, s.tab.Bucket(), c.query)
		k.Now = func() time.Time { return now }
		reads := func(event string, most int64) (stateBytes int64) {
			var counter rowCounter
			expect.Must(k.Step(effort.With(t.Context(), &counter)))
			expect.Equal(t, counter.rows <= most, true, c, event, counter.rows)
			memory, files := k.StateBytes()
			return memory + files
		}

		s.change(nil, all[:minSourceRows]...)
		reads("the first step", size)
		s.change(nil, all[minSourceRows:]...)
		now = now.Add(minSaveInterval)
		before := reads("many rows", size)
		s.compact()
		expect.Equal(t, reads("a compaction", 0) <= before, true, c)

		s.change([]int64{size - 1}, order{size, 1, "PAID", 1})
		if c.query == sums {
			k = expect.Must(New(k.Options))
		}
		state := reads("an update, after a kill", block)
		s.change([]int64{size - 3, size}, order{size, 1, "SENT", 1})
		reads("another update", block)
		s.change([]int64{size - 2, size - 40, size})

		if c.isAppended {
			reads("deletes", 3)
			expect.Equal(t, state < 20_000, true, state)
		} else {
			reads("cached rows", 0)
		}

		s.change([]int64{0, block - 1, 2 * block, 3 * block, 4 * block})
		reads("scattered deletes", size)
		s.change([]int64{block, 5*block + 33})
		reads("more of them", 2)
		stepRight(t, k)
	}
}

// panicker panics at the first piece of work.
type panicker struct{ effort.Observer }

func TestAnInterruptedStepIsNotStored(t *testing.T) {
	t.Parallel()
	s, k := savedShop(t)
	s.o.put(nil, laterOrder)
	step(t, k)
	s.o.put([]int64{1})
	expect.Error(t, guard.Do(func() error {
		_, err := k.Step(effort.With(t.Context(), panicker{}))
		return err
	}), "nil pointer")

	k.Stop(t.Context())
	expect.Equal(t, stepRight(t, restarted(t, k)).Resumed, true)
}

func TestACompactionThatRestoresARescuedValueIsAChange(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.p.addColumn("_rescued_data")
	s.p.expireFile()
	s.p.put(nil, `1 ∅ ∅ 5 10:30 {"customer":7,"ord":"n/a"}`)
	readRows := map[*Maintainer]int64{
		s.keep("SELECT sum(customer) AS n FROM p"):              2,
		s.keep("SELECT sum(length(_rescued_data)) AS n FROM p"): 2,
		s.keep("SELECT sum(ord), sum(amount) AS n FROM p"):      0,
	}

	for k := range readRows {
		step(t, k)
	}

	output := newSource(t, s.lake, "output", s.p.tab.Cached().Schema())
	output.put(nil, `1 ∅ 7 5 10:30 {"ord":"n/a"}`)
	file := *slices.Collect(output.tab.Cached().Files())[0]
	expect.NoError(t, s.lake.Put(t.Context(), "silver/payments/new", expect.Must(s.lake.Get(t.Context(), "output/"+file.Path))))
	file.Path = "new"
	s.p.withFile(func(c *delta.Commit, input *delta.Add) {
		c.Remove(input)
		c.Append(file)
		c.Rearrange()
		c.Info(delta.CommitInfo{Operation: "OPTIMIZE"})
	})

	for k, want := range readRows {
		var counter rowCounter
		expect.Must(k.Step(effort.With(t.Context(), &counter)))
		expect.Equal(t, counter.rows, want, k.Query)
		stepRight(t, k)
	}
}

func TestARowThatComesAndGoesAroundACompactionLeavesNoTrace(t *testing.T) {
	t.Parallel()
	for query, mayRecompute := range map[string]bool{
		"SELECT status, min(total) AS least, max(total) AS most, count(DISTINCT id) AS n FROM o GROUP BY 1": false,
		"SELECT c.id, o.total FROM c FULL JOIN o ON o.customer = c.id":                                      false,
		"SELECT id FROM c WHERE NOT EXISTS (SELECT 1 FROM o WHERE o.customer = c.id)":                       false,
		"SELECT id FROM o ORDER BY total DESC LIMIT 1":                                                      false,
		"SELECT sum(CAST(total AS smallint)) AS n FROM o":                                                   true,
		"SELECT count(*) AS n FROM o WHERE CAST(total AS smallint) > 1":                                     true,
	} {
		for _, isAppended := range []string{"false", "true"} {
			s := newShop(t)
			setProperty(s.o.tab, lakeformat.PropAppend, isAppended)
			k := restarted(t, s.keep(query))
			step(t, k)

			s.o.put(nil, "5 3 PAID 999999 11:45 {} []", "6 7 SENT -1 11:45 {} []")
			s.o.compact()
			s.o.put([]int64{5, 6})
			result := stepRight(t, k)
			expect.Equal(t, result.Added+result.Deleted, 0, query, isAppended)
			expect.Equal(t, result.Anew && !mayRecompute, false, query, isAppended)
		}
	}
}
