package sql

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql/agg"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
)

// stateVersion is part of the fingerprint of a saved state. Raise it when the bytes of groups change, and when an expression returns
// another value than in the last release: a row must leave its group with the value that it has added.
const stateVersion = 1

// resumableAggregate returns the aggregate whose groups are all the state that the query needs, or else the part that prevents this.
func (q *Query) resumableAggregate() (found *node, obstacle string) {
	if q.clocked {
		return nil, "it uses the current time"
	}

	shown := slices.Clone(q.result)
	hides := ""
	for n := q.root; n.op != opScan; n = n.in[0] {
		limits := n.op == opSort && (n.limit >= 0 || n.offset > 0)
		switch {
		case n.op == opJoin:
			return nil, "it contains a join or a subquery"
		case n.op == opUnion || n.op == opOne:
			return nil, "it combines queries with UNION, EXCEPT or INTERSECT"
		case limits:
			return nil, "it contains LIMIT or OFFSET"
		case found != nil && n.op == opAggregate:
			return nil, "it aggregates twice"
		case found != nil && n.op == opWindow:
			return nil, "it aggregates the results of a window function"
		case found != nil:
		case n.op == opAggregate:
			found = n
		case n.op == opFilter || n.op == opUnnest:
			hides = "HAVING or another condition hides groups, which a checkpoint would reveal"
		default:
			for i, c := range shown {
				shown[i] = q.copiedFrom(n, c)
			}
		}
	}

	switch {
	case found == nil:
		return nil, "it has no GROUP BY or aggregate"
	case hides != "":
		return nil, hides
	case slices.ContainsFunc(found.out[:len(found.keys)], func(key int) bool { return !slices.Contains(shown, key) }):
		return nil, "it does not select every expression of GROUP BY, whose values a checkpoint would reveal"
	}

	for _, a := range found.aggs {
		switch {
		case a.name == "min" || a.name == "max":
			return nil, fmt.Sprintf("%s, or an aggregate like %s_by that is based on it, needs the values of all rows", a.name, a.name)
		case a.distinct:
			return nil, a.name + "(DISTINCT …) needs the values of all rows"
		case a.name == agg.Collect:
			return nil, "a percentile, string_agg or another aggregate that collects values needs all rows"
		}
	}

	if q.hidesAggregate(found) {
		return nil, "it uses an aggregate only in CASE, a condition or an order, and a checkpoint would reveal its values"
	}
	return found, ""
}

// hidesAggregate reports whether some aggregate of a node does not reach the result, or only through an expression with a condition.
func (q *Query) hidesAggregate(groups *node) bool {
	shown := slices.Clone(q.result)
	for n := q.root; n != groups; n = n.in[0] {
		for i, column := range n.out {
			switch {
			case !slices.Contains(shown, column):
			case n.op == opMap:
				shown = appendShown(shown, n.exprs[i])
			case n.op == opWindow && len(n.order) > 0: // A running total shows what each group adds, but a grand total does not.
				if a := n.funcs[i].agg; a != nil && a.arg != nil && a.filter == nil {
					shown = appendShown(shown, a.arg)
				}
			}
		}
	}

	return slices.ContainsFunc(groups.out[len(groups.keys):], func(column int) bool { return !slices.Contains(shown, column) })
}

// appendShown appends the columns of an expression, unless it contains a condition, as CASE does.
func appendShown(shown []int, e *expr.Expr) []int {
	if hasCondition(e) && e.Op != expr.Column {
		return shown
	}
	return append(shown, columnsOf(e).list()...)
}

func hasCondition(e *expr.Expr) bool {
	return e.Const == nil && (e.Type.Kind == schema.Boolean || slices.ContainsFunc(e.Args, hasCondition))
}

// WhyNotResumable returns a clause about the part of the query that prevents Save and Resume, or "" if there is none.
func (v *View) WhyNotResumable() string {
	n, obstacle := v.resumableAggregate()
	if n != nil && v.groups == nil {
		return "its groups do not fit into memory"
	}
	return obstacle
}

// ChangedRows returns the number of rows that the tables have gained and lost since they were read in full, or since a resumed state.
func (v *View) ChangedRows() int64 { return v.changedRows }

// fingerprint identifies what the groups were computed by. It includes the plan, so that another release cannot mix up the accumulators.
func (v *View) fingerprint() string {
	text := fmt.Appendf(nil, "%d %q %t %s", stateVersion, v.text, v.opts.Dialect == Postgres, v.meaning())
	for _, a := range v.groups.n.aggs {
		text = appendText(text, a.name)
	}
	for _, e := range v.groups.n.computes() {
		text = fmt.Appendf(text, "%x", e.ID.Bytes())
	}
	return fmt.Sprintf("%x", xxh3.Hash128(text).Bytes())
}

// contentsOf identifies the rows of a version. Its number does not: a table that was restored from a backup uses numbers again.
func contentsOf(s *delta.Snapshot) int64 {
	sum := xxh3.HashString(s.Metadata.ID)
	for f := range s.Files() {
		sum += xxh3.HashString(fmt.Sprintf("%q %d %q", f.Path, f.Size, f.DVID()))
	}
	return int64(sum)
}

// Save returns the state after the last Step. WhyNotResumable must be empty. A state that exceeds Options.Memory is ErrMemory.
func (v *View) Save(ctx context.Context) ([]byte, error) {
	state := appendText(nil, v.fingerprint())
	state = binary.AppendVarint(state, v.scan.snap.Version)
	state = binary.AppendVarint(state, contentsOf(v.scan.snap))

	g := v.groups
	var numbers []int64
	for key := range g.index.Keys {
		entry, _ := g.index.First(key, nil)
		group := groupOf(entry)
		state = append(state, entry[4:]...)
		state = binary.AppendVarint(state, g.sizes[group])
		for _, acc := range g.accs {
			numbers = acc.(agg.Storable).Save(numbers[:0], group)
			state = appendNumbers(state, numbers)
		}

		if int64(len(state)) > v.opts.Memory {
			return nil, fmt.Errorf("%w: its groups take more than %d MiB", expr.ErrMemory, v.opts.Memory>>20)
		}
		if group%batchRows == 0 && effort.Check(ctx) != nil {
			return nil, ctx.Err()
		}
	}

	return state, nil
}

func appendNumbers(dst []byte, numbers []int64) []byte {
	dst = binary.AppendVarint(dst, int64(len(numbers)))
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func (r *rowReader) numbers(dst []int64) []int64 {
	for range r.number() {
		dst = append(dst, r.number())
	}
	return dst
}

// Resume gives a new View a state from Save, which the caller must have protected against damage. The first Step then reads only the later
// changes of the table, but still emits all rows. If the state does not fit, the error of either call wraps ErrMoved.
func (v *View) Resume(ctx context.Context, state []byte) error {
	r := rowReader(state)
	if v.WhyNotResumable() != "" || r.text() != v.fingerprint() {
		return fmt.Errorf("%w: it has had an erasure, or the query or the columns that it uses have changed", ErrMoved)
	}

	saved, err := v.scan.n.table.snap.Advance(ctx, r.number())
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMoved, err)
	}
	if r.number() != contentsOf(saved) {
		return fmt.Errorf("%w: its version %d has other files than before", ErrMoved, saved.Version)
	}

	v.scan.snap = saved
	v.groups.saved = r
	return nil
}

// load adds the saved groups.
func (g *heldGroups) load() error {
	r := g.saved
	g.saved = nil

	var key []byte
	var numbers []int64
	for len(r) > 0 {
		keys := emptyOf(g.n.keys)
		for i := 0; i < batchRows && len(r) > 0; i++ {
			group := g.loadKey(&r, keys, &key)
			g.sizes[group] = r.number()
			for _, acc := range g.accs {
				numbers = r.numbers(numbers[:0])
				acc.Grow(len(g.sizes))
				acc.(agg.Storable).Load(numbers, group)
			}
		}

		var bytes int64
		for _, acc := range g.accs {
			bytes += acc.Bytes()
		}
		if err := g.fits(bytes); err != nil {
			return err
		}
	}

	return nil
}

// loadKey appends the next saved key to keys, and returns its new group.
func (g *heldGroups) loadKey(r *rowReader, keys []*vec.Vec, buffer *[]byte) int32 {
	if len(keys) == 0 {
		return 0 // The only group exists from the beginning.
	}

	row := keys[0].Len()
	*buffer = (*buffer)[:0]
	for _, column := range keys {
		r.value(column)
		*buffer = appendEqual(*buffer, column, row)
	}
	return g.create(*buffer, keys, row)
}
