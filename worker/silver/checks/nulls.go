package checks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// PostgreSQL omits large values that an update does not change. Debezium sends a placeholder for most types, but NULL for vectors,
// geometries and most arrays. Such an update cannot be told from one that sets the column to NULL.

// nulls holds what this run has seen of such columns.
type nulls struct {
	text  map[string]bool // text columns in which such values were seen as JSON
	reads int             // merges in which stored rows were read
}

// largeBytes is about the size from which PostgreSQL stores a value apart from its row.
const largeBytes = 2000

// firstReads is the number of merges in which any text column is checked.
const firstReads = 8

// exposes reports whether a column of type t may hold values without a placeholder.
func exposes(t schema.Type) bool {
	has := func(name string) bool {
		return slices.ContainsFunc(t.Fields, func(f schema.Field) bool { return f.Name == name })
	}
	return t.Kind == schema.Array || (t.Kind == schema.Struct && ((has("wkb") && !has("x")) || has("vector")))
}

// exposedJSON reports whether a text is such a value from an event without a schema.
func exposedJSON(s string) bool {
	return (strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]")) ||
		strings.HasPrefix(s, `{"wkb":`) || strings.HasPrefix(s, `{"dimensions":`)
}

// wasLost reports whether an update that replaces v by NULL has probably left it unchanged. Arrays of texts and integers have
// placeholders, but other types can look like them, so they count only if they are large.
func wasLost(v *connectors.Value) bool {
	if v.State != connectors.Present {
		return false
	}
	if v.Kind == schema.String {
		return exposedJSON(v.Str) &&
			(v.Str[0] == '{' || len(v.Str) >= largeBytes || (!strings.Contains(v.Str, `"`) && strings.Contains(v.Str, ".")))
	}

	size := 0
	for _, k := range v.Kids() {
		if v.Kind != schema.Array || (k.State == connectors.Present &&
			k.Kind != schema.String && k.Kind != schema.Binary && k.Kind != schema.Integer && k.Kind != schema.Long) {
			return true
		}
		size += 8 + len(k.Str)
	}

	return size >= largeBytes
}

// exposedColumns returns the columns to check in a merge. Without a schema such values are JSON in text columns, which a few events of
// each merge reveal, or the stored rows in the first merges of a run.
func (wt *Watcher) exposedColumns(w *decide.Work) (out []int) {
	n, cols := &wt.nulls, wt.table.Columns
	untyped := false
	for k := 0; k < len(w.Events); k += 1 + len(w.Events)/16 {
		if row := w.Peek(&w.Events[k]).After; !row.IsZero() && row.Shape.Types == nil {
			untyped = true
			for i, name := range row.Shape.Names {
				if exposedJSON(row.Values[i].Str) && !n.text[name] {
					n.text[strings.Clone(name)] = true
				}
			}
		}
	}

	for i := range cols.Source {
		if c := &cols.Source[i]; exposes(c.Type) || (c.Type.Kind == schema.String && untyped && (n.text[c.Source] || n.reads < firstReads)) {
			out = append(out, i)
		}
	}
	return out
}

// findNulled notes each such column in which an update without an old image replaces a value by NULL.
func (wt *Watcher) findNulled(ctx context.Context, w *decide.Work, mayRead bool) error {
	m, n := wt.table, &wt.nulls
	postgres := func(e *gather.Event) bool {
		return e.Prototype().Source != nil && routed.InDatabase(e.Prototype().Source).Connector == "postgresql"
	}
	if !mayRead || m.Config.SilverIgnoreNullUpdates || (!postgres(&w.Events[0]) && !postgres(&w.Events[len(w.Events)-1])) {
		return nil
	}
	if n.text == nil {
		n.text = map[string]bool{}
	}

	exposed := slices.DeleteFunc(wt.exposedColumns(w), func(col int) bool {
		_, noted := w.State.Findings.Get(kindNulled, m.Columns.Source[col].Source)
		return noted
	})
	if len(exposed) == 0 || !w.HasNulls {
		return nil
	}

	type request struct {
		entry index.Entry
		col   int
		of    *connectors.Source
	}

	var requests []request
	columns := existing(m.Columns, lakeformat.ColSequence, lakeformat.ColDeleted)
	current, previous := &afterImage{columns: m.Columns}, &afterImage{columns: m.Columns}

	for g := range w.Groups {
		var last *gather.Event
		for i, _ := w.Groups[g].Head(); i >= 0; last, i = &w.Events[i], w.Events[i].Next {
			e := &w.Events[i]
			isComparable := last != nil || len(requests) < sampleRows
			if e.NoNull || !isComparable || !postgres(e) || !smt.MayHideValues(e.Prototype()) {
				continue
			}

			if last != nil && !previous.hasLosable(last) {
				continue
			}

			for _, col := range exposed {
				switch c := &m.Columns.Source[col]; {
				case current.value(e, col).State != connectors.Null:
				case last != nil:
					if wasLost(previous.value(last, col)) {
						noteNulled(w, c.Source, e.Prototype().Source)
					}
				case len(requests) < sampleRows:
					h := e.Hash
					if from := w.OldKey(e); !from.IsZero() {
						h = from
					}

					if entry, ok, _ := m.Index.Get(h); ok && !entry.Gone() && index.Judge(entry, e.Stamp) == index.Newer {
						requests = append(requests, request{entry, col, e.Prototype().Source})
						if !slices.Contains(columns, c.Name) {
							columns = append(columns, c.Name)
						}
					}
				}
			}
		}
	}

	if len(requests) > 0 {
		n.reads++
	}

	var row fold.Image
	locate := func(r request) (uint32, int64) { return r.entry.File, r.entry.Position() }
	return gather.ReadEach(ctx, m, columns, requests, locate, func(r request, from *record.ImageReader, i int) error {
		err := from.Read(&row, i)
		if err == nil && !row.Deleted && wasLost(&row.Vals[r.col]) {
			noteNulled(w, m.Columns.Source[r.col].Source, r.of)
		}
		return err
	})
}

// afterImage reads the values of an event by their columns, and unpacks it only once.
type afterImage struct {
	columns *evolve.Columns
	event   *gather.Event
	slot    packed.Slot
	row     connectors.Row
	plan    *evolve.Plan
	absent  connectors.Value
}

func (a *afterImage) load(e *gather.Event) {
	if a.event == e {
		return
	}

	a.event = e
	a.row = e.UnpackInto(&a.slot).After
	if !a.row.IsZero() {
		a.plan = a.columns.Plan(a.row)
	}
}

// hasLosable reports whether wasLost holds for any value of an event. That is rare, so the next event of its key can usually stay packed.
func (a *afterImage) hasLosable(e *gather.Event) bool {
	a.load(e)
	for i := range a.row.Values {
		if v := &a.row.Values[i]; (v.Kind >= schema.Array || exposedJSON(v.Str)) && wasLost(v) {
			return true
		}
	}
	return false
}

func (a *afterImage) value(e *gather.Event, col int) *connectors.Value {
	a.load(e)
	if a.row.IsZero() || a.plan.Src[col] < 0 {
		return &a.absent
	}
	return &a.row.Values[a.plan.Src[col]]
}

func noteNulled(w *decide.Work, column string, of *connectors.Source) {
	if _, noted := w.State.Findings.Get(kindNulled, column); noted {
		return
	}
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	of = routed.InDatabase(of)
	table := quote(of.Table)
	if of.Schema != "" {
		table = quote(of.Schema) + "." + table
	}

	note(w, mergestate.Finding{
		Kind:    kindNulled,
		Subject: column,
		Values:  []string{column},
		Text: fmt.Sprintf("An update without a before image set the column %s to NULL, but the source probably still has the value, because "+
			"Debezium sends NULL for an unchanged large value of this type. To prevent that in later updates, check that "+
			"docs/databases.md#replica-identity allows it, and run this in PostgreSQL: ALTER TABLE %s REPLICA IDENTITY FULL;", column, table),
	})
}

func (wt *Watcher) describeNulled(f mergestate.Finding) (text, repair string) {
	rebuild := wt.setAndRebuild("silver.columns.keep.on.null", wt.table.Config.SilverColumnsKeepOnNull, wt.valuesOf(f.Kind))
	return f.Text, notice.Advise(rebuild,
		"Only this rebuild restores the lost values. The table then keeps the previous value, even if the source really sets it to NULL.")
}
