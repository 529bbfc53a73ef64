package source

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/privacy/hiding"
)

// PostgreSQL shows the rows of a *child*, such as a chunk of a hypertable, in the tables from which it inherits. Its log does not, and a
// key need not be unique across children, so each child is a table of its own in the lake. Operators name only the parent when they hide
// something. A child therefore gets the parent's excluded columns, and has the parent as a former name, which brings the masks and erasures
// into play. The database's package leaves out the children of an excluded table.

// traceChildren passes on what is hidden in a table to its children. It runs after the guesses, since facts replace those.
func (r *session) traceChildren(entries []capture.Entry) {
	for _, e := range entries {
		a := r.traced[e.ID]
		for _, parent := range e.InheritsFrom {
			r.excludeAsIn(parent, e, &a)
			for _, f := range r.traced[parent].Former {
				if !f.Lookalike && !f.Released {
					r.inheritName(e.ID, &a, f.Table, f.Topic)
				}
			}

			topic := r.Options.Topic(parent)
			if t := r.tables[parent]; t != nil {
				topic = t.Topic
			}
			r.inheritName(e.ID, &a, parent, topic)
		}

		r.traced[e.ID] = a
	}
}

// excludeAsIn excludes the columns of a child that are excluded in a parent, where they have the same names.
func (r *session) excludeAsIn(parent capture.TableID, child capture.Entry, a *ancestry) {
	theirs := r.traced[parent].Columns // empty if the parent is not selected
	for i, c := range a.Columns {
		wouldStop := slices.Contains(child.Key, c.Name) && r.tables[child.ID].isCaptured()
		if wouldStop || (c.excluded() && !c.Guessed) {
			continue
		}

		k := slices.IndexFunc(theirs, func(p column) bool { return p.Name == c.Name && p.excluded() && !p.Guessed })
		if name := fullName(parent, c.Name); r.Options.Columns.Excludes(name) {
			a.Columns[i] = column{EntryColumn: c.EntryColumn, Former: c.Former, ExcludedAs: name}
		} else if k >= 0 {
			a.Columns[i] = column{EntryColumn: c.EntryColumn, Former: theirs[k].Former, ExcludedAs: theirs[k].ExcludedAs}
		}
	}
}

// inheritName adds a name of a parent to the former names of a child. The child may have had that name itself, before it was renamed.
func (r *session) inheritName(child capture.TableID, a *ancestry, parent capture.TableID, topic string) {
	f := formerName{Topic: topic, Table: parent, Lookalike: true}
	if i := slices.IndexFunc(a.Former, func(own formerName) bool { return own.Topic == topic && !own.Lookalike }); i >= 0 {
		f = a.Former[i]
	}

	own := r.tables[child]
	f.Inherited = true
	f.Released = own != nil && own.inherited(topic).Released
	a.addFormer(f)
}

// inherited returns the former name that stands for a parent with a topic, or the zero value.
func (a *ancestry) inherited(topic string) formerName {
	if i := slices.IndexFunc(a.Former, func(f formerName) bool { return f.Inherited && f.Topic == topic }); i >= 0 {
		return a.Former[i]
	}
	return formerName{}
}

// isCaptured reports whether the source has begun to send a table, which may be nil, and the last poll of the catalog has found it.
func (t *table) isCaptured() bool { return t.isKnown() && !t.Unsent }

// goesOnDespite reports whether a table must not wait for the masks of a former name, since that is only its parent's, and the table is
// already captured or is listed by name.
func (r *session) goesOnDespite(t *table, f formerName) bool {
	return f.Inherited && f.Lookalike && (t.isCaptured() || r.Options.IncludesByName(t.id))
}

// withoutStoppingHolds removes the holds for a parent's masks if the sink could not go on with them, since they identify the rows.
func (t *table) withoutStoppingHolds(needed []hiding.Hold, key []string) []hiding.Hold {
	isInherited := func(h hiding.Hold) bool { return t.inherited(h.Origin).Inherited }
	stops := func(h hiding.Hold) bool { return isInherited(h) && (len(key) == 0 || slices.Contains(key, h.Column)) }
	if slices.ContainsFunc(needed, stops) {
		return slices.DeleteFunc(needed, isInherited)
	}
	return needed
}

// cover reports whether a sink is asked to hold what it hides under a former name.
func (h holds) cover(sink *config.Sink, f formerName) bool {
	return slices.ContainsFunc(h.inSinks[sink.Name], func(hold hiding.Hold) bool { return hold.Origin == f.Topic })
}

// unmaskedChildNotices returns the notices about a child that goes on although a sink shows what it hides in a parent.
func (r *session) unmaskedChildNotices(t *table) (notices []notice.Notice) {
	for _, f := range t.Former {
		if t.Gone || !r.goesOnDespite(t, f) {
			continue
		}

		for _, sink := range r.sinks {
			if settings := t.lostMasks(sink, f); len(settings) > 0 && !t.holds.cover(sink, f) {
				notices = append(notices, notice.Notice{
					Kind:     kindRemains,
					Table:    t.Topic,
					Subject:  f.Topic + " in " + sink.Name,
					Text:     fmt.Sprintf("table %s inherits from %s, but connector %s shows columns that it hides there", t.id, f.Table, sink.Name),
					Repair:   setCommand(sink.Name, settings...),
					Standing: true,
				})
			}
		}
	}

	return notices
}

// publishAncestors passes the values of hiding.HeaderAncestors on to the senders. A child that is listed by name, and goes on with a
// notice, gets none, since the header would stop it in the sink.
func (r *session) publishAncestors() {
	headers := map[string][]byte{}
	for _, t := range r.tables {
		var topics []string
		for _, f := range t.Former {
			if f.Inherited && !f.Released {
				topics = append(topics, f.Topic)
			}
		}

		if len(topics) > 0 && (!r.Options.IncludesByName(t.id) || len(r.unmaskedChildNotices(t)) == 0) {
			headers[t.Topic] = []byte(strings.Join(topics, ","))
		}
	}

	r.ancestorHeaders.Store(&headers)
}

// withAncestors returns the entries, and copies of the children under the names of their parents. A setting for a parent has an effect
// even if only its children are selected.
func withAncestors(entries []capture.Entry) []capture.Entry {
	all := slices.Clip(entries)
	for _, e := range entries {
		for _, parent := range e.InheritsFrom {
			all = append(all, capture.Entry{ID: parent, Columns: e.Columns})
		}
	}
	return all
}

// warnOfChildren returns a warning for each table with children, unless neither it nor any of them is among the entries.
func (r *session) warnOfChildren(entries []capture.Entry) (warnings []capture.Finding) {
	lister, ok := r.db.(capture.InventoryLister)
	if !ok {
		return nil
	}

	isConcerned := map[capture.TableID]bool{}
	selected := map[capture.TableID]int{} // children, by parent
	for _, e := range entries {
		isConcerned[e.ID] = true
		for _, parent := range e.InheritsFrom {
			isConcerned[parent] = true
			selected[parent]++
		}
	}

	children := lister.Inventory().Children
	for _, parent := range slices.SortedFunc(maps.Keys(children), capture.TableID.Compare) {
		if !isConcerned[parent] {
			continue
		}

		text := fmt.Sprintf("other tables inherit from table %s, such as %s, and their rows are not part of that table in the lake. Each "+
			"selected child or TimescaleDB chunk becomes a table of its own (%d of %d are selected). ", parent, children[parent][0],
			selected[parent], len(children[parent]))
		if r.Options.Excludes(parent) {
			text += "The parent is excluded, so new children are left out. Exclude the others too, or stop excluding the parent"
		} else {
			text += "Select the children that you need, query them with UNION ALL, and dismiss the notice. To leave all out, exclude the parent " +
				"and the children that are already copied"
		}

		warnings = append(warnings, capture.Finding{Table: parent, Warning: true, SparesDebezium: true, Text: text})
	}

	return warnings
}
