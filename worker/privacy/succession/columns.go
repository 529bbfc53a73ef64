// Package succession decides what became of the columns and tables of a source after a migration, and which hidden values may have moved
// to a visible place. It does no I/O. Its callers collect the evidence, and choose between a hold and a notice.
//
// The answers about hidden values fail closed: a column that cannot be traced may be any of those that came.
package succession

import (
	"slices"
	"strings"
)

// Table is what is known about a table at one time.
type Table struct {
	// Identity stays the same when the table is renamed. It is empty if it is not known.
	Identity string
	Columns  []Column
	// Ordered means that Columns has the order of the database, which a rename does not change.
	Ordered bool
}

// Column is a column of a Table.
type Column struct {
	Name string
	// Number stays the same when the column is renamed. It counts only between tables with the same Identity.
	Number int
}

// Named returns a table of which only the names of the columns are known.
func Named(names []string) Table {
	t := Table{Columns: make([]Column, len(names))}
	for i, name := range names {
		t.Columns[i].Name = name
	}
	return t
}

// InOrder is like Named for names that have the order of the database.
func InOrder(names []string) Table {
	t := Named(names)
	t.Ordered = true
	return t
}

func (t Table) names() []string {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	return names
}

// Successor says what became of a column. The column was dropped if it has neither Now nor Candidates.
type Successor struct {
	// Old is its former name.
	Old string
	// Now is the name of the column with the same number or, without numbers, with the same name. It is empty if there is none.
	Now string
	// Candidates are the other columns to which it may have been renamed.
	Candidates []string
}

// MayBe reports whether the column has a name now, or may have it.
func (s Successor) MayBe(name string) bool {
	return name == s.Now || slices.Contains(s.Candidates, name)
}

// Mapping has a Successor for each old column, in their order.
type Mapping []Successor

// Columns returns what became of the columns of a table.
//
// If (id, ssn) becomes (id, tax_id, note), names alone cannot tell a rename from a drop, so ssn has the candidates tax_id and note. If the
// database has identified the table, the columns' numbers decide, and there are no candidates.
func Columns(old, now Table) Mapping {
	was, is := old.names(), now.names()
	came, went := without(is, was), without(was, is)
	unchanged := slices.Equal(was, is)

	m := make(Mapping, len(old.Columns))
	for i, c := range old.Columns {
		s := &m[i]
		s.Old = c.Name
		if identical(old, now) {
			s.Now = now.numbered(c.Number)
			continue
		}
		if !slices.Contains(went, c.Name) {
			s.Now = c.Name
		}

		switch {
		case unchanged:
		case old.Ordered && now.Ordered:
			s.Candidates = change{was, is, came, went}.candidates(i)
		case s.Now == "":
			s.Candidates = came
		}
	}

	return m
}

// History returns the successors with candidates for each step in a series of a table's layouts. If a step leads back to an earlier
// layout, the columns that keep their names are taken to be the same. That happens when events are repeated, or an exclusion is removed.
func History(layouts []Table) (steps []Successor) {
	seen := map[string]bool{}
	var old Table
	for _, now := range layouts {
		key := strings.Join(now.names(), "\x00")
		for _, s := range Columns(old, now) {
			if len(s.Candidates) > 0 && (s.Now == "" || !seen[key]) {
				steps = append(steps, s)
			}
		}
		seen[key] = true
		old = now
	}

	return steps
}

// numbered returns the name of the column with a number, or "".
func (t Table) numbered(number int) string {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Number == number }); i >= 0 {
		return t.Columns[i].Name
	}
	return ""
}

// change has the names of a table's columns in their order before and after a migration, and those that only one of the two has.
type change struct{ old, now, came, went []string }

// candidates returns the other names that old column i may have now.
func (c change) candidates(i int) []string {
	inItsPlace := ""
	if i < len(c.now) {
		inItsPlace = c.now[i]
	}

	from := slices.Index(c.old, inItsPlace)
	at := slices.Index(c.now, c.old[i])
	if at < 0 {
		// The name is gone, so the column may have any new name. It may also have taken the name of a column that was dropped. If (ssn, a,
		// b) becomes (b, a), dropping ssn does not explain why b comes first, so b may be the former ssn. The same is true if (a, ssn)
		// becomes (b, a): ssn may now be called a.
		replacedLater := len(c.came) == 0 && from > i+len(c.went)
		replacedEarlier := len(c.old) == len(c.now) && from >= 0 && from < i
		if replacedLater || replacedEarlier {
			return append(slices.Clip(c.came), inItsPlace)
		}
		return c.came
	}

	// The name remains, but may belong to another column. If (ssn, note) becomes (note, ssn), the two may have swapped their names.
	keptOld, keptNow := without(c.old, c.went), without(c.now, c.came)
	if swapped := keptNow[slices.Index(keptOld, c.old[i])]; swapped != c.old[i] {
		return append(slices.Clip(c.came), swapped)
	}
	if at > i && slices.Contains(c.came, inItsPlace) { // a new column may have taken its name
		return []string{inItsPlace}
	}
	return nil
}

// Policy says which columns are hidden. Its users differ in how they match names, so it consists of functions.
type Policy struct {
	// Hid reports whether an old column was hidden.
	Hid func(name string) bool
	// Shows reports whether the values of a present column would be stored, although nobody has decided that they may be.
	Shows func(name string) bool
}

// Exposed returns the present columns that may show hidden values, and the old columns that had those values.
func (m Mapping) Exposed(p Policy) (columns, from []string) {
	for _, s := range m {
		others := without(append([]string{s.Now}, s.Candidates...), []string{"", s.Old})
		if len(others) == 0 || !p.Hid(s.Old) {
			continue
		}
		shown := slices.DeleteFunc(others, func(name string) bool { return !p.Shows(name) })
		if len(shown) > 0 {
			columns = append(columns, without(shown, columns)...)
			from = append(from, s.Old)
		}
	}

	return columns, from
}

// LikelyRenames returns the old names of the columns that were probably renamed, by their present names. Advice needs more evidence than
// caution does, so a column that went is paired with at most one that came, and only if fits accepts the two.
func (m Mapping) LikelyRenames(fits func(old, now string) bool) map[string]string {
	renames := map[string]string{}
	paired := map[string]bool{}
	pair := func(accepts func(old, now string) bool) {
		for _, s := range m {
			if s.Now != "" || paired[s.Old] {
				continue
			}
			free := func(name string) bool { return renames[name] == "" && accepts(s.Old, name) }
			if i := slices.IndexFunc(s.Candidates, free); i >= 0 {
				renames[s.Candidates[i]] = s.Old
				paired[s.Old] = true
			}
		}
	}

	// Similar names are better evidence than the order, which pairs a dropped column with its renamed neighbor.
	pair(func(old, now string) bool { return SimilarNames(old, now) && fits(old, now) })
	pair(fits)
	return renames
}

// SimilarNames reports whether one name is a part of the other, as in mail and email.
func SimilarNames(a, b string) bool {
	const leastLetters = 3
	a, b = strings.ToLower(a), strings.ToLower(b)
	return min(len(a), len(b)) >= leastLetters && (strings.Contains(a, b) || strings.Contains(b, a))
}

// without returns the names that others lacks.
func without(names, others []string) (rest []string) {
	for _, name := range names {
		if !slices.Contains(others, name) {
			rest = append(rest, name)
		}
	}
	return rest
}
