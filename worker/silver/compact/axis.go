package compact

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// axis describes where some files lie in the order of one key column. It measures a range of keys by the bytes of the files that the
// range overlaps, so it needs no distance between keys, and works for text as it does for numbers.
//
// The minimums and maximums of the files divide the keys into cells: each of these values is a cell, and so is each gap beside them.
type axis struct {
	column string
	edges  []connectors.Value // the distinct minimums and maximums, ascending
	// begun holds for each cell the bytes of the files that begin in it or earlier, and ended those of the files that end before it.
	begun, ended []int64
}

// span is a range of cells, including both ends.
type span struct{ first, last int }

func (s span) contains(cell int) bool { return s.first <= cell && cell <= s.last }

func newAxis(files []*file, column string) *axis {
	a := &axis{column: column}
	for _, f := range files {
		if r, ok := f.keys[column]; ok {
			a.edges = append(a.edges, r.min, r.max)
		}
	}

	slices.SortFunc(a.edges, compareKeys)
	a.edges = slices.CompactFunc(a.edges, func(x, y connectors.Value) bool { return compareKeys(x, y) == 0 })
	a.begun = make([]int64, a.cells())
	a.ended = make([]int64, a.cells()+1)
	for _, f := range files {
		s := a.spanOf(f)
		a.begun[s.first] += f.size
		a.ended[s.last+1] += f.size
	}

	for cell := 1; cell < a.cells(); cell++ {
		a.begun[cell] += a.begun[cell-1]
		a.ended[cell] += a.ended[cell-1]
	}
	return a
}

// bestAxis returns the axis of the key column in which the files overlap least. Among equals it prefers the column in which their ranges
// differ most. If no key column has statistics, the axis has no column, and all files are scattered.
func bestAxis(files []*file) *axis {
	columns := map[string]bool{}
	for _, f := range files {
		for name := range f.keys {
			columns[name] = true
		}
	}

	best := newAxis(files, "")
	least := best.meanOverlap(files)
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		a := newAxis(files, name)
		if overlap := a.meanOverlap(files); overlap < least || (overlap == least && a.cells() > best.cells()) {
			best, least = a, overlap
		}
	}
	return best
}

func (a *axis) cells() int { return 2*len(a.edges) + 1 }

// cell returns the cell of a key. NULL is below all other keys.
func (a *axis) cell(key connectors.Value) int {
	if key.State != connectors.Present {
		return 0
	}
	i, isEdge := slices.BinarySearchFunc(a.edges, key, compareKeys)
	if isEdge {
		return 2*i + 1
	}
	return 2 * i
}

func (a *axis) all() span { return span{0, a.cells() - 1} }

func (a *axis) spanOf(f *file) span {
	r, ok := f.keys[a.column]
	if !ok {
		return a.all()
	}
	return span{a.cell(r.min), a.cell(r.max)}
}

// overlap returns the bytes of the files that have a cell in common with s.
func (a *axis) overlap(s span) int64 { return a.begun[s.last] - a.ended[s.first] }

func (a *axis) meanOverlap(files []*file) int64 {
	sum := int64(0)
	for _, f := range files {
		sum += a.overlap(a.spanOf(f))
	}
	return sum / int64(max(1, len(files)))
}

// scattered reports whether a file overlaps more than half of the data, so that most lookups have to read it.
func (a *axis) scattered(f *file) bool { return 2*a.overlap(a.spanOf(f)) > a.overlap(a.all()) }

// byRange orders files by their keys.
func (a *axis) byRange(x, y *file) int {
	s, t := a.spanOf(x), a.spanOf(y)
	return cmp.Or(cmp.Compare(s.first, t.first), cmp.Compare(s.last, t.last), byArrival(x, y))
}

// advancing returns the files that have a higher key than all older ones, or those that have a lower one, if they hold most of the data.
// That is so for keys that follow the time. For other keys it returns nil.
func (a *axis) advancing(files []*file) map[*file]bool {
	inOrder := slices.SortedFunc(slices.Values(files), byArrival)
	for _, reach := range []func(span) int{func(s span) int { return s.last }, func(s span) int { return -s.first }} {
		found := map[*file]bool{}
		bytes, farthest := int64(0), math.MinInt
		for _, f := range inOrder {
			if r := reach(a.spanOf(f)); r > farthest {
				found[f] = true
				bytes += f.size
				farthest = r
			}
		}

		if 2*bytes > bytesOf(files) {
			return found
		}
	}

	return nil
}

// minExcess is by how much the share of the new rows in a range must exceed its share of the data to give the range a file of its own.
const minExcess = 1.0 / 8

// denseRange returns the range in which new rows are concentrated, given their number in each cell. It is the range whose share of these
// rows exceeds its share of the existing data by the most. For serial keys it covers the latest inserts, and leaves out the updates of
// old rows. Random keys are distributed like the existing data, so they have no such range, and the result is all cells.
func (a *axis) denseRange(rowsIn []int64) span {
	rows := int64(0)
	for _, n := range rowsIn {
		rows += n
	}
	excess := func(n, bytes int64) float64 {
		return float64(n)/float64(max(1, rows)) - float64(bytes)/float64(max(1, a.overlap(a.all())))
	}

	// The excess of a range is that of everything up to its last cell, minus that of everything before its first cell.
	best, most := a.all(), minExcess
	first, lowest := 0, 0.0
	seen := int64(0)
	for cell, n := range rowsIn {
		if before := excess(seen, a.ended[cell]); before < lowest {
			first, lowest = cell, before
		}
		seen += n
		if e := excess(seen, a.begun[cell]) - lowest; e > most {
			best, most = span{first, cell}, e
		}
	}

	return best
}

// compareKeys compares two values of one column in the order of the statistics.
func compareKeys(a, b connectors.Value) int {
	switch a.Kind {
	case schema.String:
		return strings.Compare(a.Str, b.Str)
	case schema.Decimal:
		return columnar.CompareDecimals(a, b)
	case schema.Float, schema.Double:
		return cmp.Compare(a.Float64(), b.Float64())
	}
	return cmp.Compare(a.Int, b.Int)
}
