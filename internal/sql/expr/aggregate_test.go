package expr

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// sample has the columns s, n, f and d. The first five rows stay, and the others come and go.
var sample = &Batch{
	N: 8,
	Cols: []*vec.Vec{
		{Type: text, Strs: []string{"b", "a", "", "b", "c", "z", "b", ""}, Null: []bool{2: true, 7: false}},
		{Type: long, Ints: []int64{2, -1, 5, 3, 0, 9, 2, -7}, Null: []bool{4: true, 7: false}},
		{Type: double, Floats: []float64{1e9 + 4, 1e9 + 7, 1e9 + 13, 1e9 + 16, 1e9 + 10, math.NaN(), 1e300, -0.1}},
		{
			Type: schema.DecimalOf(5, 2),
			Decs: []decimal128.Num{decimal128.FromI64(101), decimal128.FromI64(-202), decimal128.FromI64(101),
				decimal128.FromI64(350), decimal128.FromI64(7), {}, {}, {}},
		},
	},
}

type sampleScope struct{ nothing }

func (sampleScope) Column(n *syntax.Name) (*Expr, error) {
	i := strings.Index("snfd", n.Parts[0])
	return ColumnOf(i, n.Parts[0], sample.Cols[i].Type), nil
}

// accumulated is an aggregate over rows of sample.
type accumulated struct {
	acc         agg.Acc
	arg, result *Expr
}

func accumulate(call string) (a accumulated, err error) {
	s, err := syntax.Parse("SELECT " + call)
	if err != nil {
		return a, err
	}

	b := &Binder{Text: "SELECT " + call, Scope: sampleScope{}}
	a.result, err = b.Aggregate(s.Items[0].X.(*syntax.Call), func(name string, distinct bool, arg, _ *Expr) (_ *Expr, err error) {
		a.acc, err = agg.New(name, distinct, arg.Type, sample.N)
		if err != nil {
			return nil, err
		}
		a.acc.Grow(1)
		a.arg = arg
		return ColumnOf(0, "", a.acc.Type()), nil
	})
	return a, err
}

// change adds or subtracts rows one by one, and returns the result as JSON.
func (a accumulated) change(t *testing.T, rows []int, sign int64) string {
	t.Helper()
	must := func(v *vec.Vec, err error) *vec.Vec {
		if err != nil {
			t.Fatal(err)
		}
		return v
	}

	for _, i := range rows {
		must(nil, a.acc.Add([]int32{0}, must(a.arg.Eval(sample.Slice(i, i+1))), sign))
	}
	v := must(a.result.Eval(&Batch{N: 1, Cols: []*vec.Vec{must(a.acc.Result([]int32{0}))}}))
	out, err := appendJSON(nil, v.Value(0), v.Type)
	must(nil, err)
	return string(out)
}

// The results are those of DuckDB, in whatever order rows come, and whichever were there before.
func TestAggregatesDependOnlyOnTheirRows(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for call, want := range map[string]string{
		"variance(f)":                  "22.5",
		"var_pop(f)":                   "18.0",
		"stddev(n)":                    "2.5",
		"stddev_pop(DISTINCT sign(d))": "1.0",
		"bool_and(n > 0)":              "false",
		"bool_or(n > 4)":               "true",
		"count_if(n > 0)":              "3",
		"max_by(s, n)":                 `"b"`,
		"min_by(d, s)":                 "-2.02",
		"max_by(-f, n)":                "-1000000013.0",
		"median(n)":                    "2.5",
		"median(d)":                    "1.01",
		"quantile_cont(d, 0.9)":        "2.50",
		"quantile_cont(d, 0.1)":        "-1.19",
		"quantile_disc(s, 0.3)":        `"b"`,

		"first(s ORDER BY n DESC NULLS LAST)":     "null",
		"last(s ORDER BY n)":                      `"c"`,
		"any_value(s ORDER BY n DESC NULLS LAST)": `"b"`,
		"string_agg(s, '-' ORDER BY f DESC)":      `"b-c-a-b"`,
		"string_agg(DISTINCT s ORDER BY s DESC)":  `"c,b,a"`,
		"array_agg(n ORDER BY s NULLS FIRST, f)":  "[5,-1,2,3,null]",
		"string_agg(s)":                           `"a,b,b,c"`, // DuckDB has any order here
	} {
		a, err := accumulate(call)
		if err != nil {
			t.Fatalf("%s: %v", call, err)
		}

		empty := a.acc.Bytes()
		for round := range 10 {
			a.change(t, r.Perm(sample.N), 1)
			if strings.Contains(call, "_agg") && a.acc.Bytes() <= empty {
				t.Errorf("%s does not count its values", call)
			}
			if got := a.change(t, []int{7, 5, 6}, -1); got != want {
				t.Errorf("%s: %s, want %s", call, got, want)
			}
			if got := a.change(t, r.Perm(5), -1); got != "null" || (round > 0 && a.acc.Bytes() > empty) {
				t.Errorf("%s without rows: %s in %d bytes, before in %d", call, got, a.acc.Bytes(), empty)
			}
			empty = a.acc.Bytes()
		}
	}
}

func TestAggregatesRefuse(t *testing.T) {
	t.Parallel()
	for call, want := range map[string]string{
		"max_by(s)":                         "takes two arguments",
		"sum(*)":                            "takes one argument",
		"stddev(s)":                         "needs numbers",
		"first(s)":                          "ORDER BY",
		"bool_or(n)":                        "expected a condition",
		"string_agg(s, s)":                  "a quoted string",
		"string_agg(DISTINCT s ORDER BY n)": "only be ordered by x",
		"quantile_cont(n, 2)":               "from 0 to 1",
		"median(s)":                         "quantile_disc",
	} {
		if _, err := accumulate(call); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", call, err)
		}
	}
}
