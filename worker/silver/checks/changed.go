package checks

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// The subject of a notice about a changed column is its name. Those that a snapshot ends have a prefix, so that information about a later
// change of the column does not replace them.
const (
	subjectAdded   = "+"
	subjectDropped = "-"
	subjectRetyped = "~"
)

const takeSnapshot = "take a snapshot of the table with the source connector"

// explanation says what has happened to a column, and what follows from it.
type explanation struct {
	what, effect string
	// details has advice and lesser effects, for the repair.
	details []string
	// kept continues what in the table's history if the table does not follow the source.
	kept string
	// outdated reports whether older rows may differ from the source until it sends them again.
	outdated bool
}

// outdate makes it the main effect that older rows may differ from the source.
func (e *explanation) outdate(effect string) {
	e.details = append(e.details, e.effect)
	e.effect = effect
	e.outdated = true
}

func (wt *Watcher) changeKey(subject string) notice.Key {
	return notice.Key{Kind: kindChanged, Table: wt.path, Subject: subject}
}

// raiseChanged raises the notice about a changed column. It is information unless somebody has to ask for a snapshot.
func (wt *Watcher) raiseChanged(w *decide.Work, c drift.Change, e explanation) {
	if cols := wt.table.Columns; cols.Room() <= 0 && cols.BySource(c.Column) < 0 {
		return // The notice about the limit covers the fields without a column, which may be countless.
	}

	needsSnapshot := e.outdated && !wt.table.Config.Appends() && slices.ContainsFunc(w.Sightings(), altersSilently)
	prefix := ""
	switch {
	case c.Kind == drift.Added:
		prefix = subjectAdded
	case needsSnapshot && c.Kind == drift.Dropped:
		prefix = subjectDropped
	case needsSnapshot:
		prefix = subjectRetyped
	}

	if c.Kind == drift.Dropped { // its older values do not matter any more
		wt.reporter.Clear(wt.changeKey(subjectAdded + c.Column))
		wt.reporter.Clear(wt.changeKey(subjectRetyped + c.Column))
		wt.forgetAlterations(w, c.Column)
	}

	n := notice.Notice{
		Key:         wt.changeKey(prefix + c.Column),
		Reopens:     true,
		Information: !needsSnapshot,
		Text:        "The source column " + e.what + ". " + e.effect,
	}

	if needsSnapshot {
		altered := w.Sightings()[slices.IndexFunc(w.Sightings(), altersSilently)]
		// The dismissal is a comment, so that pasting the repair does not hide the wrong rows.
		n.Repair = audit.SnapshotAdvice(w.Table.Config, altered.Change.Source) +
			"\n# That snapshot clears this notice. If you correct the older rows in another way, run afterwards:\n# " + wt.dismiss(kindChanged)
	}

	n.Repair = notice.Advise(n.Repair, e.details...)

	if needsSnapshot {
		wt.noteAlteration(w, c, n)
	}
	wt.reporter.Raise(n)
}

// altersSilently reports whether rows come from a database whose migrations change rows without events. Sluice's own sources copy such
// a table again by themselves.
func altersSilently(s gather.Sighting) bool {
	return cdc.Relational(s.Change.Source) && !logpos.Is(string(s.Change.Position))
}

// clearFilled ends the notices about the changes of columns that a complete snapshot with a shape already reflects.
func (wt *Watcher) clearFilled(w *decide.Work, shape *connectors.Shape) {
	notice.ClearIf(wt.reporter, kindChanged, func(k notice.Key) bool {
		if k.Table != wt.path || k.Subject == "" {
			return false
		}

		column := k.Subject[1:]
		i := wt.table.Columns.Spell(shape).Index(column)
		switch k.Subject[:1] {
		case subjectAdded:
			return i >= 0
		case subjectDropped:
			return i < 0
		case subjectRetyped:
			return i < 0 || shape.Types == nil || shape.Types[i].String() == wt.drift.DeclaredType(w.State.Findings, column)
		}

		return false
	})
}

func (wt *Watcher) explain(c drift.Change) explanation {
	var col *evolve.Column // nil if the table does not have it
	if k := wt.table.Columns.BySource(c.Column); k >= 0 {
		col = &wt.table.Columns.Source[k]
	}

	switch c.Kind {
	case drift.Dropped:
		if wt.table.HasSecondRules() {
			return wt.explainDropped(c, col)
		}
		return wt.warnIfKeyless(wt.explainDropped(c, col))
	case drift.Retyped:
		return wt.explainRetyped(c, col)
	case drift.Renamed:
		e := explanation{what: c.From + " was renamed to " + c.To, effect: "It stays one column."}
		if col != nil {
			e.effect = "It remains a single column, which is named " + col.Name + " in the table."
		}
		if col != nil && col.Name != c.To {
			e.kept = " in the source, but stays " + col.Name + " in the table"
		}
		return e
	}

	return wt.explainAdded(c, col)
}

func (wt *Watcher) explainDropped(c drift.Change, col *evolve.Column) explanation {
	e := explanation{what: c.Column + " is missing in newer events"}
	switch policy := wt.table.Config.EvolveDrop; {
	case policy == evolve.Ignore:
		e.effect = "Rows keep their values."
	case policy == evolve.Reject:
		e.effect = "Events without it become dead letters because of schema.evolution.drop."
	case col != nil && col.Backfill != nil && col.Backfill.Always:
		e.effect = "Rows without it have its default."
	default:
		e.effect = "The table keeps it; newer rows have NULL."
	}

	return e
}

func (wt *Watcher) explainRetyped(c drift.Change, col *evolve.Column) explanation {
	from, _ := schema.ParsePrimitive(c.From) // a nested type is neither a number nor a time
	to, _ := schema.ParsePrimitive(c.To)
	e := explanation{what: fmt.Sprintf("%s changed from %s to %s", c.Column, c.From, c.To), effect: "The table has the new type."}

	if col != nil && col.Type.String() != c.To {
		e.effect = "If a value does not fit the table's column, the notice " + kindRescued + " reports it."
		if k := wt.table.Columns.BySource(c.Column); wt.table.MayRetype(k) && evolve.HoldsAsText(col.Type, to) {
			e.effect = "The table's column changes its type if a value does not fit it."
		}
		e.kept = " in the source, but stays " + col.Type.String() + " in the table"
	}

	if isInteger(from) && isInteger(to) {
		return e
	}
	if rounds(from, to) {
		e.outdate("The source may have rounded its values, while older rows in the table keep theirs.")
	}
	if reinterprets(from, to) {
		e.outdate("The source has converted its values without sending events, and a rebuild cannot repeat that for older rows.")
	}
	return wt.warnIfKeyless(e)
}

func isInteger(t schema.Type) bool { return t.Kind >= schema.Byte && t.Kind <= schema.Long }

// reinterprets reports whether the values after a change of type depend on the migration's own expression, or on the database's formats.
// Bytes that become JSON are an example, and seconds that become a timestamp.
func reinterprets(from, to schema.Type) bool {
	isTime := func(t schema.Type) bool {
		return t.Kind == schema.Date || t.Kind == schema.Timestamp || t.Kind == schema.TimestampNTZ
	}
	isNested := func(t schema.Type) bool { return t.Kind == schema.Void } // It could not be parsed.

	switch {
	case from.Kind == schema.Date && to.Kind == schema.String:
		return false
	case from.Kind == schema.Binary, to.Kind == schema.Binary:
		return from.Kind != to.Kind
	}

	return isTime(from) != isTime(to) || isNested(from) != isNested(to)
}

// rounds reports whether a database rounds the values of a column to change its type.
func rounds(from, to schema.Type) bool {
	switch from.Kind {
	case schema.Decimal:
		return (isInteger(to) && from.Scale > 0) || (to.Kind == schema.Decimal && to.Scale < from.Scale)
	case schema.Float, schema.Double:
		return isInteger(to) || to.Kind == schema.Float
	case schema.Timestamp, schema.TimestampNTZ:
		return to.Kind == schema.Date
	}
	return false
}

func (wt *Watcher) explainAdded(c drift.Change, col *evolve.Column) explanation {
	e := explanation{what: c.Column + " was added"}
	policy := wt.table.Config.EvolveAdd
	hasDefault := c.Declared.Default.State == connectors.Present
	switch {
	case col == nil && policy != "" && policy != evolve.Evolve:
		e.effect = "It is not added to the table because of schema.evolution.add."
	case c.Again:
		e.effect = "Older rows still have the values of a column of that name that was dropped before."
		e.outdated = true
	case hasDefault && (col == nil || col.Backfill == nil):
		e.effect = "Older rows have NULL instead of its default, because the events that introduced it are dead letters."
		if !wt.isReplaceable() {
			e.details = []string{"Resolve the dead letters first."}
		}
		e.outdated = true
	case hasDefault:
		e.effect = "Older rows have its default."
		if isZero(c.Declared.Default) && !wt.table.Config.Appends() {
			e.details = []string{"The default is zero or empty, which Debezium also reports for a sequence or a function. In that case, " +
				takeSnapshot + "."}
		}
	case c.Declared.Required:
		e.effect = "It cannot be NULL and has no constant default, so the values of older rows were never sent, and are NULL in the table."
		e.outdated = true
	case c.Declared.NullableDefault:
		e.effect = "Older rows have NULL, although the source has probably given them its default."
		e.outdated = true
	case wt.table.Config.Appends():
		e.effect = "Older rows have NULL."
	default:
		e.effect = "Older rows have NULL."
		e.details = []string{"If the source gave them a value, " + takeSnapshot + "."}
	}

	return e
}

func isZero(v connectors.Value) bool {
	if v.Kind == schema.Decimal {
		return strings.Trim(v.Str, "\x00") == ""
	}
	return v.Int == 0 && v.Kind != schema.Boolean && (v.Str == "" || v.Str == "{}")
}

// warnIfKeyless adds what a change means for a table whose rows are identified by all their values.
func (wt *Watcher) warnIfKeyless(e explanation) explanation {
	if !wt.table.Keyed() && !wt.table.Config.Appends() {
		e.outdate("The table has no key, so deletes and updates may miss older rows.")
	}
	return e
}
