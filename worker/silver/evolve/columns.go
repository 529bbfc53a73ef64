package evolve

import (
	"slices"
	"strconv"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/uuidv5"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// Values of schema.evolution.{add,widen,drop,type}.
const (
	Evolve = "evolve"
	Ignore = "ignore"
	Reject = "reject"
)

// MetaName is the field metadata key for a column's source name. It is set if the names differ, and always under column
// mapping, where anyone may rename columns.
const MetaName = lakeformat.ColumnName

// MetaForm is the field metadata key for how the source encodes the values when it sends no schema (connectors.Shape.Forms).
const MetaForm = lakeformat.ColumnForm

// Policy says how each kind of source schema change is handled. An empty string means Evolve.
type Policy struct {
	// Add: a column appears. Ignore leaves it out of silver.
	Add string
	// Widen: a column's type grows. Ignore keeps the type and rescues what does not fit.
	Widen string
	// Drop: an event does not mention a column of the table. Evolve writes NULL; Ignore carries the last value over.
	Drop string
	// Type: a value's type is incompatible with its column's. Evolve may change the type (Columns.Retypes), and Ignore rescues the value.
	Type string
	// Include and Exclude name source columns; an empty Include means all.
	Include, Exclude []string
	// IncludedMembers has those of Include that may be paths of nested members.
	IncludedMembers []string
	// Held has the columns that are left out until an operator has decided. It may be nil.
	Held *hiding.Held
	// Identity, if set, reports whether a column identifies rows. Such columns are always kept.
	Identity func(source string) bool
	// IsKey, if set, reports whether a column is in the table's key.
	IsKey func(source string) bool
	// Partition lists the source columns that the table is partitioned by.
	Partition []string
	// Named lists the columns that settings know by one name only. They keep it as their source name when it becomes an alias.
	Named []string
	// CarryAbsent reports whether the source omits unchanged columns, whose values are then carried over.
	CarryAbsent bool
	// MayWiden, if set, reports whether a column may be widened now. Otherwise that is deferred (MetaWiden).
	MayWiden func(from, to schema.Type) bool
	// MustDefer, if set, reports whether any widening of a source column is deferred, whatever MayWiden says.
	MustDefer func(source string, from schema.Type) bool
	// MaxColumns is the number of columns beyond which fields without a declared type get none, or 0 for no limit. See Columns.Surplus.
	MaxColumns int
	// Needed, if set, reports whether a field identifies, orders, partitions or expires the rows. It gets a column even beyond MaxColumns.
	Needed func(source string) bool
	// InfersStructs reports whether the objects and arrays of JSON without a schema become structs and lists in new columns.
	InfersStructs bool
	// LoadTime reports whether silver needs the name ColLoadedAt, so that a source column cannot have it.
	LoadTime bool
	// Mapped reports whether the table uses column mapping: columns keep their source names and have an id and a physical name.
	Mapped bool
	// MaxID is the highest column id ever assigned, including to dropped columns.
	MaxID int
	// Seed makes the physical names differ from those of other tables.
	Seed string
	// Replaced, if set, returns the columns of the table that this one replaces in a rebuild. They keep the spelling of their names.
	Replaced func() schema.Schema
	// IDChoice, if set, returns what decides the form of a new column with the _id of documents. Otherwise that is text.
	IDChoice func(source string) lakeformat.DocumentIDChoice
	// Documents decides how the table stores MongoDB's documents.
	Documents DocumentPolicy
	// Kept, if not nil, returns the column of another table whose type a new column begins with, and reports whether there is one.
	Kept func(source string) (Column, bool)
}

// Column is one column of the source in the table.
type Column struct {
	Source string // name at the source
	Name   string // name in the table
	Type   schema.Type
	At     int    // index in the table's schema
	Form   string // the source's encoding without a schema; empty if implied by the type or unknown
	Typing Typing
	// Default reports whether the column has a default value for rows that omit it.
	Default bool
	// Names are those under MetaNames, or nil.
	Names    []string
	Backfill *Backfill // nil if older rows have NULL
	// JSON is nil unless the column is nested and its values arrive as JSON text. width is then the number of its scalar members.
	JSON  *nestedjson.Layout
	width int
}

// Columns is the in-memory model of a table's columns. It is not safe for concurrent use.
type Columns struct {
	// Schema is the whole schema of the table, source columns and ours, in the table's order.
	Schema schema.Schema
	// Source are the source's columns in the order in which they were added.
	Source []Column
	// Gen is incremented by every change.
	Gen int
	// Undefined, if not nil, is why a default value that a row needed could not be evaluated.
	Undefined error
	// Widened holds the old types of the columns that were widened in a way that affects existing files.
	Widened map[string]schema.Type
	// HadLargeInteger, if set, reports whether a column of longs has had a value that a double may not hold. It then never becomes one.
	HadLargeInteger func(col int) bool
	// policy decides which schema changes are applied.
	policy  Policy
	by      map[string]int
	plans   map[*connectors.Shape]*Plan
	keys    map[*connectors.Shape]*Plan
	empty   *Plan // see emptyPlan
	partial bool
	fresh   bool
	begun   bool // a row that declares its columns was seen
	formed  formed
	mapping documentMapping
	maxID   int
	spelled spelled
	limit   limit
	// jsonFits is the result of ObservedJSONFits.
	jsonFits bool
	// hints has the guesses of find: the index of a source column plus one, or 0.
	hints [1 << hintBits]uint16
}

// LeftOut in Plan.Src marks a column that is NULL in new rows, whatever the event contains.
const LeftOut = -2

// Plan maps the values of one Shape to the table's source columns. It is valid for one Gen.
type Plan struct {
	// Src holds, for each source column, its index in the shape's values, -1 if it is absent, or LeftOut.
	Src []int32
	// Mask holds, for each source column, the bit set of kinds that need no conversion.
	Mask []uint32
	// From holds the declared type of each source column, or the zero type.
	From []schema.Type
	// Whole reports whether nothing is carried over: every column is either in the shape or counts as NULL.
	Whole bool

	gen     int
	blind   bool // built without Observe, so the shape may still need schema changes
	reasons string
	open    []int32 // for untyped shapes: indexes of the values that have no column
	untyped bool
}

// New returns the Columns of a table with schema s. The zero schema means that the table does not exist yet.
func New(s schema.Schema, p Policy) *Columns {
	c := &Columns{
		policy: p,
		by:     map[string]int{},
		plans:  map[*connectors.Shape]*Plan{},
		keys:   map[*connectors.Shape]*Plan{},
		fresh:  len(s.Fields) == 0,
		maxID:  p.MaxID,
	}

	c.Schema.Fields = slices.Clone(s.Fields)
	for i, f := range s.Fields {
		if IsOwn(f) {
			continue
		}
		name := columnar.SourceName(&f)
		// If other writers caused two columns to have the same source name, the one with MetaName wins.
		if k, ok := c.by[name]; !ok || c.Schema.Fields[c.Source[k].At].Metadata[MetaName] == nil {
			c.by[name] = len(c.Source)
		}

		form, _ := columnar.MetadataText(f.Metadata[MetaForm])
		c.Source = append(c.Source, Column{
			Source:   name,
			Name:     f.Name,
			Type:     f.Type,
			At:       i,
			Default:  rows.HasDefault(&f),
			Form:     form,
			Typing:   TypingOf(&f),
			Names:    getMeta[[]string](&f, MetaNames),
			Backfill: getMeta[*Backfill](&f, MetaBackfill),
		})
		c.updateLayout(&c.Source[len(c.Source)-1], nil)
	}

	return c
}

// Mapped returns s with column mapping enabled: every column keeps its physical name and records its source name. maxID is the
// highest id assigned.
func Mapped(s schema.Schema) (out schema.Schema, maxID int) {
	out.Fields = slices.Clone(s.Fields)
	for i := range out.Fields {
		if f := &out.Fields[i]; !IsOwn(*f) {
			remember(f, columnar.SourceName(f))
		}
	}
	return rows.MapColumns(out, 0, rows.OwnName)
}

// MaxID returns the highest column id assigned in a table with column mapping.
func (c *Columns) MaxID() int { return c.maxID }

// mapColumns assigns an id and a physical name to the columns that lack them, if the table uses column mapping. The name is
// derived from the table and the id (D4). Ids are never reused, so the data of a dropped column of the same name cannot
// reappear.
func (c *Columns) mapColumns() {
	if !c.policy.Mapped {
		return
	}
	c.Schema, c.maxID = rows.MapColumns(c.Schema, c.maxID, func(_ *schema.Field, id int) string {
		return columnar.PhysicalPrefix + uuidv5.New(uuid.Nil(), []byte(c.policy.Seed+"/"+strconv.Itoa(id))).String()
	})
	for i := range c.Source {
		c.Source[i].Type = c.Schema.Fields[c.Source[i].At].Type
	}
}

// Clone returns a copy that can be discarded if the commit fails.
func (c *Columns) Clone() *Columns {
	o := New(c.Schema, c.policy)
	o.Gen = c.Gen
	o.fresh = c.fresh
	o.begun = c.begun
	o.spelled.documents = c.spelled.documents
	o.maxID = c.maxID
	return o
}

// BySource returns the index in Source of the column with the given source name, or -1.
func (c *Columns) BySource(name string) int {
	if i, ok := c.by[name]; ok {
		return i
	}
	return -1
}

// CarriesAbsent reports whether the source omits unchanged columns (Policy.CarryAbsent).
func (c *Columns) CarriesAbsent() bool { return c.policy.CarryAbsent }

// Named returns the index in Source of the column that a stored row refers to by name, or -1. The column may have been renamed
// in the table since the row was written.
func (c *Columns) Named(name string) int {
	for i := range c.Source {
		if c.Source[i].Name == name {
			return i
		}
	}
	return c.BySource(lakeformat.UnescapeColumn(name))
}

// Sealed records that the table exists: from now on, Policy applies to new columns.
func (c *Columns) Sealed() { c.fresh = false }

// Partial sets whether subsequent rows may omit columns that the source has.
func (c *Columns) Partial(yes bool) { c.partial = yes }

// open reports whether the table's initial columns are still undetermined. They are those that the first row declares,
// regardless of the size of the first merge (D7). Untyped rows reveal a column only with its first value, so for them the whole
// first merge counts.
func (c *Columns) open() bool { return c.fresh && !c.begun }

// Ensure adds one of silver's own columns if it is missing, and returns its index in Schema.
func (c *Columns) Ensure(name string, t schema.Type) int {
	if i := c.Schema.Index(name); i >= 0 {
		return i
	}

	f := schema.Field{Name: name, Type: t, Nullable: true}
	if name == lakeformat.ColLoadedAt {
		setMeta(&f, lakeformat.ColumnLoadTime, true)
	}

	c.Schema.Fields = append(c.Schema.Fields, f)
	c.mapColumns()
	c.Gen++
	return len(c.Schema.Fields) - 1
}

// Lists reports whether the names of a setting have a source column. They match without regard to case, unless the table or the shape,
// which may be nil, has a column with exactly that name.
func (c *Columns) Lists(names []string, source string, sh *connectors.Shape) bool {
	exists := func(name string) bool { return c.BySource(name) >= 0 || sh.Index(name) >= 0 }
	return slices.ContainsFunc(names, func(name string) bool { return spelling.Means(name, source, exists) })
}

// Meant returns the index in Source of the column that a name in a setting means, or -1.
func (c *Columns) Meant(name string) int {
	if i := c.BySource(name); i >= 0 {
		return i
	}
	names := make([]string, len(c.Source))
	for i := range names {
		names[i] = c.Source[i].Source
	}
	return spelling.Index(names, name)
}

// wanted reports whether a source column belongs in the silver table, given a row of shape sh.
func (c *Columns) wanted(name string, key bool, sh *connectors.Shape) bool {
	if key {
		return true
	}
	if c.isTypedInPlace(name, sh) || c.IsHeld(name, sh) {
		return false
	}
	if len(c.policy.Include) > 0 && !c.Calls(c.policy.Include, name, sh) && !c.hasIncludedMember(name, sh) {
		return false
	}
	return len(c.policy.Exclude) == 0 || !c.Calls(c.policy.Exclude, name, sh)
}

// SetHeld changes Policy.Held. Call it before any row is observed.
func (c *Columns) SetHeld(held *hiding.Held) { c.policy.Held = held }

// IsHeld reports whether a column of sh, which may be nil, is held.
func (c *Columns) IsHeld(name string, sh *connectors.Shape) bool {
	held := c.policy.Held
	switch {
	case held == nil:
		return false
	case IsConfigured(name, sh):
		return held.HasHold(name) || held.Doubts(name)
	case !held.HasHold(name) && !held.Doubts(name) && c.wasApproved(name, sh):
		return false
	case sh == nil:
		return held.Has(name, nil) || held.Doubts(name)
	}

	return held.Has(name, sh.Names)
}

// wasApproved reports whether a column of sh, which may be nil, passes the review under a former name. A table that has followed a rename
// knows the column by that name anyway, but its rebuild sees only the new one.
func (c *Columns) wasApproved(name string, sh *connectors.Shape) bool {
	var former []string
	if k := c.BySource(name); k >= 0 {
		former = c.Source[k].Names
	}
	if sh == nil {
		return c.policy.Held.WasApproved(former, nil)
	}
	return c.policy.Held.WasApproved(slices.Concat(former, sh.Declared[name].Aliases), sh.Names)
}

// IsConfigured reports whether a column of sh, which may be nil, exists only because a setting asks for it. It needs no review.
func IsConfigured(name string, sh *connectors.Shape) bool {
	return name == lakeformat.ColShard || (sh != nil && sh.Declared[name].Lifted)
}

// hasIncludedMember reports whether a column of sh, which may be nil, was reduced to the nested members that the policy includes.
func (c *Columns) hasIncludedMember(name string, sh *connectors.Shape) bool {
	included := func(m connectors.Member) bool { return slices.Contains(c.policy.IncludedMembers, m.Path) }
	return sh != nil && slices.ContainsFunc(sh.Declared[name].Members, included)
}

// leftOut reports whether a column's values are dropped. The table may still have the column, if it was excluded later. Columns
// that identify rows are never left out.
func (c *Columns) leftOut(name string, key bool, sh *connectors.Shape) bool {
	_, there := c.by[name]
	return !c.wanted(name, key, sh) && !(there && c.policy.Identity != nil && c.policy.Identity(name))
}
