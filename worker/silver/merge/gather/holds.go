package gather

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/memo"
)

// A table holds a column by leaving its values in bronze until an operator has decided. This file finds such columns while a merge gathers
// its events: under columns.new=review those that no property names, and otherwise those that one of Sluice's sources reports in a header.
// If the table needs a held column, as its key for example, it must wait.

// maxHolds limits the columns that a table records as awaiting a review. Further ones are held too, but no notice names them. Under a
// default review, they make the table wait.
const maxHolds = 1024

// holding is what a Gatherer finds out about columns to hold.
type holding struct {
	// Holds has those that the table does not have yet.
	Holds []hiding.Hold
	// reviewed has the shapes that were last reviewed for reviewedTopic, and heldHeader the last value of hiding.HeaderHeld.
	reviewed      [2]*connectors.Shape
	reviewedTopic string
	heldHeader    string
	// asksNothing means that the state is known to have no memo.AskedHolds.
	asksNothing bool
	// ancestors is the value of hiding.HeaderAncestors that was last followed, for a row with childShape.
	ancestors  string
	childShape *connectors.Shape
	// fullShapes has an entry for each series of rows that a default review must see.
	fullShapes []fullShape
}

// Hold adds to Holds those that are new, and about which nobody has decided.
func (g *Gatherer) Hold(holds ...hiding.Hold) {
	m := g.Table
	for _, hold := range holds {
		i := slices.IndexFunc(g.Holds, func(other hiding.Hold) bool { return other.Column == hold.Column })
		switch {
		case m.Held.HasHold(hold.Column) || !m.Keeps(hold):
		case i < 0:
			g.Holds = append(g.Holds, hold)
		case len(g.Holds[i].Paths) > 0:
			g.Holds[i].Paths = appendNew(g.Holds[i].Paths, hold.Paths...)
		}
	}
}

// noteHolds holds the columns of a change that fail the review, or that its source has doubts about.
func (g *Gatherer) noteHolds(c *connectors.Change) {
	switch conf := g.Table.Config; {
	case g.Merged: // These changes have been merged before.
	case hiding.Reviews(conf):
		g.review(c)
	case cdc.FromOwnSource(c):
		g.followHeader(c)
		g.followAncestors(c)
		g.noteFullShapes(c)
	default:
		g.noteFullShapes(c)
	}
}

// review holds the columns of a change that are not approved under their present or a former name. It skips a change with the same topic
// and shapes, which are the lists of its rows' columns, as the last one.
func (g *Gatherer) review(c *connectors.Change) {
	if c.Kind == connectors.Control && c.ControlKind != connectors.Description { // a signal has columns, but no table stores them
		return
	}

	m, topic := g.Table, c.Record.Topic
	shapes := [2]*connectors.Shape{c.After.Shape}
	if c.BeforeQuality == connectors.BeforeFull { // soft deletes and histories may store it
		shapes[1] = c.Before.Shape
	}
	if shapes == g.reviewed && topic == g.reviewedTopic {
		return
	}

	m.Held.AddTopic(topic)
	room := maxHolds - m.Held.Len()
	hold := func(column string) {
		if len(g.Holds) < room {
			g.Hold(hiding.Hold{Column: strings.Clone(column), Topic: topic})
		}
	}

	if g.reviewedTopic == "" { // new rows lose the values of these columns even if their events do not mention them
		for _, col := range m.Columns.Source {
			if m.Columns.IsHeld(col.Source, nil) {
				hold(col.Source)
			}
		}
	}
	g.reviewed, g.reviewedTopic = shapes, topic

	for _, shape := range shapes {
		for i := 0; shape != nil && i < len(shape.Names); i++ {
			name := shape.Names[i]
			if m.Held.HasHold(name) || evolve.IsConfigured(name, shape) || m.Held.Passes(topic, name, shape.Names) {
				continue
			}

			former := shape.Declared[name].Aliases
			if k := m.Columns.BySource(name); k >= 0 {
				former = slices.Concat(former, m.Columns.Source[k].Names)
			}
			if !m.Held.WasApproved(former, shape.Names) {
				hold(name)
			}
		}
	}
}

// followHeader adds the holds that a source asks this connector for, if it has bronze and columns.new is unset. A hold's Origin is the
// topic in which the values are hidden. Holds for other connectors count if this one hides more in their Origin too, since it may have been
// created after the record was sent.
func (g *Gatherer) followHeader(c *connectors.Change) {
	rec := c.Record
	text, _ := rec.Header(hiding.HeaderHeld)
	if len(text) == 0 && c.Kind == connectors.RowChange && !g.asksNothing {
		g.noteAsked(nil)
		g.heldHeader = ""
	}

	if len(text) == 0 || string(text) == g.heldHeader || !hiding.Guesses(g.Table.Config) {
		return
	}
	g.heldHeader = string(text)

	var bySink map[string][]hiding.Hold
	_ = json.Unmarshal(text, &bySink) // only a source writes it
	asked, isAsked := bySink[g.Table.Connector]
	g.noteAsked(asked)

	own := hiding.PolicyOf(g.Table.Config, rec.Topic)
	for _, sink := range slices.Sorted(maps.Keys(bySink)) {
		for _, hold := range bySink[sink] {
			if sink == g.Table.Connector || (!isAsked && hiding.PolicyOf(g.Table.Config, hold.Origin).HidesMore(own)) {
				hold.Topic = rec.Topic
				g.Hold(hold)
			}
		}
	}
}

// noteAsked records the holds that the source asks for, which show what a change of the configuration would leave hidden.
func (g *Gatherer) noteAsked(holds []hiding.Hold) {
	g.asksNothing = len(holds) == 0
	if g.asksNothing {
		g.StateChanged = memo.Remove(&g.State.Findings, memo.AskedHolds, "") || g.StateChanged
	} else {
		g.StateChanged = memo.AskedHolds.Put(&g.State.Findings, "", holds) || g.StateChanged
	}
}

// followAncestors holds the columns of a child that this connector hides in one of its ancestors, unless the table already has them.
func (g *Gatherer) followAncestors(c *connectors.Change) {
	m, shape := g.Table, cmp.Or(c.After.Shape, c.Before.Shape)
	text, _ := c.Record.Header(hiding.HeaderAncestors)
	if len(text) == 0 || shape == nil || (shape == g.childShape && string(text) == g.ancestors) || !hiding.Guesses(m.Config) {
		return
	}
	g.ancestors = string(text)
	g.childShape = shape

	key := m.Keys
	if len(key) == 0 && c.Key.Shape != nil {
		key = c.Key.Shape.Names
	}

	own, names := hiding.PolicyOf(m.Config, c.Record.Topic), succession.InOrder(shape.Names)
	for topic := range strings.SplitSeq(g.ancestors, ",") {
		for _, hold := range own.Exposed(hiding.PolicyOf(m.Config, topic), succession.Columns(names, names), key) {
			hold.Origin = topic
			hold.Reason = "the connector hides it in the parent table " + topic
			if m.Columns.BySource(hold.Column) < 0 {
				g.Hold(hold)
			}
		}
	}
}

// HeldConflict returns the conflict of a table that cannot go on without its held columns, or nil. Call it after the last Hold.
func (g *Gatherer) HeldConflict() *Conflict {
	m := g.Table
	if len(g.Holds) > 0 || m.Held == nil || len(g.Events) == 0 {
		return nil
	}

	if g.lastAfter != nil {
		m.Columns.Spell(g.lastAfter) // The columns that its last row has added learn their former names.
	}

	holds := m.Held.Holds()
	for _, col := range m.Columns.Source {
		// A keyless table has rows that change but have no key, so all columns together identify a row.
		isNeeded := m.IsKeyless() || slices.Contains(m.Keys, col.Source)
		if !isNeeded || !(m.Columns.IsHeld(col.Source, nil) || m.Held.HasKey(col.Source)) {
			continue
		}
		if !m.Held.HasHold(col.Source) {
			holds = append(holds, hiding.Hold{Column: col.Source, Topic: g.lastTopic})
		}
		return g.waitFor(holds, fmt.Sprintf("cannot go on without %s, which identifies its rows", col.Source))
	}

	for _, name := range slices.Concat(m.Config.SilverSequenceBy, m.Config.SilverPartitionBy) {
		if m.Held.Doubts(name) {
			return g.waitFor(holds, fmt.Sprintf("cannot go on without %s, which orders or partitions its rows", name))
		}
	}

	hasValues := slices.ContainsFunc(m.Columns.Source, func(col evolve.Column) bool { return !m.Columns.IsHeld(col.Source, nil) })
	if len(holds) > 0 && !hasValues {
		return g.waitFor(holds, "has no other columns")
	}
	return nil
}

func (g *Gatherer) waitFor(holds []hiding.Hold, why string) *Conflict {
	m := g.Table
	var steps []string
	if advice := hiding.KeyAdvice(m.Config, m.Keys, holds); advice != "" {
		if m.Snap != nil && m.Snap.NumFiles() > 0 {
			steps = append(steps, hiding.StartAdvice(m.Config))
		}
		steps = append(steps, advice)
	}

	if m.Delta == nil {
		steps = append(steps, "Wait until the table exists before you erase a column.")
	}

	text, repair := hiding.Advice(m.Config, m.Path, m.Keys, holds, steps...)
	return &Conflict{Text: strings.TrimSuffix(text, ".") + ", and the table " + why + ".", Repair: repair, IsHeld: true}
}
