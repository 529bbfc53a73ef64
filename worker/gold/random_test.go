package gold_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/internal/testkit/randsql"
	"sluice.io/sluice/worker/gold"
)

// TestRandomViews keeps random views under random changes, compactions and kills. Verify is the judge.
func TestRandomViews(t *testing.T) {
	t.Parallel()
	randsql.Check(t, 20, func(c randsql.Case) error { return newTrial(t, c, nil).run() })
}

// TestDuckDBAgrees is TestRandomViews with DuckDB as a second judge.
func TestDuckDBAgrees(t *testing.T) {
	duck := randsql.StartDuckDB(t)
	randsql.Check(t, 20, func(c randsql.Case) error { return newTrial(t, c, duck).run() })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// schemaOf returns columns for pairs of a name and a type, where a list has strings.
func schemaOf(pairs ...string) (sc schema.Schema) {
	for pair := range slices.Chunk(pairs, 2) {
		t := schema.Type{Kind: schema.Array, Elem: new(schema.Of(schema.String)), ElemNullable: true}
		if pair[1] != "list" {
			t = must(schema.ParsePrimitive(pair[1]))
		}
		sc.Fields = append(sc.Fields, schema.Field{Name: pair[0], Type: t, Nullable: true})
	}
	return sc
}

// valueOf parses a cell of a randsql.Row.
func valueOf(cell string, t schema.Type) connectors.Value {
	if cell == randsql.Null {
		return connectors.NullValue()
	}
	if t.Kind != schema.Array {
		v, _ := rows.ParseValue(cell, t) // a wrong value would differ from DuckDB's
		return v
	}

	var elements []connectors.Value
	for e := range strings.FieldsSeq(cell) {
		elements = append(elements, valueOf(e, *t.Elem))
	}
	return connectors.Nested(schema.Array, elements)
}

// silver is a table that is changed as silver does it: with new files and deletion vectors. Its first column is the key.
type silver struct{ *delta.Table }

func newSilver(ctx context.Context, lake objstore.Bucket, name string, sc schema.Schema) silver {
	return silver{must(delta.Create(ctx, lake, "silver/"+name, delta.CreateOptions{
		Schema:        sc,
		Configuration: map[string]string{delta.PropEnableDVs: "true"},
	}))}
}

// locate returns the positions of the rows with certain keys, by the paths of their files.
func (s silver) locate(ctx context.Context, keys []int64) map[string][]uint64 {
	out := map[string][]uint64{}
	for b, err := range rows.Scan(ctx, must(s.Snapshot(ctx)), rows.Options{Columns: []string{"id"}, Positions: true}) {
		for i := range int(must(b, err).Record.NumRows()) {
			if slices.Contains(keys, columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Long), i).Int) {
				out[b.File.Path] = append(out[b.File.Path], uint64(b.Positions[i]))
			}
		}
	}
	return out
}

// change deletes the rows at some positions and adds n others in one commit. It returns the path of their file.
func (s silver) change(ctx context.Context, gone map[string][]uint64, n int, row func(i int) randsql.Row) (path string) {
	snap := must(s.Snapshot(ctx))
	c, sc := s.NewCommit(snap), snap.Schema()
	for f := range snap.Files() {
		if len(gone[f.Path]) == 0 {
			continue
		}

		deleted := roaring64.BitmapOf(gone[f.Path]...)
		if before := must(rows.DeletedRows(ctx, s.Table, f)); before != nil {
			deleted.Or(before)
		}
		if all, _ := f.NumRecords(); deleted.GetCardinality() == uint64(all) {
			c.Remove(f)
			continue
		}

		d, _, err := dv.Write(ctx, s.Bucket(), s.Path(), []*roaring64.Bitmap{deleted})
		c.SetDV(f, must(d, err)[0])
	}

	if n > 0 {
		a := must(rows.WriteFile(ctx, snap, fmt.Sprintf("v%d.parquet", snap.Version), sc, func(yield func(arrow.Record, error) bool) {
			b := columnar.NewBuilder(sc)
			for i := range n {
				for col, cell := range row(i) {
					must(0, b.Append(col, valueOf(cell, sc.Fields[col].Type)))
				}
				if (b.Len() == 50_000 || i == n-1) && !yield(b.NewRecord(), nil) {
					return
				}
			}
		}, rows.WriteOptions{}))

		c.Append(a)
		path = a.Path
	}

	must(0, c.Do(ctx).Err)
	return path
}

// modelled is a table with the rows that each of its versions must have.
type modelled struct {
	silver
	name     string
	versions [][]randsql.Row
}

func (m *modelled) newest() []randsql.Row { return m.versions[len(m.versions)-1] }

// trial is the life of one gold table.
type trial struct {
	randsql.Case
	*rand.Rand
	ctx     context.Context
	duck    *randsql.DuckDB // may be nil
	lake    objstore.Bucket
	sources []*modelled
	options gold.Options
	now     time.Time
	lastID  int
	killAt  string // the phase of a commit at which the next maintainer dies
	story   []string
}

var errKilled = errors.New("killed")

func newTrial(t *testing.T, c randsql.Case, duck *randsql.DuckDB) *trial {
	x := &trial{Case: c, Rand: rand.New(rand.NewPCG(c.Seed, 3)), ctx: t.Context(), duck: duck, lake: mem.New("lake"), now: randsql.Noon}
	x.options = gold.Options{
		Connector:      "g",
		Lake:           x.lake,
		Path:           "gold/g",
		Query:          c.Query,
		ChangeDataFeed: x.IntN(4) == 0,
		Now:            func() time.Time { return x.now },
		Crash: func(phase string) {
			if phase == x.killAt {
				x.killAt = ""
				panic(errKilled)
			}
		},
	}
	if x.IntN(3) == 0 { // the state goes to files
		x.options.Budget, x.options.Spill = spill.NewBudget(1), t.TempDir()
	}

	var columns []string
	for _, c := range randsql.Columns {
		columns = append(columns, c.Name, c.Type)
	}

	for _, name := range randsql.Tables {
		if strings.Contains(c.Query, "silver."+name) {
			m := &modelled{newSilver(x.ctx, x.lake, name, schemaOf(columns...)), name, make([][]randsql.Row, 1)}
			x.sources = append(x.sources, m)
			x.change(m, 0, 0, max(x.IntN(c.Rows+1), x.IntN(c.Rows+1)))
		}
	}

	return x
}

func (x *trial) note(format string, args ...any) {
	x.story = append(x.story, fmt.Sprintf(format, args...))
}

// change deletes, updates and inserts up to so many rows in one commit. An update changes one column, or none.
func (x *trial) change(m *modelled, deletes, updates, inserts int) {
	kept := slices.Clone(m.newest())
	var gone []int64
	var added []randsql.Row
	for i := range min(deletes+updates, len(kept)) {
		at := x.IntN(len(kept))
		row := slices.Clone(kept[at])
		kept, gone = slices.Delete(kept, at, at+1), append(gone, must(strconv.ParseInt(row[0], 10, 64)))
		if i < updates {
			col := 1 + x.IntN(len(row)-1)
			row[col] = randsql.NewRow(x.Rand, 0)[col]
			added = append(added, row)
		}
	}

	for range inserts {
		x.lastID++
		added = append(added, randsql.NewRow(x.Rand, x.lastID))
	}
	if len(gone)+len(added) > 0 {
		m.change(x.ctx, m.locate(x.ctx, gone), len(added), func(i int) randsql.Row { return added[i] })
		m.versions = append(m.versions, append(kept, added...))
		x.note("%s: delete ids %v, add %s", m.name, gone, randsql.Values(added))
	}
}

// disturb changes the sources and the time.
func (x *trial) disturb() {
	for range 1 + x.IntN(3) {
		some := 2 + x.Rows/5
		switch m := x.sources[x.IntN(len(x.sources))]; x.IntN(16) {
		case 0:
			x.change(m, len(m.newest()), 0, 0)
		case 1, 2:
			must(optimize.Run(x.ctx, m.Table, optimize.Options{}))
			for int64(len(m.versions)) <= must(m.Snapshot(x.ctx)).Version {
				m.versions = append(m.versions, m.newest())
			}
			x.note("%s: compact", m.name)
		case 3, 4, 5:
			x.now = x.now.Add(time.Duration(1+x.IntN(3)) * 450 * time.Second)
			x.note("it is %s", x.now.Format(time.TimeOnly))
		default:
			x.change(m, x.IntN(some-1), x.IntN(some), x.IntN(some))
		}
	}
}

// step is Step, which returns errKilled if the maintainer dies.
func (x *trial) step(k *gold.Maintainer) (result gold.Result, err error) {
	defer func() {
		if p := recover(); p == errKilled {
			err = errKilled
		} else if p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
		x.note("step: %+v, %v", result, err)
	}()
	return k.Step(x.ctx)
}

// run returns the first failure, with all that led to it.
func (x *trial) run() error {
	err := x.live()
	if errors.Is(err, syntax.ErrLimit) { // a rare query reads too many tables
		return nil
	}
	if err != nil && len(x.story) > 0 {
		return fmt.Errorf("%w\nrows are (id, k, i, d, f, s, ts, j, l)\n%s", err, strings.Join(x.story, "\n"))
	}
	return err
}

func (x *trial) live() error {
	k, err := gold.New(x.options)
	if err != nil {
		return err
	}
	zombie := must(gold.New(x.options))
	defer zombie.Close()
	defer func() { k.Close() }()

	steady := false // the maintainer knows the table, and nobody else has written it
	for range 12 {
		switch x.IntN(14) {
		case 0, 1:
			x.killAt = []string{"gold-read", "gold-written", "gold-committed"}[x.IntN(3)]
			x.note("kill at %s", x.killAt)
		case 2:
			x.note("a former owner wakes up")
			steady, x.killAt = false, ""
			if _, err := x.step(zombie); err != nil && !errors.Is(err, delta.ErrConflict) {
				return err
			}
			x.disturb()
		}

		result, err := x.step(k)
		switch {
		case errors.Is(err, errKilled):
			k.Close()
			k, steady = must(gold.New(x.options)), false
		case errors.Is(err, delta.ErrConflict):
			steady = false
		case err != nil:
			return err
		case result.Anew && steady:
			return fmt.Errorf("all rows were computed again: %s", result.Why)
		case result.Anew || result.Version >= 0:
			steady = true
		}

		if err := x.judge(err == nil); err != nil {
			return err
		}
		x.disturb()
	}

	return nil
}

// judge checks that the table is its query over the versions that it names or, if it must be current, over the newest.
func (x *trial) judge(current bool) error {
	tab, err := delta.Open(x.ctx, x.lake, x.options.Path)
	if !current && (errors.Is(err, delta.ErrNotTable) || (err == nil && len(gold.Sources(tab.Cached())) == 0)) {
		return nil
	}
	if err != nil {
		return err
	}

	snap := tab.Cached()
	v, err := gold.Verify(x.ctx, snap)
	if err != nil || v.Missing+v.Extra > 0 {
		return errors.Join(fmt.Errorf("verify: %+v", v), err)
	}
	if x.duck == nil || (!current && strings.Contains(x.Query, "now()")) {
		return nil
	}

	tables := map[string][]randsql.Row{}
	for _, m := range x.sources {
		tables[m.name] = m.newest()
		if !current {
			tables[m.name] = m.versions[v.Sources[m.Path()]]
		}
	}

	want, err := x.duck.Answer(x.Query, tables, x.now)
	if errors.Is(err, randsql.ErrNoAnswer) {
		return nil
	}
	if err != nil {
		return err
	}

	var got []string
	for b, err := range rows.Scan(x.ctx, snap, rows.Options{}) {
		for i := range int(must(b, err).Record.NumRows()) {
			got = append(got, string(must(columnar.AppendCanonicalJSON(nil, b.Record, snap.Schema(), i))))
		}
	}

	return randsql.Differ(must(randsql.Normal(got)), want)
}
