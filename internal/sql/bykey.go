package sql

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/internal/numeral"
)

// Finder returns the position of the row with a key, given the values of the columns KeyOf(s) in that order. After an
// error the query searches for the row in the files.
type Finder func(ctx context.Context, s *delta.Snapshot, key []connectors.Value) (rows.Place, error)

// Properties and columns in which silver tables store their key.
const (
	propKeys     = lakeformat.PropKeys
	historyStart = "__START_AT" // of a table that has several versions of a row
)

// KeyOf returns the key columns of a table, if a connector maintains them.
func KeyOf(s *delta.Snapshot) []string {
	text, ok := s.Property(propKeys)
	if !ok || s.Schema().Index(historyStart) >= 0 {
		return nil
	}
	var names []string
	if json.Unmarshal([]byte(text), &names) != nil {
		return nil
	}

	for _, n := range names {
		if s.Schema().Index(n) < 0 { // it has another name in the table
			return nil
		}
	}

	return names
}

// found is the row that a query asks for by its key.
type found struct {
	file *delta.Add // nil if there is no such row
	row  int64
	is   []*expr.Expr // the conditions of WHERE that determine it
}

// onlyScan returns the scan of a query that has exactly one, and otherwise nil.
func (q *Query) onlyScan() (scan *node) {
	count := 0
	q.root.walk(func(n *node) {
		if n.op == opScan {
			scan = n
			count++
		}
	})

	if count != 1 {
		return nil
	}
	return scan
}

// keyed returns the conditions that set the key of the query's only table, and the values of the key. They are nil if not
// all columns of the key are set.
func (q *Query) keyed() (is []*expr.Expr, key []connectors.Value) {
	n := q.onlyScan()
	if n == nil || len(n.conds) == 0 {
		return nil, nil
	}

	names := KeyOf(n.table.snap)
	for _, name := range names {
		i := slices.IndexFunc(n.conds, func(e *expr.Expr) bool {
			t, ok := expr.Term(e)
			return ok && t.Op == rows.Eq && t.Value.State == connectors.Present && strings.EqualFold(t.Column, name)
		})
		if i < 0 {
			return nil, nil
		}

		t, _ := expr.Term(n.conds[i])
		v := t.Value
		if ofNumerals(n.conds[i]) {
			v.Str = numeral.Canonical(v.Str)
		}
		if v.Kind == schema.Float || v.Kind == schema.Double {
			return nil, nil // several of them are equal
		}
		is, key = append(is, n.conds[i]), append(key, v)
	}

	return is, key
}

// ofNumerals reports whether a comparison is one of numbers that are stored as text.
func ofNumerals(e *expr.Expr) bool { return len(e.Args) > 0 && numeral.Is(e.Args[0].Type) }

// maxFinds is the number of times that a query follows a table with continuous merges, before it searches for the row
// itself.
const maxFinds = 3

// find binds a query for a single key to the position of its row.
func (q *Query) find(ctx context.Context, again func() (*Query, error)) (*Query, error) {
	for range maxFinds {
		is, key := q.keyed()
		if key == nil {
			return q, nil
		}
		p, err := q.opts.Find(ctx, q.onlyScan().table.snap, key)
		if err != nil {
			return q, ctx.Err()
		}

		if p.Version > q.onlyScan().table.snap.Version { // it was merged since
			if a, ok := q.onlyScan().table.snap.File(p.File); ok { // but not this row
				q.found = &found{a, p.Row, is}
				return q, nil
			}

			q.opts.States.awaitMerged(ctx, q.choice, q.onlyScan().table.snap)
			q, err = again()
			if err != nil {
				return nil, err
			}
			is, _ = q.keyed()
		}

		s := q.onlyScan().table.snap
		switch {
		case p.Version > s.Version || is == nil: // the query asks for an older version
			return q, nil
		case p.Version < s.Version: // the owner has not heard of its own commit yet
			if a, ok := s.File(p.File); ok && p.Version == s.Version-1 { // the row is checked when it is read
				q.found = &found{a, p.Row, is}
				return q, nil
			}
			continue
		case p.File == "" && slices.ContainsFunc(is, ofNumerals): // the index has texts, and the key may have more zeros
			return q, nil
		case p.File == "":
			q.found = &found{is: is}
			return q, nil
		}

		if a, ok := s.File(p.File); ok {
			q.found = &found{a, p.Row, is}
		}
		return q, nil
	}

	return q, nil
}

// one returns the row that was found. ok is false if it is another row because the index was wrong. Then the query must
// search for the row.
func (r *run) one(n *node, emit func(*expr.Batch) error) (ok bool, err error) {
	n = n.over()
	n.reads = columnsOf(n.conds...).add(n.cols...).list()
	b, err := r.readRow(n)
	if err != nil || b == nil {
		return false, r.ctx.Err() // who looks for the row finds out what is wrong with the file
	}
	return true, r.filter(n, b, n.conds, emit)
}

// readRow reads the row that was found; nil: it is not where the index says.
func (r *run) readRow(n *node) (*expr.Batch, error) {
	f := r.found
	rec, err := rows.ReadLive(r.ctx, n.table.snap, f.file, f.row, n.read())
	if err != nil || rec == nil {
		return nil, err
	}

	b, err := r.kept(r.scanBatch(n, rec), f.is)
	if err != nil || b.N == 0 {
		return nil, err
	}
	return b, nil
}
