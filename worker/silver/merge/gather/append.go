package gather

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
)

// RejectNullKeys makes dead letters of the appended events whose whole key is NULL, since all of them would count as repeats of the first.
// Call it after the last Add.
func (g *Gatherer) RejectNullKeys() {
	m := g.Table
	if !m.Config.Appends() || !m.Keyed() {
		return
	}
	var nulls []byte
	for range m.Keys {
		nulls = fold.AppendCanonical(nulls, new(connectors.NullValue()))
	}

	nullKey := fold.Sum(nulls)
	for i := range g.Events {
		if e := &g.Events[i]; e.Hash == nullKey && e.Op == connectors.Insert {
			e.Drop = true
			g.reject(e.Unpack(), connectors.ClassIncomplete, "silver.keys (%s) is NULL in the event, so its repeats cannot be recognized. To "+
				"keep every event, run: %s", strings.Join(m.Keys, ", "), m.Rebuild("silver.keys", ""))
		}
	}
}

// NoteRecordTypes records the types of appended events for StoresOtherTypes. Call it after the last Add.
func (g *Gatherer) NoteRecordTypes() {
	if !g.Table.Config.Appends() {
		return
	}

	known := memo.RecordTypes.Get(g.State.Findings, "")
	names := slices.Clip(known)
	for i := 0; i < len(g.Events) && len(names) < 2; i++ {
		if shape := g.Events[i].Prototype().After.Shape; shape != nil && !slices.Contains(names, shape.Record) {
			names = append(names, shape.Record)
		}
	}

	if len(names) > len(known) {
		memo.RecordTypes.Put(&g.State.Findings, "", names)
		g.StateChanged = true
	}
}

// StoresOtherTypes reports whether earlier merges have appended events of another type. Stored rows do not show their type, so none of
// them can then get the default that this type declares.
func (g *Gatherer) StoresOtherTypes(record string) bool {
	known := memo.RecordTypes.Get(g.Table.State.Findings, "")
	return slices.ContainsFunc(known, func(name string) bool { return name != record })
}
