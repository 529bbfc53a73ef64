package silver

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
)

// ErrNoPlace reports that the key index cannot locate a row. The caller must scan the table.
var ErrNoPlace = errors.New("the key index cannot locate the row")

type lenderKey struct{}

// WithLender returns a context with which Merge calls lender when it starts to wait for the store, and the result before it goes on.
// Find may be called in between.
func WithLender(ctx context.Context, lender func() (back func())) context.Context {
	return context.WithValue(ctx, lenderKey{}, lender)
}

// allowLookupsDuring calls wait, and lets other goroutines look up rows in the index meanwhile (see WithLender).
// So wait must not use the index.
func allowLookupsDuring(ctx context.Context, wait func()) {
	if lender, ok := ctx.Value(lenderKey{}).(func() func()); ok {
		defer lender()()
	}
	wait()
}

// Find returns the location of the row with the given key values, in key column order. It must not run concurrently with Merge, except
// as WithLender says.
func (m *Merger) Find(key []connectors.Value) (rows.Place, error) {
	if m.Suspended() {
		return rows.Place{Version: m.Snap.Version}, ErrSuspended
	}

	p := rows.Place{Version: m.Index.Version}
	if !m.ready || m.Broken != nil || m.Snap == nil || m.History() || len(key) == 0 || len(key) != len(m.Keys) {
		return p, ErrNoPlace
	}
	if keyhash.In(m.Snap.Schema()) { // The index has the keys of the records, and not the values that a query asks for.
		return p, ErrNoPlace
	}

	var b []byte
	for i := range key {
		col := m.KeyCol(i)
		if col < 0 || key[i].State != connectors.Present || !known.SameClass(&key[i], m.Columns.Source[col].Type.Kind) {
			return p, ErrNoPlace
		}
		b = fold.AppendCanonical(b, &key[i])
	}

	e, ok, more := m.Index.Get(fold.Sum(b))
	if more || m.Index.Err() != nil {
		return p, ErrNoPlace
	}
	if !ok || e.Gone() {
		return p, nil
	}

	f := m.Index.Known(e.File)
	if f == nil {
		return p, ErrNoPlace
	}
	p.File, p.Row = f.Path, e.Position()
	return p, nil
}
