package source

import (
	"cmp"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
)

// Masks and column lists hide values by name, so a migration could expose them under a new name. Each poll of the catalog therefore relates
// its tables and columns to those of the previous poll. In doubt it assumes a relation: a wrong guess makes a table wait for an operator,
// while a missed one would put hidden values into the lake.

// ancestry is the part of a table's progress by which the table and its columns are recognized under other names. Its slices are replaced,
// and never changed.
type ancestry struct {
	// Identity and Columns are those of the table's last capture.Entry.
	Identity string   `json:"identity,omitempty"`
	Columns  []column `json:"columns,omitempty"`
	// LostExcluded means that an excluded column was dropped. The log may still have its values, under any name.
	LostExcluded bool `json:"lost_excluded,omitempty"`
	// Dropped has the names of the last maxDropped such columns. The lake may have values from before they were excluded.
	Dropped []string `json:"dropped,omitempty"`
	// Partitions is that of the table's last capture.Entry. A partition that is detached has the table's rows.
	Partitions []string `json:"partitions,omitempty"`
	// Parents has the topics of the tables of which this one is or was a partition.
	Parents []string `json:"parents,omitempty"`
	// Former has the names that the table had, or may have had.
	Former []formerName `json:"former,omitempty"`
	// Erased has the columns and members that were erased under those names. Unchecked means that there may be more.
	Erased    []string `json:"erased,omitempty"`
	Unchecked bool     `json:"unchecked,omitempty"`

	// suspects has the columns that suspectGenerated has found since that entry.
	suspects []string
}

type column struct {
	capture.EntryColumn
	// ExcludedAs is the present or former SCHEMA.TABLE.COLUMN by which the column lists hide the column, or empty.
	ExcludedAs string `json:"excluded_as,omitempty"`
	// Guessed means that ExcludedAs may be the name of another column, and that the list has never matched this one.
	Guessed bool `json:"guessed,omitempty"`
	// ListedAs is the SCHEMA.TABLE.COLUMN by which the exclude list has confirmed such a guess, or empty.
	ListedAs string `json:"listed_as,omitempty"`
	// Former has the names that the column had, or may have had. A mask may still have one of them when the table is renamed.
	Former []string `json:"former,omitempty"`
	// Omitted means that column.include.list leaves the column out. If it gets a name that the list matches, that name is Guessed.
	Omitted bool `json:"omitted,omitempty"`
	// Approved means that the sinks want the column although it may have erased values.
	Approved bool `json:"approved,omitempty"`
	// Input is a hidden column from which this one is generated, or empty.
	Input string `json:"input,omitempty"`
}

func (c column) excluded() bool { return c.ExcludedAs != "" }

// hidden reports whether one of the column lists keeps the column out of the lake.
func (c column) hidden() bool { return c.excluded() || c.Omitted }

type formerName struct {
	Topic string `json:"topic"`
	// Certain means that the database has identified the table, and that no other table has taken the topic since.
	Certain bool `json:"certain,omitempty"`
	// Lookalike means that a table with that name still existed or had another identity, and that only the columns suggest a rename.
	Lookalike bool `json:"lookalike,omitempty"`
	// Went and Came are the columns that the table lost and gained along with the name.
	Went []string `json:"went,omitempty"`
	Came []string `json:"came,omitempty"`
	// Released means that the table does not need the masks of that topic.
	Released bool `json:"released,omitempty"`
	// Table is the name in the database. Earlier releases did not store it.
	Table capture.TableID `json:"table,omitzero"`
	// Excluded means that an exclude list left the table out while it had that name.
	Excluded bool `json:"excluded,omitempty"`
	// Inherited means that the table is or was a child of the one with that name. This is a fact, even if Lookalike is set.
	Inherited bool `json:"inherited,omitempty"`
}

// maxFormerNames limits the names that a table or a column remembers.
const maxFormerNames = 64

func (a *ancestry) names() []string {
	names := make([]string, len(a.Columns))
	for i, c := range a.Columns {
		names[i] = c.Name
	}
	return names
}

func fullName(id capture.TableID, column string) string { return id.String() + "." + column }

// without returns the names that others lacks.
func without(names, others []string) (rest []string) {
	for _, name := range names {
		if !slices.Contains(others, name) {
			rest = append(rest, name)
		}
	}
	return rest
}

// evidence returns what is known about the table for comparisons.
func (a *ancestry) evidence() succession.Table {
	t := succession.Table{Identity: a.Identity, Columns: make([]succession.Column, len(a.Columns)), Ordered: true}
	for i, c := range a.Columns {
		t.Columns[i] = succession.Column{Name: c.Name, Number: c.Number}
	}
	return t
}

// observed is like evidence for a comparison of whole tables. id is the table's name.
func (a *ancestry) observed(id capture.TableID) succession.Observed {
	return succession.Observed{Name: id.Name, Identity: a.Identity, Columns: a.names()}
}

// trace returns the ancestry of an entry. listed has all selected tables of the catalog, and excluded those that the lists exclude.
func (r *session) trace(e capture.Entry, listed map[capture.TableID]bool, excluded excludedTables) ancestry {
	a := ancestry{Identity: e.Identity, Partitions: e.Partitions}
	for _, c := range e.Columns {
		a.Columns = append(a.Columns, column{EntryColumn: c})
	}

	// A table inherits from the one that had its name even if its identity has changed, since a migration may have copied the rows. Its
	// former names are then no longer certain.
	own := r.tables[e.ID]
	if own != nil {
		for _, f := range own.Former {
			f.Certain = f.Certain && own.Identity == e.Identity
			a.Former = append(a.Former, f)
		}
		a.addParents(own.Parents)
		a.inheritColumnNames(own)
		a.inheritExclusions(own, true, r.Options.Columns)
	}

	// Notices name the last former name, so of several tables that look alike, that with the most similar name comes last.
	predecessors := r.predecessors(e.ID, &a, listed)
	slices.SortStableFunc(predecessors, func(x, y *table) int { return nameDistance(y.id, e.ID) - nameDistance(x.id, e.ID) })

	for _, t := range predecessors {
		identified := a.Identity != "" && a.Identity == t.Identity
		if identified {
			a.addParents(t.Parents)
		}
		a.inheritExclusions(t, identified || slices.Contains(t.Partitions, a.Identity), r.Options.Columns)
		a.inheritColumnNames(t)
		// If the database gives the two tables different identities, or both still exist, only their columns suggest a rename.
		a.inheritNames(t, !identified && (a.Identity != "" || listed[t.id]))
	}

	for _, id := range r.excludedPredecessors(e.ID, &a, listed, excluded) {
		a.addFormer(formerName{Topic: r.Options.Topic(id), Table: id, Excluded: true, Lookalike: true})
	}
	// This comes last, because what the lists say about a present name replaces a guess.
	a.applyLists(e, r.Options.Columns)
	return a
}

// nameDistance returns how much the names of two tables differ.
func nameDistance(a, b capture.TableID) int { return spelling.Distance(a.String(), b.String()) }

// applyLists marks the columns that the lists hide under their present names.
func (a *ancestry) applyLists(e capture.Entry, lists capture.List) {
	// An include list that has no column of a table says nothing about it, like one that omits the table.
	selective := slices.ContainsFunc(a.Columns, func(c column) bool { return lists.Matches(fullName(e.ID, c.Name)) })
	for i, c := range a.Columns {
		switch name := fullName(e.ID, c.Name); {
		case lists.Excludes(name):
			a.Columns[i].ExcludedAs = cmp.Or(c.ExcludedAs, name)
			a.Columns[i].Guessed = false
			if c.Guessed && c.ExcludedAs != name {
				a.Columns[i].ListedAs = name
			}
		case !lists.Matches(name): // a key is stored all the same
			a.Columns[i] = column{EntryColumn: c.EntryColumn, Former: c.Former, Omitted: selective && !slices.Contains(e.Key, c.Name)}
		}
	}
}

// traceCopies relates the new tables without a past to the protected ones that have the same columns now. trace knows only the columns
// of the previous poll, and a migration may have come between that and the copy.
func (r *session) traceCopies(entries []capture.Entry) {
	var originals []*table
	for _, e := range entries {
		a := r.traced[e.ID]
		if r.protected[e.ID] || slices.ContainsFunc(a.Former, func(f formerName) bool { return r.protected[f.Table] }) {
			originals = append(originals, &table{id: e.ID, Topic: r.Options.Topic(e.ID), ancestry: a})
		}
	}

	for _, e := range entries {
		a := r.traced[e.ID]
		if r.tables[e.ID].isKnown() || len(a.Former) > 0 {
			continue
		}

		for _, t := range originals {
			if succession.SameTable(t.evidence(), a.evidence()) != succession.SameColumns {
				t = cmp.Or(r.betweenRenames(t, a.names()), r.extractedPart(t, e))
			}
			if t != nil && t.id != e.ID {
				a.inheritExclusions(t, false, r.Options.Columns)
				a.inheritColumnNames(t)
				a.inheritNames(t, true)
			}
		}

		a.applyLists(e, r.Options.Columns)
		r.traced[e.ID] = a
	}
}

// betweenRenames returns a table with other names for its columns if it may have had those since the previous poll, or nil. A column that
// has been renamed in that time may have had any name in between, and a copy would have kept it.
func (r *session) betweenRenames(t *table, names []string) *table {
	previous := r.tables[t.id]
	if previous == nil || len(names) == 0 || len(names) != len(t.Columns) { // collections have no columns
		return nil
	}

	between := &table{id: t.id, tableState: t.tableState}
	between.Columns = slices.Clone(t.Columns)
	for i, c := range t.Columns {
		if c.Name == names[i] {
			continue
		}
		isJustRenamed := len(c.Former) > 0 && !slices.Contains(previous.names(), c.Name)
		if !isJustRenamed {
			return nil
		}
		between.Columns[i].Name = names[i]
		between.Columns[i].Former = append(slices.Clip(c.Former), c.Name)
	}

	return between
}

// extractedPart returns a table reduced to the columns of an entry if that looks like the result of CREATE TABLE AS SELECT, or nil. Such
// an entry has a hidden column of the table, at least one more of its columns, and no others. A table with a key was designed, and may
// share a few names with another by chance, so its name must be similar too.
func (r *session) extractedPart(t *table, e capture.Entry) *table {
	isDesigned := len(e.Key) > 0 && !succession.SimilarNames(t.id.Name, e.ID.Name)
	if isDesigned || len(e.Columns) < 2 {
		return nil
	}

	part := &table{id: t.id, tableState: t.tableState}
	part.Columns = nil
	for _, c := range e.Columns {
		i := slices.IndexFunc(t.Columns, func(own column) bool { return own.Name == c.Name })
		if i < 0 {
			return nil
		}
		part.Columns = append(part.Columns, t.Columns[i])
	}

	if !slices.ContainsFunc(part.Columns, func(c column) bool { return r.hidesColumn(t.Topic, c) }) {
		return nil
	}
	return part
}

// hidesColumn reports whether the source, a sink or an erasure hides a column of the table with a topic.
func (r *session) hidesColumn(topic string, c column) bool {
	hides := func(sink *config.Sink) bool {
		included := hiding.Included(sink, topic)
		isOmitted := sink.Reads(topic) && len(included) > 0 && spelling.Index(included, c.Name) < 0
		return isOmitted || spelling.Index(touchedBy(sink, topic), c.Name) >= 0
	}
	return c.hidden() || slices.ContainsFunc(r.sinks, hides) || r.erasures.cover(topic, c.Name)
}

// isKnown reports whether the last poll of the catalog has found a table, which may be nil.
func (t *table) isKnown() bool { return t != nil && !t.unlisted && t.wasListed() }

// predecessors returns the tables whose rows the one that a describes may have. id is its name.
func (r *session) predecessors(id capture.TableID, a *ancestry, listed map[capture.TableID]bool) (found []*table) {
	own := r.tables[id]
	known := own.isKnown()
	if known && a.Identity != "" && own.Identity == a.Identity {
		return nil
	}

	// Without identities, a table that was there before can only have been replaced by one that has just disappeared.
	candidates := r.vanished
	if !known || a.Identity != "" {
		candidates = slices.Collect(maps.Values(r.tables))
	}

	var lookalikes []*table
	for _, t := range candidates {
		hasLeftSelection := known && a.Identity == "" && !r.Options.Wants(t.id)
		if t == own || hasLeftSelection {
			continue
		}

		evidence := succession.Evidence{
			Old:          t.observed(t.id),
			Now:          a.observed(id),
			Fate:         succession.Remains,
			Protected:    r.protected[t.id],
			WasPartition: slices.Contains(t.Partitions, a.Identity),
			Existed:      known,
			Reshaped:     known && !slices.Equal(own.names(), a.names()),
		}

		if slices.Contains(r.vanished, t) {
			evidence.Fate = succession.Vanished
		} else if !listed[t.id] {
			evidence.Fate = succession.Unlisted
		}

		switch evidence.Judge().Kinship {
		case succession.Continues:
			found = append(found, t)
		case succession.Resembles:
			lookalikes = append(lookalikes, t)
		case succession.Strangers:
		}
	}

	// A resemblance counts only if the database has not identified a predecessor.
	if len(found) == 0 {
		found = lookalikes
	}
	slices.SortFunc(found, func(a, b *table) int { return a.id.Compare(b.id) })
	return found
}

// noteReusedNames records which former names of a table belong to listed tables again.
func (r *session) noteReusedNames(t *table, listed map[capture.TableID]bool) {
	for i, f := range t.Former {
		if f.Certain && listed[r.topics[collisionKey(f.Topic)]] {
			t.Former = slices.Clone(t.Former)
			t.Former[i].Certain = false
			r.dirty[t.id] = true
		}
	}
}

// wasListed reports whether the last poll of the catalog has found the table.
func (t *table) wasListed() bool { return !t.Gone || t.Absence == absentSkipped }

// inheritExclusions excludes the columns that were excluded in a table, or may have been. certain means that it is the same table.
func (a *ancestry) inheritExclusions(from *table, certain bool, lists capture.List) {
	a.LostExcluded = a.LostExcluded || from.LostExcluded
	if certain {
		a.addDropped(from.Dropped...)
	}

	var successors succession.Mapping
	for i, old := range from.Columns {
		// An inherited exclusion lasts only while the lists hide the name that caused it. Otherwise the column is judged by its own old name.
		if !old.excluded() || lists.Matches(old.ExcludedAs) {
			old = column{EntryColumn: old.EntryColumn, ExcludedAs: fullName(from.id, old.Name), Omitted: old.Omitted}
		}
		// An operator has chosen another candidate. Without one, the list may just have been restored from an older file.
		if old.leftList(lists) && from.listsAlternative(old, lists) {
			continue
		}

		// Only a person can say whether an include list that matches a new name is meant to show the old values.
		omitted := !lists.Excludes(old.ExcludedAs)
		if lists.Matches(old.ExcludedAs) || (omitted && !old.Omitted && !old.Guessed) {
			continue
		}
		if successors == nil {
			successors = succession.Columns(from.evidence(), a.evidence())
		}

		s := successors[i]
		for k := range a.Columns {
			c := &a.Columns[k]
			// Every column that may have the values is excluded. A guess never replaces an exclusion that is certain.
			if s.MayBe(c.Name) && (!c.excluded() || c.Guessed) {
				c.ExcludedAs = old.ExcludedAs
				c.Guessed = omitted || old.Guessed || c.Name != s.Now || !certain
				c.ListedAs = ""
				if !c.Guessed {
					c.ListedAs = old.ListedAs
				}
			}
		}

		a.LostExcluded = a.LostExcluded || s.Now == ""
		if certain && s.Now == "" && !old.Guessed {
			a.addDropped(old.Name)
		}
	}
}

// maxDropped limits ancestry.Dropped.
const maxDropped = 64

func (a *ancestry) addDropped(names ...string) {
	a.Dropped = append(slices.Clip(a.Dropped), without(names, a.Dropped)...)
	a.Dropped = a.Dropped[max(0, len(a.Dropped)-maxDropped):]
}

// leftList reports whether the exclude list has lost the name that confirmed a guess, and still has the column that was guessed.
func (c column) leftList(lists capture.List) bool {
	return c.ListedAs != "" && lists.Matches(c.ListedAs) && lists.Excludes(c.ExcludedAs)
}

// listsAlternative reports whether the exclude list has another column that was guessed, after the same migration, to be the same one as c.
func (a *ancestry) listsAlternative(c column, lists capture.List) bool {
	return slices.ContainsFunc(a.Columns, func(other column) bool {
		isAlternative := other.ExcludedAs == c.ExcludedAs && slices.Equal(other.Former, c.Former)
		return isAlternative && other.ListedAs != "" && lists.Excludes(other.ListedAs)
	})
}

// inheritColumnNames gives each column the names that it had in a table, or may have had.
func (a *ancestry) inheritColumnNames(from *table) {
	renamed := !slices.Equal(from.names(), a.names())
	var successors succession.Mapping
	for i, old := range from.Columns {
		if !renamed && len(old.Former) == 0 {
			continue
		}
		if successors == nil {
			successors = succession.Columns(from.evidence(), a.evidence())
		}

		for k := range a.Columns {
			c := &a.Columns[k]
			if successors[i].MayBe(c.Name) {
				names := without(append(slices.Clone(old.Former), old.Name), []string{c.Name})
				c.Former = append(without(c.Former, names), names...)
				c.Former = c.Former[max(0, len(c.Former)-maxFormerNames):]
			}
		}
	}
}

// inheritNames adds the name of a table, and its former ones.
func (a *ancestry) inheritNames(from *table, lookalike bool) {
	went, came := without(from.names(), a.names()), without(a.names(), from.names())
	// A database that was restored from a dump may have given the identity to another table.
	certain := a.Identity != "" && a.Identity == from.Identity && (len(went) == 0 || 2*len(went) < len(from.Columns))
	for _, f := range append(slices.Clone(from.Former), formerName{Topic: from.Topic, Table: from.id, Certain: true}) {
		f.Certain = f.Certain && certain
		f.Lookalike = f.Lookalike || lookalike
		f.Inherited = f.Inherited && !lookalike
		f.Went = append(without(f.Went, went), went...)
		f.Came = append(without(f.Came, came), came...)
		a.addFormer(f)
	}
}

func (a *ancestry) addFormer(f formerName) {
	a.Former = append(slices.DeleteFunc(a.Former, func(o formerName) bool { return o.Topic == f.Topic }), f)
	a.Former = a.Former[max(0, len(a.Former)-maxFormerNames):]
}
