package sql

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

// An independent implementation of SQL for the test. A value is nil, an int64, a *big.Rat, a float64, a string or a
// bool. An expression is its text with a function of a row. It shares nothing with the tested code.

type row map[string]any

type part struct {
	text string
	eval func(row) any
}

type maker struct {
	*rand.Rand
	tables []string // prefixes of columns: "a.", "b."
}

func (m maker) pick(fs ...func() part) part { return fs[m.IntN(len(fs))]() }

func (m maker) column(name string) part {
	name = m.tables[m.IntN(len(m.tables))] + name
	return part{name, func(r row) any { return r[name] }}
}

func strict(text string, f func(v []any) any, of ...part) part {
	return part{text, func(r row) any {
		v := make([]any, len(of))
		for i, p := range of {
			v[i] = p.eval(r)
			if v[i] == nil {
				return nil
			}
		}
		return f(v)
	}}
}

func constantly(text string, v any) part { return part{text, func(row) any { return v }} }

func (m maker) whole(depth int) part {
	lit := func() part { n := int64(m.IntN(7) - 2); return constantly(fmt.Sprint(n), n) }
	col := func() part { return m.column([]string{"i", "k"}[m.IntN(2)]) }
	if depth == 0 {
		return m.pick(lit, col, col)
	}

	x, y := m.whole(depth-1), m.whole(depth-1)
	return m.pick(lit, col,
		func() part {
			return strict("("+x.text+" + "+y.text+")", func(v []any) any { return v[0].(int64) + v[1].(int64) }, x, y)
		},
		func() part {
			return strict("("+x.text+" * "+y.text+")", func(v []any) any { return v[0].(int64) * v[1].(int64) }, x, y)
		},
		func() part {
			return strict("("+x.text+" % "+y.text+")", func(v []any) any {
				if v[1].(int64) == 0 {
					return nil
				}
				return v[0].(int64) % v[1].(int64)
			}, x, y)
		},
		func() part {
			s := m.words(depth - 1)
			return strict("length("+s.text+")", func(v []any) any { return int64(len([]rune(v[0].(string)))) }, s)
		},
		func() part { return m.choose(x, y, depth) },
		func() part { return part{x.text + "::bigint", x.eval} },
		func() part {
			return part{"coalesce(" + x.text + ", " + y.text + ")", func(r row) any {
				if v := x.eval(r); v != nil {
					return v
				}
				return y.eval(r)
			}}
		})
}

func (m maker) choose(x, y part, depth int) part {
	c := m.truth(depth - 1)
	return part{"CASE WHEN " + c.text + " THEN " + x.text + " ELSE " + y.text + " END", func(r row) any {
		if c.eval(r) == true {
			return x.eval(r)
		}
		return y.eval(r)
	}}
}

func (m maker) exact(depth int) part {
	col := func() part { return m.column("d") }
	if depth == 0 {
		return m.pick(col, func() part { return constantly("1.25", big.NewRat(5, 4)) })
	}

	x, y, n := m.exact(depth-1), m.exact(depth-1), m.column("i")
	return m.pick(col,
		func() part {
			return strict("("+x.text+" - "+y.text+")", func(v []any) any { return new(big.Rat).Sub(v[0].(*big.Rat), v[1].(*big.Rat)) }, x, y)
		},
		func() part {
			return strict("("+x.text+" * "+n.text+")", func(v []any) any {
				return new(big.Rat).Mul(v[0].(*big.Rat), new(big.Rat).SetInt64(v[1].(int64)))
			}, x, n)
		})
}

func (m maker) words(depth int) part {
	lit := func() part { s := []string{"", "a", "Ä", "ab"}[m.IntN(4)]; return constantly("'"+s+"'", s) }
	col := func() part { return m.column("s") }
	if depth == 0 {
		return m.pick(lit, col, col)
	}

	x, y := m.words(depth-1), m.words(depth-1)
	return m.pick(col,
		func() part {
			return strict("upper("+x.text+")", func(v []any) any { return strings.ToUpper(v[0].(string)) }, x)
		},
		func() part {
			return strict("("+x.text+" || "+y.text+")", func(v []any) any { return v[0].(string) + v[1].(string) }, x, y)
		},
		func() part { return m.choose(x, y, depth) })
}

// order compares two values of the same kind. NaN is the greatest.
func order(a, b any) int {
	switch a := a.(type) {
	case int64:
		return new(big.Rat).SetInt64(a).Cmp(rat(b))
	case *big.Rat:
		return a.Cmp(rat(b))
	case string:
		return strings.Compare(a, b.(string))
	case float64:
		f := b.(float64)
		switch {
		case a < f, math.IsNaN(f) && !math.IsNaN(a):
			return -1
		case a == f, math.IsNaN(f) && math.IsNaN(a):
			return 0
		}
		return 1
	}

	return 0
}

func rat(v any) *big.Rat {
	if n, ok := v.(int64); ok {
		return new(big.Rat).SetInt64(n)
	}
	return v.(*big.Rat)
}

func (m maker) pair(depth int) (x, y part) {
	switch m.IntN(5) {
	case 0:
		return m.words(depth), m.words(depth)
	case 1:
		return m.exact(depth), m.exact(depth)
	case 2:
		return m.exact(depth), m.whole(depth)
	case 3:
		return m.column("f"), m.column("f")
	}

	return m.whole(depth), m.whole(depth)
}

func (m maker) truth(depth int) part {
	if depth < 0 {
		depth = 0
	}

	compare := func() part {
		x, y := m.pair(depth)
		o := m.IntN(6)
		return strict(x.text+" "+[]string{"=", "<>", "<", "<=", ">", ">="}[o]+" "+y.text, func(v []any) any {
			c := order(v[0], v[1])
			return []bool{c == 0, c != 0, c < 0, c <= 0, c > 0, c >= 0}[o]
		}, x, y)
	}
	if depth == 0 {
		return compare()
	}

	x, y := m.truth(depth-1), m.truth(depth-1)
	return m.pick(compare,
		func() part {
			return part{"(" + x.text + " AND " + y.text + ")", func(r row) any { return and(x.eval(r), y.eval(r), false) }}
		},
		func() part {
			return part{"(" + x.text + " OR " + y.text + ")", func(r row) any { return and(x.eval(r), y.eval(r), true) }}
		},
		func() part { return strict("(NOT "+x.text+")", func(v []any) any { return !v[0].(bool) }, x) },
		func() part {
			c := m.column([]string{"s", "i", "d", "f"}[m.IntN(4)])
			return part{c.text + " IS NULL", func(r row) any { return c.eval(r) == nil }}
		},
		func() part {
			c := m.column("i")
			return part{c.text + " IN (1, 3, NULL)", func(r row) any {
				if v := c.eval(r); v == int64(1) || v == int64(3) {
					return true
				}
				return nil
			}}
		},
		func() part {
			c := m.column("s")
			op := []string{"LIKE 'a%'", "ILIKE 'A%'"}[m.IntN(2)]
			return strict(c.text+" "+op, func(v []any) any { return strings.HasPrefix(v[0].(string), "a") }, c)
		},
		func() part {
			a, b := m.pair(depth - 1)
			return part{"(" + a.text + " IS DISTINCT FROM " + b.text + ")", func(r row) any {
				v, w := a.eval(r), b.eval(r)
				return (v == nil) != (w == nil) || (v != nil && order(v, w) != 0)
			}}
		})
}

// and is AND, or OR if decides is true.
func and(x, y any, decides bool) any {
	switch {
	case x == decides || y == decides:
		return decides
	case x == nil || y == nil:
		return nil
	}
	return !decides
}

// total returns an aggregate, which is computed from all values at once.
func (m maker) total() (string, func([]row) any) {
	values := func(p part, rows []row) (out []any) {
		for _, r := range rows {
			if v := p.eval(r); v != nil {
				out = append(out, v)
			}
		}
		return out
	}

	sum := func(v []any) any {
		if len(v) == 0 {
			return nil
		}
		s := new(big.Rat)
		for _, x := range v {
			s.Add(s, rat(x))
		}
		return s
	}

	x := m.pick(func() part { return m.whole(1) }, func() part { return m.exact(1) })
	any := m.pick(func() part { return m.words(1) }, func() part { return x }, func() part { return m.column("f") })
	switch m.IntN(7) {
	case 0:
		return "count(*)", func(rows []row) interface{} { return int64(len(rows)) }
	case 1:
		return "count(" + any.text + ")", func(rows []row) interface{} { return int64(len(values(any, rows))) }
	case 2:
		return "count(DISTINCT " + any.text + ")", func(rows []row) interface{} {
			v := values(any, rows)
			slices.SortFunc(v, order)
			return int64(len(slices.CompactFunc(v, func(a, b interface{}) bool { return order(a, b) == 0 })))
		}
	case 3:
		return "sum(" + x.text + ")", func(rows []row) interface{} { return sum(values(x, rows)) }
	case 4:
		return "sum(DISTINCT " + x.text + ")", func(rows []row) interface{} {
			v := values(x, rows)
			slices.SortFunc(v, order)
			return sum(slices.CompactFunc(v, func(a, b interface{}) bool { return order(a, b) == 0 }))
		}
	}

	name, pick := "min", slices.MinFunc[[]interface{}]
	if m.IntN(2) == 0 {
		name, pick = "max", slices.MaxFunc[[]interface{}]
	}

	return name + "(" + any.text + ")", func(rows []row) interface{} {
		v := values(any, rows)
		if len(v) == 0 {
			return nil
		}
		return pick(v, order)
	}
}

// shown formats a value so that equal ones have the same text.
func shown(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case *big.Rat:
		return v.RatString()
	case float64:
		if math.IsNaN(v) {
			return "NaN"
		}
		return new(big.Rat).SetFloat64(v).RatString()
	}

	return fmt.Sprint(v)
}

// plainly converts a cell of the result to the same format.
func plainly(cell string) string {
	text := strings.Trim(cell, `"`)
	if r, ok := new(big.Rat).SetString(text); ok && text != "" {
		return r.RatString()
	}
	return text
}

// query is a random query with its expected result.
type query struct {
	text string
	rows []string
}

func (m maker) query(a, b []row) query {
	m.tables = []string{"a."}
	from, with, all := "lake.a a", "", a
	switch m.IntN(5) {
	case 0:
		from = "(SELECT * FROM lake.a) a"
	case 1:
		from, with = "w a", "WITH w AS (SELECT s, f, d, i, k FROM lake.a ORDER BY s, i) "
	}

	if m.IntN(3) == 0 {
		kind := m.IntN(4)
		on := maker{m.Rand, []string{"a.", "b."}}.truth(0)
		from = fmt.Sprintf(from+" %s JOIN lake.b b ON a.k = b.k AND %s", []string{"INNER", "LEFT", "RIGHT", "FULL"}[kind], on.text)
		all = joined(a, b, kind == 1 || kind == 3, kind >= 2, on)
		m.tables = append(m.tables, "b.")
	}

	where := part{"1 = 1", func(row) any { return true }}
	if m.IntN(3) > 0 {
		where = m.truth(2)
	}

	var left []row
	for _, r := range all {
		if where.eval(r) == true {
			left = append(left, r)
		}
	}

	if m.IntN(3) == 0 {
		x, y := m.whole(2), m.words(1)
		q := query{text: with + "SELECT " + x.text + " AS x, " + y.text + " AS y FROM " + from + " WHERE " + where.text}
		for _, r := range left {
			q.rows = append(q.rows, shown(x.eval(r))+"|"+shown(y.eval(r)))
		}
		return q
	}

	var keys []part
	for range m.IntN(3) {
		keys = append(keys, m.pick(func() part { return m.column("s") }, func() part { return m.column("f") }, func() part { return m.whole(1) }))
	}

	// a constant would be the position of a column
	keys = slices.DeleteFunc(keys, func(p part) bool { return !strings.Contains(p.text, ".") })
	groups := map[string][]row{}
	if len(keys) == 0 {
		groups[""] = nil
	}

	for _, r := range left {
		k := ""
		for _, p := range keys {
			k += shown(p.eval(r)) + "|"
		}
		groups[k] = append(groups[k], r)
	}

	var items, by []string
	for i, k := range keys {
		items, by = append(items, fmt.Sprintf("%s AS g%d", k.text, i)), append(by, k.text)
	}

	var totals []func([]row) any
	for i := range 1 + m.IntN(3) {
		text, f := m.total()
		if m.IntN(3) == 0 {
			only, of := m.truth(1), f
			text += " FILTER (WHERE " + only.text + ")"
			f = func(rows []row) any {
				return of(slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return only.eval(r) != true }))
			}
		}
		items, totals = append(items, fmt.Sprintf("%s AS t%d", text, i)), append(totals, f)
	}

	q := query{text: with + "SELECT " + strings.Join(items, ", ") + " FROM " + from + " WHERE " + where.text}
	if len(by) > 0 {
		q.text += " GROUP BY " + strings.Join(by, ", ")
	}

	for k, rows := range groups {
		var cells []string
		for _, f := range totals {
			cells = append(cells, shown(f(rows)))
		}
		q.rows = append(q.rows, k+strings.Join(cells, "|"))
	}

	return q
}

// joined joins rows with two nested loops.
func joined(a, b []row, keepA, keepB bool, on part) []row {
	var out []row
	used := make([]bool, len(b))
	for _, x := range a {
		found := false
		for j, y := range b {
			r := row{}
			maps.Copy(r, x)

			maps.Copy(r, y)
			if x["a.k"] != nil && x["a.k"] == y["b.k"] && on.eval(r) == true {
				out, found, used[j] = append(out, r), true, true
			}
		}

		if keepA && !found {
			out = append(out, x)
		}
	}

	for j, y := range b {
		if keepB && !used[j] {
			out = append(out, y)
		}
	}
	return out
}

// randomRows returns the rows of a table, and the files with them.
func randomRows(r *rand.Rand, prefix string, n int) (rows []row, files []string) {
	var b strings.Builder
	for i := range n {
		x := row{}
		put := func(name, text string, v any) {
			if r.IntN(5) == 0 {
				text, v = "-", nil
			}
			x[prefix+name] = v
			b.WriteString(text + "|")
		}

		k := int64(r.IntN(6))
		w := int64(r.IntN(9) - 4)
		f := []float64{0, math.Copysign(0, -1), 1.5, math.NaN(), -2}[r.IntN(5)]
		put("k", fmt.Sprint(k), k)
		put("i", fmt.Sprint(w), w)
		c := int64(r.IntN(2000) - 1000)
		put("d", fmt.Sprintf("%de-2", c), big.NewRat(c, 100))
		put("f", fmt.Sprint(f), f)
		s := []string{"a", "ab", "b", "Ä"}[r.IntN(4)]
		put("s", s, s)
		rows = append(rows, x)

		if i == n-1 || r.IntN(8) == 0 {
			files = append(files, strings.ReplaceAll(b.String(), "|\n", "\n"))
			b.Reset()
		} else {
			b.WriteString("\n")
		}
	}

	for i, f := range files {
		files[i] = strings.TrimSuffix(f, "|")
	}
	return rows, files
}

const randomColumns = "k long, i integer, d decimal(8,2), f double, s string"

// TestRandomQueries compares the results of random queries with those of loops over the rows.
func TestRandomQueries(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if os.Getenv("SLUICE_TEST_LONG") != "" {
		seeds = 1000
	}

	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		b := mem.New("lake")
		rowsA, filesA := randomRows(r, "a.", 40)
		rowsB, filesB := randomRows(r, "b.", 12)
		makeTable(t, b, "lake/a", randomColumns, filesA...)
		makeTable(t, b, "lake/b", randomColumns, filesB...)

		for range 60 {
			q := maker{Rand: r}.query(rowsA, rowsB)
			got, err := cells(Lake{Bucket: b}, q.text)
			if err != nil {
				t.Fatalf("seed %d: %s\n%v", seed, q.text, err)
			}

			slices.Sort(got)
			slices.Sort(q.rows)
			if !slices.Equal(got, q.rows) {
				t.Fatalf("seed %d: %s\ngot   %q\nwant  %q", seed, q.text, got, q.rows)
			}
		}
	}
}
