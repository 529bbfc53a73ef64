// Package rowdiff compares the rows of a table in a database with those of its silver table.
package rowdiff

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/fold"
)

const (
	buckets = 4096
	// MaxExamined limits the rows that are kept in memory to find the keys that differ, and MaxNamed the keys in a verdict.
	MaxExamined = 100_000
	MaxNamed    = 20
	// MaxKeyText limits the length of each of those keys.
	MaxKeyText = 200
)

// ErrReadTimeout means that a comparison in the background has reached its time limit.
var ErrReadTimeout = errors.New("the comparison has reached its time limit")

// The sides of a comparison.
const (
	InDatabase = iota
	InSilver
)

// Row is a row of either side.
type Row struct {
	silver.ViewRow
	// Unfit has the columns whose values in the database silver cannot store exactly. Such a row is never equal.
	Unfit []int
}

// Source passes on all rows of one side, which are the same at each call.
type Source func(each func(Row)) error

// Hasher computes the hashes of rows. NULL and absent values add nothing, so rows with and without a new column compare.
type Hasher struct {
	Seed    maphash.Seed
	Key     []int
	buf     []byte
	columns []uint64 // of the last row
}

// Hash returns the hashes of a row's key and of the whole row. Without a key both are the latter.
func (h *Hasher) Hash(r Row) (key, row uint64) {
	values := r.Values
	h.columns = h.columns[:0]
	for i := range values {
		v := &values[i]
		raw, rescued := r.Rescued[i]
		if rescued && (len(h.Key) == 0 || slices.Contains(h.Key, i)) {
			v = fold.Identifying(v, raw)
		}

		sum := uint64(0)
		if v.State == connectors.Present {
			h.buf = fold.AppendCanonical(binary.AppendUvarint(h.buf[:0], uint64(i)), v)
			sum = maphash.Bytes(h.Seed, h.buf)
		}
		if rescued {
			h.buf = fold.AppendRescued(binary.AppendUvarint(h.buf[:0], uint64(i)), raw)
			sum += maphash.Bytes(h.Seed, h.buf)
		}
		h.columns, row = append(h.columns, sum), row+sum
	}

	for _, i := range h.Key {
		key += h.columns[i]
	}
	// Hashed again, since sums of sums would not notice values that have changed rows.
	row = maphash.Comparable(h.Seed, row)
	if len(h.Key) == 0 {
		key = row
	}
	return key, row
}

// Tally is the number of some rows and the sum of their hashes.
type Tally struct {
	Rows int64
	sum  uint64
}

// Add adds a row.
func (t *Tally) Add(hash uint64) {
	t.Rows++
	t.sum += hash
}

// examined is what both sides have for a key.
type examined struct {
	text    string
	sides   [2]Tally
	columns [2][]uint32
	// unfit counts the rows of the database that have unfit values, and unfitColumns has the columns of the last one.
	unfit        int64
	unfitColumns []int
}

// unfitRows collects the rows of the database that have unfit values. They differ even if both sides have the same hash.
type unfitRows struct {
	rows    int64
	columns map[int]bool
	first   map[uint64]capture.Difference // by the hash of the key
}

func (u *unfitRows) add(view *silver.View, key uint64, r Row) {
	u.rows++
	for _, i := range r.Unfit {
		u.columns[i] = true
	}
	if len(u.first) < MaxNamed {
		u.first[key] = capture.Difference{Kind: "different", Key: keyText(view, view.Key(), r), Columns: columnNames(view, r.Unfit)}
	}
}

// columnNames returns the names of some columns, in the table's order.
func columnNames(view *silver.View, columns []int) (names []string) {
	for _, i := range slices.Compact(slices.Sorted(slices.Values(columns))) {
		name, _ := view.Column(i)
		names = append(names, name)
	}
	return names
}

// Compare reads both sides, the database first, and compares sums in buckets. If some differ, it reads them again for the keys of these.
func Compare(view *silver.View, sides ...Source) (capture.Verdict, error) {
	verdict, h := capture.Verdict{Version: view.Version()}, &Hasher{Seed: maphash.MakeSeed(), Key: view.Key()}
	tallies := make([][2]Tally, buckets)
	unfit := unfitRows{columns: map[int]bool{}, first: map[uint64]capture.Difference{}}
	for side, rows := range sides {
		if err := rows(func(r Row) {
			key, row := h.Hash(r)
			tallies[key%buckets][side].Add(row)
			if len(r.Unfit) > 0 {
				unfit.add(view, key, r)
			}
		}); err != nil {
			return verdict, err
		}
	}

	verdict.MissingColumns = view.MissingColumns()
	verdict.Unfit = unfit.rows
	verdict.UnfitColumns = columnNames(view, slices.Collect(maps.Keys(unfit.columns)))
	chosen, room := map[uint64]bool{}, int64(MaxExamined)
	for b, t := range tallies {
		verdict.Rows += t[InDatabase].Rows
		if t[InDatabase] != t[InSilver] && room > 0 {
			chosen[uint64(b)] = true
			room -= max(t[InDatabase].Rows, t[InSilver].Rows)
		} else if t[InDatabase] != t[InSilver] {
			verdict.Partial = true
		}
	}

	verdict.OnlyUnfit = unfit.rows > 0 && len(chosen) == 0 && len(verdict.MissingColumns) == 0
	var keys map[uint64]*examined
	var err error
	if len(chosen) > 0 {
		keys, err = examine(view, h, func(key uint64) bool { return chosen[key%buckets] }, sides)
	}

	if errors.Is(err, ErrReadTimeout) { // each of these buckets has a row that differs
		verdict.Different = int64(len(chosen))
		verdict.Partial = true
		return verdict, nil
	}

	if err != nil {
		return verdict, err
	}
	for key, e := range keys {
		verdict.SharedKeys = verdict.SharedKeys || (len(h.Key) > 0 && e.sides[InDatabase].Rows > 1)
		verdict.Keys = append(verdict.Keys, e.judge(view, &verdict))
		unfit.rows -= e.unfit
		delete(unfit.first, key)
	}

	verdict.Different += unfit.rows
	verdict.Keys = firstKeys(slices.AppendSeq(verdict.Keys, maps.Values(unfit.first)))
	return verdict, nil
}

// firstKeys returns the differences that a verdict names.
func firstKeys(all []capture.Difference) []capture.Difference {
	slices.SortFunc(all, func(a, b capture.Difference) int {
		return cmp.Or(cmp.Compare(len(a.Key), len(b.Key)), cmp.Compare(a.Key, b.Key)) // numbers come out in their order
	})
	return slices.Clone(all[:min(len(all), MaxNamed)])
}

// examine reads both sides again, and returns those of the chosen keys whose rows are not the same, by their hashes.
func examine(view *silver.View, h *Hasher, chosen func(key uint64) bool, sides []Source) (map[uint64]*examined, error) {
	keys := map[uint64]*examined{}
	for side, rows := range sides {
		if err := rows(func(r Row) {
			key, row := h.Hash(r)
			if !chosen(key) {
				return
			}

			e := keys[key]
			if e == nil {
				e = &examined{text: keyText(view, h.Key, r)}
				keys[key] = e
			}
			e.sides[side].Add(row)
			e.columns[side] = make([]uint32, len(h.columns))

			for i, sum := range h.columns {
				e.columns[side][i] = uint32(sum)
			}

			if len(r.Unfit) > 0 {
				e.unfit++
				e.unfitColumns = r.Unfit
			}
			if e.sides[InDatabase] == e.sides[InSilver] {
				delete(keys, key)
			}
		}); err != nil {
			return nil, err
		}
	}

	return keys, nil
}

// judge counts the difference in a verdict, and describes it.
func (e *examined) judge(view *silver.View, verdict *capture.Verdict) capture.Difference {
	d := capture.Difference{Key: e.text}
	switch more := e.sides[InDatabase].Rows - e.sides[InSilver].Rows; {
	case more > 0:
		d.Kind = "missing"
		verdict.Missing += more
	case more < 0:
		d.Kind = "extra"
		verdict.Extra -= more
	default:
		d.Kind = "different"
		verdict.Different++
		n := max(len(e.columns[InDatabase]), len(e.columns[InSilver]))
		for side, sums := range e.columns {
			e.columns[side] = append(sums, make([]uint32, n-len(sums))...)
		}

		for i := range n {
			if name, _ := view.Column(i); e.columns[InDatabase][i] != e.columns[InSilver][i] || slices.Contains(e.unfitColumns, i) {
				d.Columns = append(d.Columns, name)
			}
		}
	}

	return d
}

// keyText returns name=value for each column of the key, or for all if there is none.
func keyText(view *silver.View, key []int, r Row) string {
	values := r.Values
	var b []byte
	add := func(i int) {
		if len(b) > 0 {
			b = append(b, ", "...)
		}
		name, typ := view.Column(i)
		b = append(append(b, name...), '=')

		if values[i].State == connectors.Present {
			b = columnar.AppendTypedJSON(b, values[i], typ)
		} else {
			b = append(b, cmp.Or(r.Rescued[i], "null")...)
		}
	}

	for _, i := range key {
		add(i)
	}
	for i := 0; len(key) == 0 && i < len(values) && len(b) <= MaxKeyText; i++ {
		if values[i].State != connectors.Absent {
			add(i)
		}
	}

	if len(b) > MaxKeyText {
		return strings.ToValidUTF8(string(b[:MaxKeyText]), "") + "…"
	}
	return string(b)
}
