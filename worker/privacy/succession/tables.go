package succession

import (
	"regexp"
	"slices"
	"strings"
)

// Likelihood is the evidence that a table continues an older one. Each value includes those before it, except that Identical says nothing
// about columns. How much is needed depends on the other Evidence.
type Likelihood int

// The likelihoods, by how many of the old columns the table has.
const (
	Unrelated Likelihood = iota
	HalfOfColumns
	MostColumns
	AllColumns
	SameColumns // and no others, in any order
	Identical   // the database has identified the table
)

func identical(old, now Table) bool { return old.Identity != "" && old.Identity == now.Identity }

// SameTable returns the evidence that now has the rows of old. Another identity does not rule that out, since rows can be copied.
//
// For an old table with the columns a, b, c and d:
//
//	d, c, b, a     SameColumns
//	a, b, c, d, e  AllColumns
//	a, b, c, e     MostColumns
//	a, b, e        HalfOfColumns
//	a, e           Unrelated
func SameTable(old, now Table) Likelihood {
	if identical(old, now) {
		return Identical
	}

	had := len(old.Columns)
	kept := had - len(without(old.names(), now.names()))
	switch {
	case kept == 0:
		return Unrelated
	case kept == had && had == len(now.Columns):
		return SameColumns
	case kept == had:
		return AllColumns
	case 2*kept > had:
		return MostColumns
	case 2*kept == had:
		return HalfOfColumns
	}

	return Unrelated
}

// commonplace matches the names of columns that tables of all kinds have.
var commonplace = regexp.MustCompile(`(?i)^(.|_?id|uuid|key|name|title|label|code|type|kind|status|val(ue)?|data|payload|body|note|` +
	`description|ts|at|day|date|time(stamp)?|(created|updated|modified|deleted)(_?(at|on))?)$`)

// Distinctive reports whether a table has a column that an unrelated table is unlikely to have by chance.
func (t Table) Distinctive() bool { return len(distinctive(t.names())) > 0 }

func distinctive(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), commonplace.MatchString)
}

// Observed is one of the tables of an Evidence.
type Observed struct {
	Schema, Name string
	// Identity is as in Table. Events do not show it.
	Identity string
	Columns  []string
	// Unplanned means that nobody may have chosen these columns for a table: it has no key, or the events have only a part of a row.
	Unplanned bool
	// Document means that the columns are the fields of one document, and other documents may have any number of others.
	Document bool
	// HadRows means that its first event shows that it had rows before, which were never sent under its name.
	HadRows bool
}

// MayContinue reports whether the events of a new table suggest that it may be an older one under another name, a copy of it, or one of
// its partitions. The more their columns differ, the more of the shared ones must be distinctive. Fewer are needed if it has a similar
// name, or has had rows.
func (now Observed) MayContinue(old Observed) bool {
	was, is := Named(old.Columns), Named(now.Columns)
	went := without(old.Columns, now.Columns)

	// Shared columns count only if they are distinctive: of id, name, email and ssn, those are email and ssn.
	evidence := len(distinctive(without(old.Columns, went)))
	hasSimilarName := SimilarNames(old.Name, now.Name)

	// backward says how many of the new table's columns the old one has.
	switch backward := SameTable(is, was); {
	case backward == SameColumns:
		return evidence > 0 || hasSimilarName
	case backward == AllColumns && len(now.Columns) > 1 && (hasSimilarName || (now.Unplanned && evidence > 0)):
		return true
	case now.Document && backward >= MostColumns && evidence >= 3:
		return true
	case min(backward, SameTable(was, is)) < MostColumns:
		return false
	}

	// A missing column is explained if a new one has a similar name, as when mail became email. Each other one needs more evidence.
	came := without(now.Columns, old.Columns)
	unexplained := len(slices.DeleteFunc(went, func(name string) bool {
		return slices.ContainsFunc(came, func(other string) bool { return SimilarNames(name, other) })
	}))
	isNamesake := old.Name == now.Name && old.Schema != now.Schema // many applications have a table users
	switch {
	case hasSimilarName && !isNamesake:
		return evidence >= unexplained
	case now.HadRows:
		return evidence >= max(2, 1+unexplained)
	case len(came) > 0: // Tables for similar things often differ in just one column, such as a grade in place of a tax number.
		return evidence >= 2+3*unexplained
	}

	return evidence >= 2+unexplained
}

var (
	// The number of a version belongs to its word, because users_v2 usually has the rows of users_v1.
	word   = regexp.MustCompile(`v\d+|\pL+|\d+`)
	period = regexp.MustCompile(`^(\d+|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|` +
		`nov(ember)?|dec(ember)?)$`)
)

// InSeries reports whether the names of two tables differ only in numbers or months, as those of partitions do. Such tables have the same
// columns, share a sequence, and follow each other in time, so none of that is evidence of a rename.
//
// For example, orders_2024_jan and orders_2025_feb both have the pattern orders_#_#. users_v1 and users_v2 are not in a series.
func InSeries(a, b string) bool {
	pattern := func(name string) string {
		return word.ReplaceAllStringFunc(strings.ToLower(name), func(w string) string { return period.ReplaceAllString(w, "#") })
	}
	return !strings.EqualFold(a, b) && pattern(a) == pattern(b)
}
