package evolve

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
)

// A column keeps its first source name for good, so that keys, hashes and pending events stay valid. Rows that call it otherwise are
// spelled with that name before anything else sees them. Only its name in the table follows the source.

// MetaNames is the field metadata key for all names that a column has had at the source: a JSON list in a string, oldest first.
const MetaNames = lakeformat.ColumnNames

// setMeta stores v as a JSON text in the metadata of f. A nil v removes the key.
func setMeta(f *schema.Field, key string, v any) {
	f.Metadata = maps.Clone(f.Metadata)
	if v == nil {
		delete(f.Metadata, key)
		return
	}
	if f.Metadata == nil {
		f.Metadata = map[string]json.RawMessage{}
	}

	inner, _ := json.Marshal(v) // plain data cannot fail
	f.Metadata[key], _ = json.Marshal(string(inner))
}

// getMeta is the inverse of setMeta.
func getMeta[T any](f *schema.Field, key string) (v T) {
	if s, ok := columnar.MetadataText(f.Metadata[key]); ok && json.Unmarshal([]byte(s), &v) != nil {
		return *new(T)
	}
	return v
}

// spelled is the state of Spell, with its cache.
type spelled struct {
	gen    int
	shapes map[*connectors.Shape]*connectors.Shape
	// documents is set by ExpectDocuments.
	documents bool
	// folded has the source names and former names of the first foldedColumns columns, as foldCase returns them.
	folded        map[string]bool
	foldedColumns int
	// searches counts the names for which all columns were searched.
	searches int
}

// Spell returns sh with the source names of the table's columns: sh itself, unless it has an alias of one or its name in another case.
// It records the aliases that sh declares.
func (c *Columns) Spell(sh *connectors.Shape) *connectors.Shape {
	if s := &c.spelled; s.gen != c.Gen || len(s.shapes) > 4096 || s.shapes == nil {
		s.gen = c.Gen
		s.shapes = map[*connectors.Shape]*connectors.Shape{}
	}
	out := c.spelled.shapes[sh]
	if out != nil {
		return out
	}

	out = sh
	for i, name := range sh.Names {
		if k, ok := c.find(name); ok && len(sh.Declared) == 0 && c.Source[k].Name == name {
			continue
		}

		d, declared := sh.Declared[name]
		source, byAlias := c.sourceOf(name, d.Aliases, out)
		if k := c.BySource(source); k >= 0 && byAlias {
			c.learn(k, name, d.Aliases, sh)
		}
		if source == name {
			continue
		}

		if out == sh {
			out = &connectors.Shape{
				Names:    slices.Clone(sh.Names),
				Types:    sh.Types,
				Forms:    sh.Forms,
				Declared: maps.Clone(sh.Declared),
				Record:   sh.Record,
			}
		}

		out.Names[i] = source
		if declared {
			out.Declared[source] = d
		}
	}

	c.spelled.shapes[sh] = out
	return out
}

// sourceOf returns the source name of the column that a name in sh means. byAlias is false if only its case connects them. A shape that
// has two names has two columns.
func (c *Columns) sourceOf(name string, aliases []string, sh *connectors.Shape) (source string, byAlias bool) {
	if own, ok := c.by[name]; ok {
		if k := c.fixedInOtherCase(own, sh); k >= 0 {
			return c.Source[k].Source, false
		}
		return name, true
	}

	if len(aliases) == 0 && !c.hasNameInAnyCase(name) {
		return name, false
	}

	c.spelled.searches++
	find := func(is func(string) bool) int {
		return slices.IndexFunc(c.Source, func(col Column) bool {
			return (is(col.Source) || slices.ContainsFunc(col.Names, is)) && sh.Index(col.Source) < 0 &&
				!slices.ContainsFunc(col.Names, func(n string) bool { return n != name && sh.Index(n) >= 0 })
		})
	}
	if k := find(func(n string) bool { return n == name || slices.Contains(aliases, n) }); k >= 0 {
		return c.Source[k].Source, true
	}

	for _, alias := range aliases {
		if sh.Index(alias) < 0 && c.Lists(c.policy.Named, alias, nil) {
			return alias, true
		}
	}

	if k := find(func(n string) bool { return strings.EqualFold(n, name) }); k >= 0 && c.ignoresCase(name) {
		return c.Source[k].Source, false
	}
	return name, false
}

// hasNameInAnyCase reports whether a column has or has had a name, regardless of case. Beyond the limit of columns, each event may bring a
// new name, which is too often to search all columns.
func (c *Columns) hasNameInAnyCase(name string) bool {
	s := &c.spelled
	if s.folded == nil {
		s.folded = make(map[string]bool, len(c.Source))
		s.foldedColumns = 0
	}

	for ; s.foldedColumns < len(c.Source); s.foldedColumns++ {
		col := &c.Source[s.foldedColumns]
		s.folded[foldCase(col.Source)] = true
		for _, former := range col.Names {
			s.folded[foldCase(former)] = true
		}
	}

	return s.folded[foldCase(name)]
}

// foldCase returns the same text for all names that strings.EqualFold considers equal.
func foldCase(name string) string {
	return strings.Map(func(r rune) rune {
		for unicode.SimpleFold(r) > r { // This finds the case of the letter that has the highest code.
			r = unicode.SimpleFold(r)
		}
		return r
	}, name)
}

// ExpectDocuments records that the rows are documents of MongoDB. Each has its own fields, so a name in another case is a further field
// and not a renamed column.
func (c *Columns) ExpectDocuments() {
	if !c.spelled.documents {
		c.spelled = spelled{documents: true}
	}
}

// ignoresCase reports whether a name may continue a column that differs from it in case. The field of a document does so only if the
// settings refer to it by a single spelling. Otherwise its other spellings would escape a key, a partition or a list of columns.
func (c *Columns) ignoresCase(name string) bool {
	if !c.spelled.documents {
		return true
	}
	spellings := map[string]bool{}
	for _, listed := range slices.Concat(c.policy.Named, c.policy.Include, c.policy.Exclude) {
		if strings.EqualFold(listed, name) {
			spellings[listed] = true
		}
	}

	return len(spellings) == 1
}

// learn records that a column is called name, and was called by the aliases before.
func (c *Columns) learn(k int, name string, aliases []string, sh *connectors.Shape) {
	col := &c.Source[k]
	if len(aliases) == 0 {
		return
	}
	names := slices.Clone(col.Names)
	if names == nil {
		names = []string{col.Source}
	}

	had := len(names)
	for _, alias := range aliases {
		if !slices.Contains(names, alias) && c.BySource(alias) < 0 && sh.Index(alias) < 0 {
			names = slices.Insert(names, 0, alias)
		}
	}

	if !slices.Contains(names, name) {
		names = append(names, name)
	}
	if len(names) > had {
		col.Names = names
		c.spelled.folded = nil
		setMeta(&c.Schema.Fields[col.At], MetaNames, names)
		c.Gen++
	}
}

// Rename gives columns their newest source name in the table, and returns their old names by the new ones. Partition columns, and those
// that another writer has renamed, keep theirs.
func (c *Columns) Rename() (old map[string]string) {
	for i := range c.Source {
		col := &c.Source[i]
		n := len(col.Names) - 1
		if n < 1 || (c.policy.Add != "" && c.policy.Add != Evolve && !c.fresh) || c.Lists(c.policy.Partition, col.Source, nil) ||
			!slices.ContainsFunc(col.Names[:n], func(name string) bool { return col.Name == name || col.Name == strictName(name) }) {
			continue
		}

		name := c.name(nil, col.Names[n])
		if c.Schema.IndexFold(name) >= 0 {
			continue
		}
		if old == nil {
			old = map[string]string{}
		}

		f := &c.Schema.Fields[col.At]
		old[name], col.Name, f.Name = col.Name, name, name
		remember(f, col.Source)
		c.Gen++
	}

	return old
}

// Calls reports whether the names of a setting have a source column under any name that the table or sh, which may be nil, knows.
func (c *Columns) Calls(names []string, source string, sh *connectors.Shape) bool {
	listed := func(name string) bool { return c.Lists(names, name, sh) }
	k := c.BySource(source)
	return listed(source) || (k >= 0 && slices.ContainsFunc(c.Source[k].Names, listed)) ||
		(sh != nil && slices.ContainsFunc(sh.Declared[source].Aliases, func(alias string) bool { return sh.Index(alias) < 0 && listed(alias) }))
}

// Wants reports whether the policy lets a column of sh into the table.
func (c *Columns) Wants(source string, sh *connectors.Shape) bool {
	return !c.leftOut(source, false, sh)
}

// Parents returns the names of the columns that may contain the nested members in a list.
func Parents(names []string) (parents []string) {
	for _, name := range names {
		for i := range len(name) {
			if name[i] == '.' {
				parents = append(parents, name[:i])
			}
		}
	}
	return parents
}
