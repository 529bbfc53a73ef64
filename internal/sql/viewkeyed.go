package sql

import (
	"bytes"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/spill"
)

// keyed follows an operator whose result for a key depends only on the rows with that key. It runs the ordinary operator on
// the old and on the new rows of the touched keys, and returns the difference. So it needs no rules of its own for outer
// joins or frames, except to leave out rows that cannot make a difference.
type keyed struct {
	*View
	n  *node
	in []*heldInput
}

// heldInput has the rows of an input by key.
type heldInput struct {
	*View
	flow flow
	cols []int
	keys []*expr.Expr
	// alone, unless it is 0, is the whole key of rows that have a NULL in theirs. No key of the other input equals it.
	alone byte
	// order is that of the rows of a key, if it matters. Then only the first top rows matter, and those that tie with the
	// last of them. If dense is set, rows that tie count once.
	order []ordering
	top   int64
	dense bool

	rows    *spill.Index
	changes *spill.Index  // of the current step
	loader  *spill.Loader // fills rows in the first step
}

func (v *View) hold(f flow, cols []int, keys []*expr.Expr) *heldInput {
	return &heldInput{View: v, flow: f, cols: cols, keys: keys, rows: v.space.NewIndex(), changes: v.space.NewIndex()}
}

func (v *View) keyedFlow(n *node, in []flow, tops map[int]int64) flow {
	left := v.hold(in[0], n.in[0].cols, n.keys)
	k := &keyed{View: v, n: n, in: []*heldInput{left}}
	switch n.op {
	case opJoin:
		k.in = append(k.in, v.hold(in[1], n.in[1].cols, n.rightKeys))
		k.in[1].rows = left.rows.NewPartner()
		if !n.nullsJoin {
			k.in[0].alone, k.in[1].alone = 2, 3
		}
		if len(n.keys) == 0 {
			v.noteCost("A join or a subquery has no equality: a change of one side reads all rows of the other.")
		}
	case opSort:
		if n.limit < 0 || len(n.order) == 0 || n.limit+n.offset < 0 {
			v.noteCost("LIMIT without ORDER BY, or OFFSET without LIMIT, reads all its rows in each step.")
			break
		}
		left.order, left.top = n.order, n.limit+n.offset
	case opWindow:
		left.top, left.dense = topOf(n, tops)
		if left.top > 0 {
			left.order = n.order
		} else if len(n.keys) == 0 {
			v.noteCost("A window has no PARTITION BY: each step computes it over all its rows.")
		} else {
			v.noteCost("A window is computed again over all rows of each partition that changes.")
		}
	}

	return v.cancelOpposites(n.cols, k.step)
}

// upperBoundsBelow returns the columns of a node's input that matter only up to some number, as r does under WHERE r <= 3.
func (v *View) upperBoundsBelow(n *node, tops map[int]int64) map[int]int64 {
	out := map[int]int64{}
	switch n.op {
	case opMap:
		for c, top := range tops {
			out[v.copiedFrom(n, c)] = top
		}
	case opFilter:
		maps.Copy(out, tops)
		for _, c := range n.conds {
			for i, ops := range [][]expr.Op{{expr.Eq, expr.Le, expr.Lt}, {expr.Eq, expr.Ge, expr.Gt}} {
				if c.Const != nil || !slices.Contains(ops, c.Op) {
					continue
				}
				if x, y := c.Args[i], c.Args[1-i]; v.isWholeColumn(x) && y.Const != nil && y.Type.Kind == schema.Long && !y.Const.IsNull(0) {
					out[x.Col] = y.Const.Ints[0]
				}
			}
		}
	}

	return out
}

// topOf returns how many rows of each partition matter to a window that only ranks them, or 0 if all do.
func topOf(n *node, tops map[int]int64) (top int64, dense bool) {
	for i, f := range n.funcs {
		if (f.name != "row_number" && f.name != "rank" && f.name != "dense_rank") || len(n.order) == 0 {
			return 0, false
		}
		if most := tops[n.out[i]]; most > 0 {
			top, dense = most, f.name == "dense_rank"
		}
	}
	return top, dense
}

// read runs the flow of the input. The first step needs no changes apart from the rows.
func (h *heldInput) read() error {
	if !h.firstStep {
		return h.flow(func(b *expr.Batch, sign int64) error { return h.put(h.changes, b, sign) })
	}

	h.loader = h.rows.NewLoader(h.check)
	if err := h.flow(func(b *expr.Batch, _ int64) error { return h.encode(b, h.loader.Add) }); err != nil {
		return err
	}
	return h.loader.Flush()
}

func (h *heldInput) put(to *spill.Index, b *expr.Batch, sign int64) error {
	return h.encode(b, func(key, row []byte) error {
		to.Add(key, row, sign)
		return nil
	})
}

// encode passes the key and the bytes of each row to add.
func (h *heldInput) encode(b *expr.Batch, add func(key, row []byte) error) error {
	es := slices.Clone(h.keys)
	for _, o := range h.order {
		es = append(es, o.expr)
	}

	var key, row []byte
	return h.run.meter.Each(b, es, func(from, n int, values []*vec.Vec) error {
		for i := range n {
			key, row = key[:0], row[:0]
			for _, v := range values[:len(h.keys)] {
				if h.alone != 0 && v.IsNull(i) {
					key = append(key[:0], h.alone)
					break
				}
				key = appendEqual(key, v, i)
			}

			for k, o := range h.order {
				row = appendOrdered(row, values[len(h.keys)+k], i, o.desc, o.nullsFirst)
			}

			ordered := len(row)
			row = appendRow(row, b, h.cols, from+i)
			if h.order != nil {
				row = endOrdered(row, ordered)
			}
			if err := add(key, row); err != nil {
				return err
			}
		}

		return h.check()
	})
}

// of yields the rows of a key that matter, as they are when it is called.
func (h *heldInput) of(key []byte) heldRows {
	if h.order == nil {
		return func(yield func([]byte, int64) bool) { h.rows.Each(key, nil, yield) }
	}

	return func(yield func([]byte, int64) bool) {
		var last []byte
		left := h.top
		h.rows.Each(key, nil, func(row []byte, n int64) bool {
			order, columns := splitOrdered(row)
			tie := bytes.Equal(order, last)
			if left <= 0 && !tie {
				return false
			}

			last = order
			if !h.dense {
				left -= n
			} else if !tie {
				left--
			}

			return yield(columns, n)
		})
	}
}

// changed yields the rows of a key that the step deletes (sign -1) or adds (sign 1).
func (h *heldInput) changed(key []byte, sign int64) heldRows {
	return func(yield func([]byte, int64) bool) {
		h.changes.Each(key, nil, func(row []byte, n int64) bool { return n*sign < 0 || yield(row, n*sign) })
	}
}

// staying yields one row that a key has before and after the step. It is nil if there is none.
func (h *heldInput) staying(key []byte) (one heldRows) {
	h.rows.Each(key, nil, func(row []byte, n int64) bool {
		if changed, by := h.changes.First(key, row); by == 0 || !bytes.Equal(changed, row) || n+by > 0 {
			one = once(row)
		}
		return one == nil
	})
	return one
}

func once(row []byte) heldRows { return func(yield func([]byte, int64) bool) { yield(row, 1) } }

// chunk has the rows of some keys, for each input.
type chunk struct {
	in          [2][]heldRows
	rows, bytes int64
}

func (c *chunk) add(input int, rows heldRows) {
	c.in[input] = append(c.in[input], rows)
	for row, n := range rows {
		c.rows += n
		c.bytes = c.bytes + n*int64(len(row))
		if c.full() {
			break
		}
	}
}

// chunkRows is so small that the rows are still in the processor's cache when they are decoded.
const chunkRows = 2000

func (c *chunk) full() bool { return c.rows >= chunkRows || c.bytes >= heldBatchBytes }

// compute runs the ordinary operator on a chunk, and empties it.
func (k *keyed) compute(c *chunk, sign int64, emit sink) error {
	var in []stream
	for i, h := range k.in {
		in = append(in, k.decoded(h.cols, c.in[i]...))
	}

	rows := c.rows
	*c = (chunk{})
	if rows == 0 {
		return k.check()
	}
	return k.apply(k.n, sign, emit, in...)
}

func (k *keyed) step(emit sink) error {
	for _, h := range k.in {
		if err := h.read(); err != nil {
			return err
		}
	}

	if k.firstStep {
		return k.all(emit)
	}
	for i := range k.in { // one after the other, so that the other input is unchanged
		if err := k.update(i, emit); err != nil {
			return err
		}
	}
	return nil
}

// all emits the result of all keys.
func (k *keyed) all(emit sink) error {
	var c chunk
	for input, h := range k.in {
		if input == 1 && k.n.kind != fullJoin { // only that has rows for keys that the left input lacks
			break
		}

		for key := range h.loader.Keys {
			if input == 1 {
				if _, n := k.in[0].rows.First(key, nil); n > 0 {
					continue
				}
			}

			for i, each := range k.in {
				c.add(i, each.of(key))
			}
			if c.full() {
				if err := k.compute(&c, 1, emit); err != nil {
					return err
				}
			}
		}
	}

	return k.compute(&c, 1, emit)
}

// update applies the changes of one input, and emits the old and the new result of their keys.
func (k *keyed) update(input int, emit sink) error {
	h := k.in[input]
	defer h.changes.Clear()

	var before, after chunk
	var keys [][]byte
	flush := func() error {
		if err := k.compute(&before, -1, emit); err != nil {
			return err
		}
		for _, key := range keys {
			h.changes.Each(key, nil, func(row []byte, n int64) bool {
				h.rows.Add(key, row, n)
				return true
			})
		}

		keys = keys[:0]
		return k.compute(&after, 1, emit)
	}

	for key := range h.changes.Keys {
		keys = append(keys, key)
		if k.n.op != opJoin || !k.pickJoined(input, key, &before, &after) {
			for i, each := range k.in {
				before.add(i, each.of(key))
				after.in[i] = append(after.in[i], each.of(key))
			}
			var fresh chunk
			fresh.add(input, h.changed(key, 1))
			after.rows, after.bytes = after.rows+fresh.rows+1, after.bytes+fresh.bytes
		}

		if before.full() || after.full() || len(keys) >= batchRows {
			if err := flush(); err != nil {
				return err
			}
		}
	}

	return flush()
}

// pickJoined adds the rows of a key to the chunks without the unchanged rows of the changed input, and reports whether these
// can be left out. They can if they only decide whether the rows of the other input have a partner: one of them does that
// as well as all.
func (k *keyed) pickJoined(input int, key []byte, before, after *chunk) bool {
	h, other, kind := k.in[input], k.in[1-input], k.n.kind
	tests := (kind == semiJoin || kind == antiJoin || kind == markJoin) && len(k.n.conds) == 0
	partner, partners := other.rows.First(key, nil)
	if partners > 0 && (kind == fullJoin || (input == 1 && kind != innerJoin)) {
		if len(k.n.conds) > 0 || kind == singleJoin {
			return false
		}
		if one := h.staying(key); one != nil && tests {
			return true
		} else if one != nil {
			before.add(input, one)
			after.add(input, one)
		}
	}

	others := other.of(key)
	if tests && input == 0 && partners > 0 {
		others = once(partner)
	}
	before.add(input, h.changed(key, -1))
	after.add(input, h.changed(key, 1))
	before.add(1-input, others)
	after.add(1-input, others)
	return true
}
