package sql

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/spill"
)

// heldGroups follows an aggregate. Deleted rows are subtracted from their groups and new rows are added. It returns the old
// row of each touched group as deleted, and the new one as added.
type heldGroups struct {
	*View
	n  *node
	in flow
	// index has an entry under the key of each group: its number in 4 bytes, and the values of the key as they were first read.
	index   *spill.Index
	touched *spill.Index // the keys of the groups that the step has changed, except in the first step
	accs    []agg.Acc
	sizes   []int64 // rows, by group
	unused  []int32 // numbers of groups that are gone
	bytes   int64
	saved   rowReader // the groups with which the first step begins
}

func (v *View) aggregateFlow(n *node, in flow) flow {
	g := &heldGroups{View: v, n: n, in: in, index: v.space.NewIndex(), touched: v.space.NewIndex()}
	v.groups = g
	return v.cancelOpposites(n.cols, g.step)
}

func groupOf(entry []byte) int32 { return int32(binary.LittleEndian.Uint32(entry)) }

// begin makes the aggregates. Those that need the values of all rows hold them in the View's space.
func (g *heldGroups) begin() error {
	for _, a := range g.n.aggs {
		distinct := a.distinct
		a.distinct = false
		acc, err := a.make(1)
		switch {
		case err != nil:
			return err
		case a.name == "min" || a.name == "max":
			acc = &heldExtreme{of: acc.Type(), most: a.name == "max", values: g.space.NewIndex()}
		case distinct:
			acc = &heldDistinct{Acc: acc, values: g.space.NewIndex()}
		}

		g.accs = append(g.accs, acc)
	}

	if len(g.n.keys) == 0 { // it has its row even if the input has none
		g.create(nil, nil, 0)
	}
	return g.load()
}

// create adds a group for row i of the keys, and returns its number.
func (g *heldGroups) create(key []byte, keys []*vec.Vec, i int) int32 {
	group := int32(len(g.sizes))
	if last := len(g.unused) - 1; last >= 0 {
		group, g.unused = g.unused[last], g.unused[:last]
	} else {
		g.sizes = append(g.sizes, 0)
	}

	entry := binary.LittleEndian.AppendUint32(make([]byte, 0, 64), uint32(group))
	for _, v := range keys {
		entry = appendValue(entry, v, i)
	}
	g.index.Add(key, entry, 1)
	return group
}

func (g *heldGroups) step(emit sink) error {
	defer g.touched.Clear()
	changed := g.touched
	if g.firstStep {
		if err := g.begin(); err != nil {
			return err
		}
		changed = g.index
	}

	var cache groupCache
	err := g.in(func(b *expr.Batch, sign int64) error {
		return g.run.meter.Each(b, g.n.keys, func(from, n int, keys []*vec.Vec) error {
			return g.add(b.Slice(from, from+n), keys, &cache, sign, emit)
		})
	})
	if err != nil {
		return err
	}

	emptied := g.space.NewIndex() // An index must not change while its keys are read.
	defer g.drop(emptied)

	return g.results(1, emit, func(yield func([]byte) bool) {
		for key := range changed.Keys {
			entry, _ := g.index.First(key, nil)
			if g.sizes[groupOf(entry)] == 0 && len(g.n.keys) > 0 {
				emptied.Add(key, nil, 1)
			} else if !yield(entry) {
				return
			}
		}
	})
}

// drop removes the groups whose keys are in an index, and clears that.
func (g *heldGroups) drop(keys *spill.Index) {
	for key := range keys.Keys {
		entry, _ := g.index.First(key, nil)
		g.unused = append(g.unused, groupOf(entry))
		g.index.Add(key, entry, -1)
	}
	keys.Clear()
}

// add adds rows to their groups or subtracts them. Before that it emits the old rows of groups that the step touches first.
func (g *heldGroups) add(b *expr.Batch, keys []*vec.Vec, cache *groupCache, sign int64, emit sink) error {
	var key []byte
	var old [][]byte
	groups := cache.groupsOf(keys, b.N, func(i int) int32 {
		key = key[:0]
		for _, v := range keys {
			key = appendEqual(key, v, i)
		}

		entry, found := g.index.First(key, nil)
		if _, seen := g.touched.First(key, nil); !g.firstStep && seen == 0 {
			g.touched.Add(key, nil, 1)
			if found > 0 {
				old = append(old, entry)
			}
		}

		if found == 0 {
			return g.create(key, keys, i)
		}
		return groupOf(entry)
	})

	for _, group := range groups {
		g.sizes[group] += sign
		if g.sizes[group] < 0 {
			return fmt.Errorf("%w: a group has lost more rows than it had", ErrMoved)
		}
	}

	if err := g.results(-1, emit, slices.Values(old)); err != nil {
		return err
	}
	return g.run.aggregate(g.n, g.accs, b, groups, sign, len(g.sizes), g.fits)
}

// fits returns an error if the memory is not enough, of which the aggregates use so many bytes.
func (g *heldGroups) fits(bytes int64) error {
	bytes += 8 * int64(cap(g.sizes))
	g.space.Charge(bytes - g.bytes)
	g.aggregateBytes = g.aggregateBytes + bytes - g.bytes
	g.bytes = bytes
	if g.aggregateBytes > g.opts.Memory {
		return fmt.Errorf("%w: its aggregates take more than the %d MiB that they may use. Select fewer rows with WHERE", expr.ErrMemory,
			g.opts.Memory>>20)
	}
	return g.check()
}

// results emits the rows of some groups, given by their entries.
func (g *heldGroups) results(sign int64, emit sink, entries iter.Seq[[]byte]) error {
	keyCols := g.n.out[:len(g.n.keys)]
	b, bytes, step := g.run.gathered(keyCols), 0, g.run.step()
	var groups []int32
	flush := func() (err error) {
		if len(groups) == 0 {
			return nil
		}

		for i, acc := range g.accs {
			acc.Grow(len(g.sizes))
			b.Cols[g.n.out[len(keyCols)+i]], err = acc.Result(groups)
			if err != nil {
				return g.explainIn(b, groups, i, err)
			}
		}

		b.N = len(groups)
		if err := emit(g.run.narrow(g.n, b), sign); err != nil {
			return err
		}
		b, bytes, groups = g.run.gathered(keyCols), 0, groups[:0]
		return g.check()
	}

	for entry := range entries {
		r := rowReader(entry[4:])
		for _, c := range keyCols {
			r.value(b.Cols[c])
		}

		groups = append(groups, groupOf(entry))
		bytes += len(entry)
		if len(groups) >= step || bytes >= heldBatchBytes {
			if err := flush(); err != nil {
				return err
			}
		}
	}

	return flush()
}

// explainIn adds the group to the error of an aggregate. b has the keys of groups.
func (g *heldGroups) explainIn(b *expr.Batch, groups []int32, i int, err error) error {
	keys := &vec.Groups{}
	for _, c := range g.n.out[:len(g.n.keys)] {
		keys.Keys = append(keys.Keys, b.Cols[c])
	}
	if of, ok := errors.AsType[*agg.GroupError](err); ok {
		of.Group = int32(slices.Index(groups, of.Group))
	}
	return explain(g.n, keys, i, err)
}

// heldExtreme is min or max. It holds the different values of each group in order, so the next one is at hand when the best
// is deleted.
type heldExtreme struct {
	of     schema.Type
	most   bool
	values *spill.Index
}

func (e *heldExtreme) Type() schema.Type { return e.of }
func (e *heldExtreme) Grow(int)          {}
func (e *heldExtreme) Bytes() int64      { return 0 }

func (e *heldExtreme) Add(groups []int32, v *vec.Vec, sign int64) error {
	var key, row []byte
	texts := &vec.Vec{Type: schema.Of(schema.String), Strs: v.Strs}
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}
		key, row = binary.AppendUvarint(key[:0], uint64(g)), appendOrdered(row[:0], v, i, e.most, false)
		if v.Strs != nil && (v.Type.Precision != 0 || v.HasSpellings()) { // the text decides between 1.5 and 1.50
			row = appendOrdered(row, texts, i, e.most, false)
		}

		row = endOrdered(appendValue(row, v, i), len(row))
		if e.values.Add(key, row, sign) < 0 {
			return &agg.GroupError{Group: g, Err: agg.ErrNegative}
		}
	}

	return nil
}

func (e *heldExtreme) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(e.of, 0)
	var key []byte
	for _, g := range groups {
		key = binary.AppendUvarint(key[:0], uint64(g))
		r := rowReader{0} // NULL
		if row, n := e.values.First(key, nil); n > 0 {
			_, r = splitOrdered(row)
		}
		r.value(out)
	}

	return out, nil
}

// heldDistinct passes each different value of a group to an aggregate once.
type heldDistinct struct {
	agg.Acc
	values *spill.Index
}

func (d *heldDistinct) Add(groups []int32, v *vec.Vec, sign int64) error {
	var key []byte
	var rows, in []int32 // values that appear or disappear
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}
		key = appendEqual(binary.AppendUvarint(key[:0], uint64(g)), v, i)
		if n := d.values.Add(key, nil, sign); n < 0 {
			return &agg.GroupError{Group: g, Err: agg.ErrNegative}
		} else if n == 0 || n == sign {
			rows, in = append(rows, int32(i)), append(in, g)
		}
	}

	if len(rows) == 0 {
		return nil
	}
	return d.Acc.Add(in, v.Take(rows).Canonical(), sign)
}
