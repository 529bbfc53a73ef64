// Package drift finds out how the columns of a source have changed. Events do not announce that, so it compares the shapes of a merge's
// rows with the columns that the source had last, which it keeps in the table's state.
//
// The rows of a database or of a schema have all columns, so one that is missing was dropped. Documents may lack any field: there only a
// field that all documents had so far can have been renamed. MongoDB has no renames to find, since each document keeps its own fields
// until an event changes them. Neither have the events of an application, whose types have different fields.
// Shapes are ordered by the time of their events, because a partition that lags brings old ones late.
package drift

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Kind is a kind of Change.
type Kind uint8

// The kinds. From and To are those of Change.
const (
	Added    Kind = iota // in the place of From, if there is weak evidence of that
	Dropped              // newer rows lack the column
	Retyped              // from the type From to To
	Renamed              // from the name From to To, by an alias or in case only
	Replaced             // the column From went as this one came, with the same type
	Returned             // a field is back, so it was not replaced
)

// Change is a change of one column.
type Change struct {
	Kind Kind
	// Column is the source name.
	Column   string
	From, To string
	// Declared is what the source says about a column that is added.
	Declared connectors.Declaration
	// Filled reports whether the older rows get their values of a new column without further ado: it came with a complete snapshot, or
	// from one of Sluice's sources, which copy a table again if they must.
	Filled bool
	// Again reports whether an added column has the name of one that was dropped.
	Again bool
	// First is the oldest event of the merge that shows the change. It is nil if only values have shown it.
	First *connectors.Change
}

// maxColumns limits the fields of documents that are remembered.
const maxColumns = 2048

type source struct {
	Version int `json:"version"`
	// Settings identifies the configuration that shaped the rows.
	Settings uint32 `json:"settings"`
	// Us is the time of the first event with these columns.
	Us      int64    `json:"us"`
	Columns []column `json:"columns"`
	// EventType is the name of the records' type in a schema registry. SeveralTypes means that the topic has had another one too.
	EventType    string `json:"event_type,omitempty"`
	SeveralTypes bool   `json:"several_types,omitempty"`
}

type column struct {
	Name string `json:"n"`
	// Type is the declared type, and Stored the one in the table. Either may be unknown.
	Type   string `json:"t,omitempty"`
	Stored string `json:"s,omitempty"`
	Gone   bool   `json:"gone,omitempty"`
	// Lost reports whether the source has dropped or renamed the column. Gone also holds for a field that only some documents have.
	Lost bool `json:"lost,omitempty"`
	// Was lists the former types and the other names, each followed by a newline. They are no news when they come again.
	Was string `json:"was,omitempty"`
}

func (c *column) typ() string {
	if c.Stored != "" && c.Type == "" {
		return c.Stored
	}
	return c.Type
}

func (c *column) had(what string) bool { return strings.Contains("\n"+c.Was, "\n"+what+"\n") }

// first records a type or a name, and reports whether it is new.
func (c *column) first(what string) bool {
	if c.had(what) {
		return false
	}
	c.Was += what + "\n"
	return true
}

// Tracker follows the columns of one table's source. The zero value is ready.
type Tracker struct {
	cache memo.Cache[source]
}

func (t *Tracker) load(l mergestate.Findings) (source, bool) {
	s := t.cache.Get(l, memo.SourceColumns)
	s.Columns = slices.Clone(s.Columns)
	return s, s.Version == 1
}

// DeclaredType returns the type that the source has last declared for a column, or "".
func (t *Tracker) DeclaredType(l mergestate.Findings, name string) string {
	s, _ := t.load(l)
	if c := s.column(name); c != nil {
		return c.Type
	}
	return ""
}

// Lost returns the source names of the columns that the source has dropped or renamed.
func Lost(l mergestate.Findings) (names []string) {
	s, _ := new(Tracker).load(l)
	for _, c := range s.Columns {
		if c.Lost && c.Gone {
			names = append(names, c.Name)
		}
	}
	return names
}

// Outdated returns the columns that the source has dropped or renamed, and those whose new type the table has not adopted.
func (t *Tracker) Outdated(l mergestate.Findings) (names []string) {
	s, _ := t.load(l)
	for _, c := range s.Columns {
		isRetyped := c.Type != "" && c.Type != c.Stored && c.had(c.Type)
		if isRetyped || (c.Lost && c.Gone) {
			names = append(names, c.Name)
		}
	}
	return names
}

func (s *source) column(name string) *column {
	if i := slices.IndexFunc(s.Columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return &s.Columns[i]
	}
	return nil
}

// settingsOf returns source.Settings.
func settingsOf(c *config.Sink) uint32 {
	lists := hiding.ListsOf(c)
	return crc32.ChecksumIEEE(fmt.Append(nil, c.Transforms, c.Predicates, c.SilverColumnsComputed, lists.Masked, lists.Included,
		lists.Excluded, c.SilverMongoFlatten, c.Raw[smt.TypesKey], c.Raw[smt.RenamesKey], c.Format))
}

// Follow returns the changes that the gathered rows show, and records the result in the state of w. fresh reports whether the result
// differs from the record so far.
func (t *Tracker) Follow(w *gather.Gatherer) (changes []Change, fresh bool) {
	m := w.Table
	sightings := slices.DeleteFunc(w.Sightings(), func(s gather.Sighting) bool {
		m.Columns.Spell(s.Change.After.Shape) // columns that the merge has added learn their aliases
		return s.Change.Omitted != connectors.OmittedGone && !unwrapped(s.Change)
	})
	if len(sightings) == 0 || m.Config.Format == "events" { // a store's model changes on purpose
		return nil, false
	}

	s, known := t.load(w.State.Findings)
	settings := settingsOf(m.Config)
	if !known {
		s = (source{Version: 1, Settings: settings})
		if m.Snap != nil && m.Snap.NumFiles() > 0 {
			s.Columns = storedColumns(w, sightings[0])
			memo.SourceColumns.Put(&m.State.Findings, "", s) // the columns may be committed before the rows
		}
	}

	f := follower{source: &s, cols: m.Columns, config: m.Config, all: sightings, creates: len(s.Columns) == 0, several: w.SeveralSources()}
	before, knownType := slices.Clone(s.Columns), s.EventType
	s.noteEventTypes(sightings)

	for _, x := range sightings {
		earlier := len(f.changes)
		f.compare(x)
		for i := earlier; i < len(f.changes); i++ {
			f.changes[i].First = x.Change
		}
	}

	f.compareStored()
	if unwrapped(sightings[0].Change) { // the advice about other changes assumes that silver has read the envelopes
		f.changes = slices.DeleteFunc(f.changes, func(c Change) bool { return c.Kind != Replaced && c.Kind != Returned })
	}
	if s.Settings != settings { // the user knows about these
		f.changes = slices.DeleteFunc(f.changes, func(c Change) bool { return c.Kind != Replaced })
	} else if known && slices.Equal(before, s.Columns) && s.EventType == knownType {
		return f.changes, false
	}

	s.Settings = settings
	w.StateChanged = memo.SourceColumns.Put(&w.State.Findings, "", s) || w.StateChanged
	return f.changes, true
}

// storedColumns returns the columns of a table that has no record of its source. Those that the first shape lacks count as dropped long
// ago, unless it also brings a new one.
func storedColumns(w *gather.Gatherer, first gather.Sighting) (out []column) {
	cols := w.Table.Columns
	shape, stored := cols.Spell(first.Change.After.Shape), len(w.Table.Snap.Schema().Fields)
	adds := slices.ContainsFunc(cols.Source, func(c evolve.Column) bool { return c.At >= stored && shape.Index(c.Source) >= 0 })
	for _, c := range cols.Source {
		if c.At < stored && c.Source != lakeformat.ColShard {
			out = append(out, column{Name: c.Source, Stored: c.Type.String(), Gone: shape.Index(c.Source) < 0 && !(adds && whole(first.Change))})
		}
	}

	for _, name := range shape.Names {
		if cols.BySource(name) < 0 { // it has only been NULL
			out = append(out, column{Name: name})
		}
	}
	return out
}

// whole reports whether the row of c has all columns that its source has.
func whole(c *connectors.Change) bool {
	return cdc.Relational(c.Source) || (c.After.Shape.Types != nil && !cdc.FromMongoDB(c))
}

// unwrapped reports whether DebeziumTransform has taken the row of c from its envelope.
func unwrapped(c *connectors.Change) bool { return c.Source != nil && c.Source.Connector == "debezium" }

// filled returns Change.Filled for a column that c brings.
func filled(c *connectors.Change) bool {
	return c.Snapshot.InitialSnapshot() || logpos.Is(string(c.Position))
}

// follower compares the shapes of one merge.
type follower struct {
	*source
	cols    *evolve.Columns
	config  *config.Sink
	shape   *connectors.Shape // the one that is being compared
	all     []gather.Sighting
	creates bool // the merge brings the first rows
	several bool // several source tables feed the table
	changes []Change

	// at has the index in Columns of each name, and inShape says which columns the shape has. Both cover the columns of earlier shapes.
	at      map[string]int
	inShape []bool
}

// beginShape prepares at and inShape for the next shape. It indexes only the new columns, since almost every event may have its own shape.
func (f *follower) beginShape() {
	if f.at == nil {
		f.at = make(map[string]int, len(f.Columns))
	}

	clear(f.inShape)
	for k := len(f.inShape); k < len(f.Columns); k++ {
		f.at[f.Columns[k].Name] = k
		f.inShape = append(f.inShape, false)
	}
}

// whole reports whether the row of c has all columns that the table's source has.
func (f *follower) whole(c *connectors.Change) bool { return whole(c) && !f.SeveralTypes }

// own reports whether a column is a period of silver.partition.by, and so not one of the source.
func (f *follower) own(name string) bool {
	return slices.Contains(f.config.SilverPartitionBy, name) && !strings.Contains(f.config.Raw["silver.partition.by"], name)
}

// converted reports whether a setting gives a column its type. Under another name it has that of the source.
func (f *follower) converted(name string) bool {
	types := f.config.ColumnTypes()
	return f.cols.Calls(hiding.ListsOf(f.config).Masked, name, nil) || slices.ContainsFunc(types, func(t smt.ColumnType) bool {
		return strings.EqualFold(t.Column[strings.LastIndexByte(t.Column, '/')+1:], name)
	})
}

// report adds a change, unless it concerns only columns that the table leaves out.
func (f *follower) report(c Change) {
	if f.cols.Wants(c.Column, f.shape) || (c.Kind == Replaced && f.cols.Wants(c.From, f.shape)) {
		f.changes = append(f.changes, c)
	}
}

func (f *follower) compare(x gather.Sighting) {
	raw, isWhole := x.Change.After.Shape, f.whole(x.Change)
	shape := f.cols.Spell(raw)
	first := len(f.Columns) == 0
	newer := x.FirstUs >= f.Us
	f.shape = shape
	f.beginShape()

	var came, went []int // indexes in f.Columns
	count := len(f.changes)

	for i, name := range shape.Names {
		k, known := f.at[name]
		known = known && !f.inShape[k]
		if known {
			f.inShape[k] = true
		}
		if f.own(name) || (!known && len(f.Columns) >= maxColumns) {
			continue
		}

		typ := ""
		if isWhole && shape.Types != nil && shape.Types[i].Kind != schema.Void {
			typ = shape.Types[i].String()
		}
		if !known {
			k, came = len(f.Columns), append(came, len(f.Columns))
			f.Columns = append(f.Columns, column{Name: strings.Clone(name), Type: typ, Stored: f.stored(name), Gone: !first && (!newer || !isWhole)})
		}

		c := &f.Columns[k]
		if raw.Names[i] != name && c.first(raw.Names[i]) && known && newer && isWhole {
			f.report(Change{Kind: Renamed, Column: c.Name, From: c.Name, To: strings.Clone(raw.Names[i])})
		}
		if !known || !newer {
			continue
		}

		if typ != "" && typ != c.Type && (c.Type == "" || c.first(typ)) {
			if c.Type != "" {
				c.first(c.Type)
				f.report(Change{Kind: Retyped, Column: c.Name, From: c.Type, To: typ})
			}
			c.Type = typ
		}

		c.Lost = c.Lost && x.FirstUs <= f.Us
		if c.Gone && !isWhole {
			f.report(Change{Kind: Returned, Column: c.Name})
		} else if c.Gone && cdc.Relational(x.Change.Source) && !f.several && x.FirstUs > f.Us {
			c.Gone = false
			f.report(Change{Kind: Added, Column: c.Name, Again: true, Filled: filled(x.Change)})
		}
	}

	for k, isInShape := range f.inShape {
		if c := &f.Columns[k]; !isInShape && !c.Gone && f.at[c.Name] == k && !f.own(c.Name) {
			went = append(went, k)
		}
	}

	if !first {
		f.explain(x, shape, came, went)
	}
	if newer && (first || len(came)+len(went) > 0 || (len(f.changes) > count && isWhole)) {
		f.Us = x.FirstUs
	}
}

// explain reports the columns that a shape has brought, and those that it lacks.
func (f *follower) explain(x gather.Sighting, shape *connectors.Shape, came, went []int) {
	isWhole, newer := f.whole(x.Change), x.FirstUs >= f.Us
	quiet := !isWhole && (f.creates || x.Change.Op == connectors.Read) // documents are still showing which fields there are
	for _, k := range went {
		f.Columns[k].Gone, f.Columns[k].Lost = newer || !isWhole, newer && isWhole && !f.several
	}
	var renames map[string]string
	advises := mayRename(x.Change)

	// Without a sign of a database, the evidence is too weak to advise joining two columns, but it is enough to warn about a mask.
	warns := !advises && len(came) == len(went) && x.Change.Source != nil && x.Change.Source.Connector == "unknown"
	if !f.SeveralTypes && (advises || warns) && len(went) > 0 {
		renames = succession.Columns(f.table(went), f.table(came)).LikelyRenames(func(old, now string) bool {
			o, c := f.column(old), f.column(now)
			return f.sameType(o, c) && (isWhole || (newer && c.typ() != "" && !f.seenAfter(old, x.FirstUs)))
		})
	}

	for _, k := range came {
		c := &f.Columns[k]
		switch {
		case quiet:
		case advises && renames[c.Name] != "":
			from, to := renames[c.Name], c.Name
			went = slices.DeleteFunc(went, func(old int) bool { return f.Columns[old].Name == from })
			if !newer {
				from, to = to, from
			}

			f.report(Change{
				Kind:   Replaced,
				Column: to,
				From:   from,
				Filled: filled(x.Change) && (newer || logpos.Is(string(x.Change.Position))),
			})
		case newer || !isWhole:
			f.report(Change{Kind: Added, Column: c.Name, From: renames[c.Name], Declared: shape.Declared[c.Name], Filled: filled(x.Change)})
		default:
			f.report(Change{Kind: Dropped, Column: c.Name})
		}
	}

	for _, k := range went {
		if isWhole && newer {
			f.report(Change{Kind: Dropped, Column: f.Columns[k].Name})
		}
	}
}

// mayRename reports whether a field that takes the place of another in the row of c is evidence of a rename. It is not if the topic may
// carry events of several types: those of an outbox, and records that have no schema and show no sign of a database.
func mayRename(c *connectors.Change) bool {
	if c.Source == nil {
		return whole(c)
	}
	fromDatabase := c.Source.DB != "" || c.Source.Schema != "" || c.Position != "" || unwrapped(c)
	return (whole(c) || fromDatabase) && c.Source.Connector != "outbox" && !cdc.FromMongoDB(c)
}

// table returns the columns with some indexes.
func (f *follower) table(indexes []int) (t succession.Table) {
	for _, k := range indexes {
		t.Columns = append(t.Columns, succession.Column{Name: f.Columns[k].Name})
	}
	return t
}

// sameType reports whether the types of two columns allow that one was renamed to the other.
func (f *follower) sameType(old, now *column) bool {
	unknown := old.typ() == "" || now.typ() == "" || f.converted(old.Name)
	return unknown || old.typ() == now.typ() || (old.Stored == now.Stored && old.Stored != "")
}

// seenAfter reports whether a row of the merge that is newer than us has a column.
func (f *follower) seenAfter(name string, us int64) bool {
	return slices.ContainsFunc(f.all, func(x gather.Sighting) bool {
		return x.LastUs > us && f.cols.Spell(x.Change.After.Shape).Index(name) >= 0
	})
}

func (f *follower) stored(name string) string {
	if k := f.cols.BySource(name); k >= 0 {
		return f.cols.Source[k].Type.String()
	}
	return ""
}

// compareStored reports the columns that have been widened for values without a declared type.
func (f *follower) compareStored() {
	for i := range f.Columns {
		c := &f.Columns[i]
		now := f.stored(c.Name)
		if now == c.Stored {
			continue
		}

		if c.Stored != "" && now != "" &&
			!slices.ContainsFunc(f.changes, func(x Change) bool { return x.Kind == Retyped && x.Column == c.Name }) {
			complete := now == "string" && cdc.IsDocument(f.shape) // the column still has all values, so nobody needs to act
			f.report(Change{Kind: Retyped, Column: c.Name, From: c.Stored, To: now, Filled: complete})
		}

		c.Stored = now
	}
}
