package succession

import (
	"regexp"
	"slices"
	"strings"
)

// Likelihood is the evidence that a table continues an older one. Each value includes those before it, except that Identical says nothing
// about columns. How much a caller needs depends on what else it knows, such as that the older table has just disappeared.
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
var commonplace = regexp.MustCompile(`(?i)^(.|id|uuid|key|name|title|label|code|type|kind|status|val(ue)?|data|payload|body|note|` +
	`description|ts|at|day|date|time(stamp)?|(created|updated|modified|deleted)(_?(at|on))?)$`)

// Distinctive reports whether a table has a column that an unrelated table is unlikely to have by chance.
func (t Table) Distinctive() bool {
	return slices.ContainsFunc(t.Columns, func(c Column) bool { return !commonplace.MatchString(c.Name) })
}

var (
	word   = regexp.MustCompile(`\pL+|\d+`)
	period = regexp.MustCompile(`^(\d+|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|` +
		`nov(ember)?|dec(ember)?)$`)
)

// InSeries reports whether the names of two tables differ only in numbers or months, as those of partitions do. Such tables have the same
// columns, share a sequence, and follow each other in time, so none of that is evidence of a rename.
func InSeries(a, b string) bool {
	pattern := func(name string) string {
		return word.ReplaceAllStringFunc(strings.ToLower(name), func(w string) string { return period.ReplaceAllString(w, "#") })
	}
	return !strings.EqualFold(a, b) && pattern(a) == pattern(b)
}
