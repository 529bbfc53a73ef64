package expr

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// wideScope has the columns s, a long text, a, a letter of it, n, a number, and t, a time.
type wideScope struct{}

var wideTypes = []schema.Type{text, text, long, schema.Of(schema.Timestamp)}

func (wideScope) Replace(syntax.Node) (*Expr, error) { return nil, nil }

func (wideScope) Column(n *syntax.Name) (*Expr, error) {
	i := strings.Index("sant", n.Parts[0])
	return ColumnOf(i, n.Parts[0], wideTypes[i]), nil
}

// TestEachFunctionIsMetered calls each function and operator with all mixes of large arguments that it accepts. None
// may allocate more than a batch has room for, or ignore its context.
func TestEachFunctionIsMetered(t *testing.T) {
	const rows, room = 100, 256 << 10
	b := &Batch{N: rows}
	for _, ty := range wideTypes {
		b.Cols = append(b.Cols, vec.New(ty, rows))
	}

	for i := range rows {
		b.Cols[0].Strs[i] = strings.Repeat("a", 1000)
		b.Cols[1].Strs[i] = "a"
		b.Cols[2].Ints[i] = 1_000_000
	}

	name := func(s string) syntax.Node { return &syntax.Name{Parts: []string{s}} }
	literal := func(s string) syntax.Node { return &syntax.Literal{Kind: syntax.String, Text: s} }
	args := []syntax.Node{name("s"), name("a"), name("n"), name("t"), literal("day"), literal("%i" + strings.Repeat("x", 30_000))}
	var lists [][]syntax.Node
	for _, x := range args[:5] {
		lists = append(lists, []syntax.Node{x})
		for _, y := range args {
			lists = append(lists, []syntax.Node{x, y})
			for _, z := range args[:4] {
				lists = append(lists, []syntax.Node{x, y, z})
			}
		}
	}

	calls := map[string]func([]syntax.Node) syntax.Node{
		"LIKE": func(a []syntax.Node) syntax.Node { return &syntax.Like{X: a[0], Pattern: a[len(a)-1], Fold: true} },
		"IN":   func(a []syntax.Node) syntax.Node { return &syntax.In{X: a[0], List: a} },
		"CAST": func(a []syntax.Node) syntax.Node {
			return &syntax.Cast{X: a[0], Type: wideTypes[len(a)], Try: true, Size: -1}
		},
	}

	for _, op := range []string{"||", "+", "-", "*", "/", "%", "=", "<", "IS DISTINCT FROM"} {
		calls[op] = func(a []syntax.Node) syntax.Node { return &syntax.Binary{Op: op, L: a[0], R: a[len(a)-1]} }
	}
	for _, f := range slices.Concat(slices.Collect(maps.Keys(functions)), slices.Collect(maps.Keys(mysqlFunctions)), special) {
		calls[f] = func(a []syntax.Node) syntax.Node { return &syntax.Call{Name: f, Args: a} }
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for f, call := range calls {
		seen := map[ID]bool{}
		for _, mysql := range []bool{false, true} {
			for i, list := range lists {
				if strings.HasPrefix(f, "regexp") && len(list) > 1 && list[1] == args[0] { // such a pattern is only slow
					continue
				}
				e, err := (&Binder{Scope: wideScope{}, MySQL: mysql}).Bind(call(list))
				if err != nil || e.Const != nil || e.Op == Column || seen[e.ID] {
					continue
				}

				seen[e.ID] = true
				var before, after runtime.MemStats
				b.meter = &Meter{ctx: t.Context(), room: room}
				runtime.ReadMemStats(&before)
				_, _ = e.Eval(b) // it may succeed or fail
				runtime.ReadMemStats(&after)
				if made := after.TotalAlloc - before.TotalAlloc; made > 8*room {
					t.Errorf("%s allocates %d kB for list %d: it must count what it makes, with growing", f, made>>10, i)
				}

				b.meter = &Meter{ctx: ended, room: room}
				if _, err := e.Eval(b); !errors.Is(err, context.Canceled) || errors.Is(err, ErrValue) {
					t.Errorf("%s after the end of its context: %v", f, err)
				}
			}
		}
	}
}
