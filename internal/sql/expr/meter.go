package expr

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

// ErrMemory means that a query was stopped because it needs more memory than it may use.
var ErrMemory = errors.New("the query exceeds its memory limit")

// errRoom means that the values of a batch do not fit. Those of fewer rows may.
var errRoom = fmt.Errorf("%w: its values are too large", ErrMemory)

const (
	// partBytes limits what is read and made for several rows at a time, and so the work between two looks at the context.
	partBytes = 16 << 20
	// leastRowBytes is what a single row may use, however small the memory of the query is.
	leastRowBytes = 32 << 20
	// spreadBytes limits the columns that constants keep for the next batch.
	spreadBytes = 8 << 20
	// foldedBytes limits the texts that are computed while a query is bound. Other constants are computed when it runs.
	foldedBytes = 4 << 20
	// boundBytes limits the size of a query's expressions: nodeBytes for each, and the texts of literals.
	boundBytes, nodeBytes = 16 << 20, 64
	// exprBytes is about the memory of an Expr with its node of the syntax.
	exprBytes = 1 << 10
)

// Meter counts the bytes of expressions before they are allocated, and ends the evaluation with its context. It belongs
// to one goroutine. A nil Meter allows everything.
type Meter struct {
	ctx     context.Context
	row     int64                   // the limit for a single row, together with held
	reserve func(bytes int64) error // may be nil
	held    int64                   // by the parts that earlier steps of the query have handed on
	room    int64                   // the limit for the current part
	slots   int64                   // its columns, without their texts
	texts   int64
	spread  int64
	steps   map[*Expr]int // the number of rows that fit, by the first expression of Each
	bound   int64         // the size of the query, as boundBytes limits it
	nodes   int64
	stopped error
}

// NewMeter returns a Meter for running a query with so much memory. It calls reserve before single rows use more than
// a batch of many may.
func NewMeter(ctx context.Context, memory int64, reserve func(bytes int64) error) *Meter {
	m := &Meter{reserve: reserve, steps: map[*Expr]int{}}
	m.Renew(ctx, memory)
	return m
}

// NewBindMeter returns a Meter for the Binders of a query and its subqueries. If the query has very many expressions,
// it calls reserve with their memory, unless that is nil.
func NewBindMeter(ctx context.Context, reserve func(bytes int64) error) *Meter {
	return &Meter{ctx: ctx, room: foldedBytes, reserve: reserve}
}

// Renew replaces the context and the memory.
func (m *Meter) Renew(ctx context.Context, memory int64) {
	m.ctx, m.row, m.stopped = ctx, max(memory, leastRowBytes), nil
}

// Err returns why the Meter has ended binding or running, or nil. Such an error is not the fault of a value.
func (m *Meter) Err() error {
	if m == nil {
		return nil
	}
	if m.stopped == nil {
		m.stopped = m.ctx.Err()
	}
	return m.stopped
}

func (m *Meter) context() context.Context {
	if m == nil {
		return context.Background()
	}
	return m.ctx
}

// Each computes expressions for the rows of a batch, in parts whose values fit even if f copies them. from is the
// position of the part's first row. f may call Each again.
func (m *Meter) Each(b *Batch, es []*Expr, f func(from, n int, values []*vec.Vec) error) error {
	if len(es) == 0 {
		return f(0, b.N, nil)
	}
	step, known := m.steps[es[0]]
	if !known {
		step = b.N
	}

	for from := 0; from < b.N; {
		n := min(step, b.N-from)
		values, err := m.part(b.Slice(from, from+n), es)
		switch {
		case errors.Is(err, errRoom) && n > 1:
			step = (n + 3) / 4
			m.steps[es[0]] = step
			continue
		case errors.Is(err, errRoom):
			return fmt.Errorf("%w: the values of one row take more than the %d MiB that they may use. Select fewer columns, or shorten "+
				"texts with left(x, 1000)", ErrMemory, m.row>>20)
		case err != nil:
			return err
		}

		used := m.slots + m.texts
		if _, cut := m.steps[es[0]]; cut && n == step && used < m.room/8 { // smaller rows follow large ones
			step *= 2
			m.steps[es[0]] = step
		}

		m.held += used
		err = f(from, n, values)
		m.held -= used
		if err != nil {
			return err
		}
		from += n
	}

	return nil
}

// part computes expressions for all rows of a batch, or fails with errRoom.
func (m *Meter) part(b *Batch, es []*Expr) ([]*vec.Vec, error) {
	b.meter = m
	m.slots = 0
	m.texts = 0
	m.room = m.row - m.held
	if b.N > 1 {
		m.room = min(partBytes, m.room/2) // the rest is for the later steps
	}

	values, copies := make([]*vec.Vec, len(es)), int64(0)
	for i, e := range es {
		var err error
		values[i], err = e.Eval(b)
		if err != nil {
			return nil, err
		}
		if e.Op == Column && e.Const == nil {
			m.slots += slotBytes(e.Type) * int64(b.N)
		}

		copies += values[i].Weight(m.room)
		if err := m.take(0, max(0, copies-m.texts)); err != nil {
			return nil, err
		}
	}

	return values, nil
}

// take counts bytes that are about to be allocated.
func (m *Meter) take(slots, texts int64) error {
	if m == nil {
		return nil
	}

	m.slots, m.texts = m.slots+slots, m.texts+texts
	switch used := m.slots + m.texts; {
	case used > m.room:
		return errRoom
	case used > partBytes && m.reserve != nil && m.stopped == nil:
		m.stopped = m.reserve(m.held + used)
	}

	return m.Err()
}

// Count adds expressions, and the bytes of their literals, to the size of a query that is bound.
func (m *Meter) Count(nodes, text int) error {
	if m == nil {
		return nil
	}
	m.bound += int64(nodes*nodeBytes + text)
	if m.bound > boundBytes {
		m.stopped = fmt.Errorf("%w: its expressions take more than %d MiB, counting each use of a parameter and of a query of WITH. Split it "+
			"into several queries", ErrMemory, boundBytes>>20)
	}

	m.nodes += int64(nodes)
	if m.nodes*exprBytes > partBytes && m.reserve != nil && m.stopped == nil {
		m.stopped = m.reserve(m.nodes * exprBytes)
	}
	return m.Err()
}

// slotBytes returns the size of a value in a column, without its text.
func slotBytes(t schema.Type) int64 {
	return [...]int64{vec.Ints: 8, vec.Floats: 8, vec.Decs: 16, vec.Strs: 16, vec.Nested: 64}[vec.ClassOf(t)]
}

// metered runs an expression with a result of type t. What its arguments have used is free afterwards, except for the
// texts that the result may share.
func (m *Meter) metered(t schema.Type, b *Batch, run func(*Batch) (*vec.Vec, error)) (*vec.Vec, error) {
	if m == nil {
		return run(b)
	}
	if err := m.take(slotBytes(t)*int64(b.N), 0); err != nil {
		return nil, err
	}

	slots, texts := m.slots, m.texts
	v, err := run(b)
	m.slots = slots
	if vec.ClassOf(t) < vec.Strs {
		m.texts = texts
	}
	return v, err
}

// apply calls a function with the values of its arguments. It expects the function to read and make about as much as
// their texts and its name have: the name includes what else a function depends on, such as a format. The few
// functions that make more count that themselves: see growing.
func (m *Meter) apply(name string, t schema.Type, args []*vec.Vec, n int, f func([]*vec.Vec, int) (*vec.Vec, error)) (*vec.Vec, error) {
	makes := vec.ClassOf(t) == vec.Strs
	if m == nil || (n == 1 && !makes) {
		return f(args, n)
	}
	read := int64(0)
	for _, a := range args {
		read += a.Weight(m.room)
	}

	expected := read + int64(n*len(name))
	if numeral.Is(t) {
		expected += int64(n) * numeral.MaxDigits
	}
	if err := m.take(0, expected); err != nil {
		return nil, err
	}

	v, err := f(args, n)
	m.texts -= expected
	if err != nil || !makes {
		return v, err
	}

	made := v.Weight(m.room)
	if read > 4*made+256*int64(n) { // a short part of a long text must not keep all of it in memory
		v.Strs = slices.Clone(v.Strs)
		for i, s := range v.Strs {
			v.Strs[i] = strings.Clone(s)
		}
	}

	return v, m.take(0, made)
}
