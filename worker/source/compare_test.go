package source

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/rowdiff"
)

// viewOf returns a view of a silver table with the columns id, n and big.
func viewOf(t *testing.T, keyed bool) *silver.View {
	r, to := mirrorTo(t, keyed, 6, nil)
	verdict := r.verify(to)
	view, err := silver.OpenView(r.ctx(), silver.Options{
		Bucket:    to.Lake,
		Path:      verdict.Path,
		Connector: to.Sink.Name,
		Config:    to.Sink.ForTable(verdict.Path, to.Sink.BronzeTable("s1.public.a")),
	})

	r.must(err)
	return view
}

type valueRow = []connectors.Value

// values returns a row of numbers, texts and NULLs.
func values(all ...any) (row valueRow) {
	for _, v := range all {
		switch v := v.(type) {
		case int:
			row = append(row, connectors.Int(schema.Integer, int64(v)))
		case string:
			row = append(row, connectors.Text(v))
		default:
			row = append(row, connectors.NullValue())
		}
	}

	return row
}

func plain(row valueRow) rowdiff.Row { return rowdiff.Row{Values: row} }

// rescuedRow returns the row with the id 1, whose column n is NULL, since its value is rescued. In the database that value is unfit.
func rescuedRow(side int, raw string) rowdiff.Source {
	row := plain(values(1, nil))
	row.Rescued = map[int]string{1: raw}
	if side == rowdiff.InDatabase {
		row.Unfit = []int{1}
	}
	return func(each func(rowdiff.Row)) error {
		each(row)
		return nil
	}
}

func rowsOf(rows ...valueRow) rowdiff.Source {
	return func(each func(rowdiff.Row)) error {
		for _, row := range rows {
			each(plain(row))
		}
		return nil
	}
}

// numbered returns the rows with the ids from 1 to n.
func numbered(n int) rowdiff.Source {
	return func(each func(rowdiff.Row)) error {
		for id := 1; id <= n; id++ {
			each(plain(values(id)))
		}
		return nil
	}
}

type comparisonCase struct {
	name             string
	database, silver rowdiff.Source
	want             capture.Verdict
}

func expectVerdicts(t *testing.T, view *silver.View, cases []comparisonCase) {
	for _, c := range cases {
		got, err := rowdiff.Compare(view, c.database, c.silver)
		c.want.Version = view.Version()
		if err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, %v\nwant %+v", c.name, got, err, c.want)
		}
	}
}

func difference(kind, key string, columns ...string) []capture.Difference {
	return []capture.Difference{{Kind: kind, Key: key, Columns: columns}}
}

func TestRowsWithAKeyAreCompared(t *testing.T) {
	t.Parallel()
	view := viewOf(t, true)
	var first []capture.Difference
	for id := 1; id <= rowdiff.MaxNamed; id++ {
		first = append(first, difference("extra", fmt.Sprint("id=", id))...)
	}

	expectVerdicts(t, view, []comparisonCase{
		{"another order", rowsOf(values(1, 2, "a"), values(2, 3, "b")), rowsOf(values(2, 3, "b"), values(1, 2, "a")),
			capture.Verdict{Rows: 2}},
		{"a new column with NULL", rowsOf(values(1, 2, nil)), rowsOf(values(1, 2)), capture.Verdict{Rows: 1}},
		{"a new column with a value", rowsOf(values(1, 2, "a")), rowsOf(values(1, 2)),
			capture.Verdict{Rows: 1, Different: 1, Keys: difference("different", "id=1", "big")}},
		{"0 and NULL", rowsOf(values(1, 0, "")), rowsOf(values(1, nil, nil)),
			capture.Verdict{Rows: 1, Different: 1, Keys: difference("different", "id=1", "n", "big")}},
		{"one of many is missing", numbered(20000), numbered(19999),
			capture.Verdict{Rows: 20000, Missing: 1, Keys: difference("missing", "id=20000")}},
		{"a key twice in silver", rowsOf(values(1, 2)), rowsOf(values(1, 2), values(1, 3)),
			capture.Verdict{Rows: 1, Extra: 1, Keys: difference("extra", "id=1")}},
		{"a key twice in the database", rowsOf(values(1, 2), values(1, 3)), rowsOf(values(1, 2)),
			capture.Verdict{Rows: 2, Missing: 1, SharedKeys: true, Keys: difference("missing", "id=1")}},
		{"a value that is rescued on both sides", rescuedRow(rowdiff.InDatabase, `"x"`), rescuedRow(rowdiff.InSilver, `"x"`),
			capture.Verdict{
				Rows:         1,
				Different:    1,
				Unfit:        1,
				UnfitColumns: []string{"n"},
				OnlyUnfit:    true,
				Keys:         difference("different", "id=1", "n"),
			}},
		{"an unfit value and NULL", rescuedRow(rowdiff.InDatabase, `"x"`), rowsOf(values(1, nil)),
			capture.Verdict{Rows: 1, Different: 1, Unfit: 1, UnfitColumns: []string{"n"}, Keys: difference("different", "id=1", "n")}},
		{"NULL and a rescued value", rowsOf(values(1, nil)), rescuedRow(rowdiff.InSilver, `"x"`),
			capture.Verdict{Rows: 1, Different: 1, Keys: difference("different", "id=1", "n")}},
		{"a missing row with an unfit value", rescuedRow(rowdiff.InDatabase, `"x"`), rowsOf(),
			capture.Verdict{Rows: 1, Missing: 1, Unfit: 1, UnfitColumns: []string{"n"}, Keys: difference("missing", "id=1")}},
		{"only the first keys are named", rowsOf(), numbered(30), capture.Verdict{Extra: 30, Keys: first}},
	})

	const many = rowdiff.MaxExamined + 5000
	v, err := rowdiff.Compare(view, rowsOf(), numbered(many))
	if err != nil {
		t.Fatal(err)
	}
	if !v.Partial || v.Extra < rowdiff.MaxExamined || v.Extra >= many {
		t.Errorf("with %d extra rows the verdict is %+v, %v", many, v, err)
	}

	for failing := 1; failing <= 2; failing++ {
		reads := 0
		_, err := rowdiff.Compare(view, numbered(1), func(func(rowdiff.Row)) error {
			reads++
			if reads == failing {
				return errLost
			}
			return nil
		})
		if err == nil {
			t.Errorf("the error of read %d is lost", failing)
		}
	}
}

func TestRowsWithoutAKeyAreCompared(t *testing.T) {
	t.Parallel()
	row, absent := values(1, nil, "a"), valueRow{values(1)[0], {}, values("a")[0]}
	const before = `id=1, n=20, big="`
	expectVerdicts(t, viewOf(t, false), []comparisonCase{
		{"equal rows are counted", rowsOf(row, row, row), rowsOf(row),
			capture.Verdict{Rows: 3, Missing: 2, Keys: difference("missing", `id=1, n=null, big="a"`)}},
		{"absent values are not shown", rowsOf(), rowsOf(absent, absent),
			capture.Verdict{Extra: 2, Keys: difference("extra", `id=1, big="a"`)}},
		{"values in other columns", rowsOf(values(1, 2)), rowsOf(values(2, 1)),
			capture.Verdict{
				Rows:    1,
				Missing: 1,
				Extra:   1,
				Keys:    append(difference("missing", "id=1, n=2"), difference("extra", "id=2, n=1")...),
			}},
		{"a long row is cut between characters", rowsOf(), rowsOf(values(1, 20, strings.Repeat("é", 300))),
			capture.Verdict{Extra: 1, Keys: difference("extra", before+strings.Repeat("é", (rowdiff.MaxKeyText-len(before))/2)+"…")}},
	})
}
