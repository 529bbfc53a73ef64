package rowsort

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/internal/testkit/expect"
)

var longText = strings.Repeat("x", 2*longPrefix)

// testColumns have their values as JSON, in ascending order. The first sortable of them can be keys.
var testColumns = []struct {
	typ    arrow.DataType
	values []string
}{
	{arrow.StructOf(arrow.Field{Name: "n", Type: arrow.PrimitiveTypes.Int16, Nullable: true}), []string{`{"n":-300}`, `{"n":2}`, `{"n":256}`}},
	{arrow.PrimitiveTypes.Int64, []string{"-5000000000", "-1", "0", "255", "256", "5000000000"}},
	{arrow.PrimitiveTypes.Int8, []string{"-128", "0", "127"}},
	{arrow.PrimitiveTypes.Float64, []string{"-1e300", "-1.5", "0", "0.1", "7"}},
	{arrow.PrimitiveTypes.Float32, []string{"-2", "-1.5", "3"}},
	{&arrow.Decimal128Type{Precision: 30, Scale: 1}, []string{`"-99999999999999999999999"`, `"-0.5"`, `"1"`, `"99999999999999999999999"`}},
	{arrow.FixedWidthTypes.Date32, []string{`"1969-12-31"`, `"2026-03-14"`}},
	{arrow.FixedWidthTypes.Boolean, []string{"false", "true"}},
	{arrow.BinaryTypes.String,
		[]string{`""`, `"\u0000"`, `"a"`, `"a\u0000"`, `"a\u0000b"`, `"ab"`, `"` + longText + `1"`, `"` + longText + `2"`, `"é"`}},
	{arrow.ListOf(arrow.ListOf(arrow.BinaryTypes.String)), []string{"[]", `[["a",null],null,[]]`, `[["b"]]`}},
	{arrow.MapOf(arrow.BinaryTypes.String, arrow.FixedWidthTypes.Boolean),
		[]string{"[]", `[{"key":"a","value":true},{"key":"b","value":null}]`}},
	{arrow.StructOf(arrow.Field{Name: "a", Type: arrow.PrimitiveTypes.Int8}, arrow.Field{Name: "b", Type: arrow.BinaryTypes.String}),
		[]string{`{"a":1,"b":"x"}`, `{"a":2,"b":"yz"}`}},
	{arrow.Null, nil},
}

const sortable = 9

// recordOf returns rows that have the index of a value for each column, or -1 for NULL.
func recordOf(t *testing.T, rows [][]int) arrow.Record {
	var fields []arrow.Field
	var arrays []arrow.Array
	for i, c := range testColumns {
		values := append([]string{"null"}, c.values...)
		var texts []string
		for _, row := range rows {
			texts = append(texts, values[row[i]+1])
		}

		a, _, err := array.FromJSON(memory.DefaultAllocator, c.typ, strings.NewReader("["+strings.Join(texts, ",")+"]"))
		must(t, err)
		fields = append(fields, arrow.Field{Name: fmt.Sprint(i), Type: c.typ, Nullable: true})
		arrays = append(arrays, a)
	}

	return array.NewRecord(arrow.NewSchema(fields, nil), arrays, int64(len(rows)))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func rank(k Key, row []int) int {
	switch value := row[k.Path[0]]; {
	case value < 0 && k.NullsLast:
		return math.MaxInt
	case value < 0:
		return math.MinInt
	case k.Descending:
		return -value
	default:
		return value
	}
}

func TestRowsOfAllTypesAreSortedStablyWithinTheirMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	rows := make([][]int, 1500)
	for i := range rows {
		for _, c := range testColumns {
			rows[i] = append(rows[i], r.IntN(len(c.values)+1)-1)
		}
	}

	keyOf := func(column int) Key {
		k := Key{Path: []int{column}, Descending: r.IntN(2) == 0, NullsLast: r.IntN(2) == 0}
		if column == 0 {
			k.Path = append(k.Path, 0)
		}
		return k
	}

	input := recordOf(t, rows)
	for column := range sortable {
		first, second := keyOf(column), keyOf((column+1)%sortable)
		want := recordOf(t, slices.SortedStableFunc(slices.Values(rows[1:]), func(a, b []int) int {
			return cmp.Or(cmp.Compare(rank(first, a), rank(first, b)), cmp.Compare(rank(second, a), rank(second, b)))
		}))

		for _, limit := range []int{10 << 10, 200 << 10, 8 << 20} { // several merges, one, and none
			dir := t.TempDir()
			s := New(Options{Keys: []Key{first, second}, Memory: limit, Dir: dir})
			must(t, s.Add(input.NewSlice(0, 701), func(row int) bool { return row == 0 }))
			must(t, s.Add(input.NewSlice(701, input.NumRows()), func(int) bool { return false }))
			if cap(s.buffer.data) > limit {
				t.Errorf("the buffer has %d bytes, and the limit is %d", cap(s.buffer.data), limit)
			}

			expect.Equal(t, s.spill == nil, limit == 8<<20, "only a full buffer goes to the disk")
			must(t, s.Sort(t.Context()))
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("a crash would leave %v", left)
			}
			wantRows(t, s, want.NewSlice(0, 333))
			wantRows(t, s, want.NewSlice(333, want.NumRows()))
			s.Close()
		}
	}
}

func wantRows(t *testing.T, s *Sorter, want arrow.Record) {
	t.Helper()
	var at int64
	for got, err := range s.Take(t.Context(), want.NumRows()) {
		must(t, err)
		if !array.RecordEqual(got, want.NewSlice(at, at+got.NumRows())) {
			t.Fatalf("the rows are wrong with %+v", s.options)
		}
		if size := got.Column(0).Data().SizeInBytes(); size > 2*batchBytes {
			t.Fatalf("a record has %d bytes", size)
		}
		at += got.NumRows()
	}

	if at != want.NumRows() {
		t.Fatalf("got %d rows, want %d", at, want.NumRows())
	}
}

func TestManyPartsWithRowsLargerThanABlock(t *testing.T) {
	textsOf := func(step int) arrow.Record {
		b := array.NewStringBuilder(memory.DefaultAllocator)
		for i := range 61 {
			n := i * step % 61
			b.Append(fmt.Sprintf("%02d%*s", n, n%4*blockBytes/2, ""))
		}
		return array.NewRecord(arrow.NewSchema([]arrow.Field{{Type: b.Type()}}, nil), []arrow.Array{b.NewArray()}, 61)
	}

	for _, limit := range []int{100, 1400 << 10} {
		s := New(Options{Keys: []Key{{Path: []int{0}}}, Memory: limit, Dir: t.TempDir()})
		must(t, s.Add(textsOf(17), func(int) bool { return false }))
		must(t, s.Sort(t.Context()))
		wantRows(t, s, textsOf(1))
		s.Close()
		expect.Error(t, s.spill.file.Close(), "already closed")
	}
}

func TestASortThatSpillsAsksCachesForRoom(t *testing.T) {
	nulls := slices.Repeat([]int{-1}, len(testColumns))
	rows := slices.Repeat([][]int{nulls}, 50)
	for memory, spills := range map[int]bool{100: true, 1 << 20: false} {
		wasAsked := false
		s := New(Options{Keys: []Key{{Path: []int{1}}}, Memory: memory, Dir: t.TempDir(), FreeDisk: func() { wasAsked = true }})
		must(t, s.Add(recordOf(t, rows), func(int) bool { return false }))
		must(t, s.Sort(t.Context()))
		s.Close()
		expect.Equal(t, wasAsked, spills, memory)
	}
}

func TestNaNSortsAboveAllNumbers(t *testing.T) {
	expect.Equal(t, bytes.Compare(appendFloat(nil, math.Copysign(math.NaN(), -1)), appendFloat(nil, math.Inf(1))), 1)
}

func TestTakingMoreRowsThanWereAddedIsAnError(t *testing.T) {
	s := New(Options{Keys: []Key{{Path: []int{0}}}, Memory: 1 << 20})
	must(t, s.Sort(t.Context()))

	var failure error
	for _, err := range s.Take(t.Context(), 1) {
		failure = err
	}
	expect.Error(t, failure, "fewer rows than expected")
}
