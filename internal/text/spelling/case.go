package spelling

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

// Unescaped returns the source's spelling of a name that may have been copied from a table, such as unit_x0020_price. Some catalogs show
// names in lower case.
func Unescaped(name string) string {
	if !strings.Contains(name, "_x00") {
		return name
	}
	return lakeformat.UnescapeColumn(strings.ReplaceAll(name, "_x005f_", "_x005F_"))
}

// Matches reports whether a name in a setting is that of a column or member, apart from case and escapes.
func Matches(name, column string) bool {
	return strings.EqualFold(name, column) || (len(name) > len(column) && strings.EqualFold(Unescaped(name), column))
}

// Index returns the index of the column that a name in a setting means: the one with that name, or else the only one that differs from it
// in case or escapes. It returns -1 if there is none.
func Index(columns []string, name string) int {
	at := slices.Index(columns, name)
	if at >= 0 {
		return at
	}

	for i, c := range columns {
		if Matches(name, c) {
			if at >= 0 {
				return -1
			}
			at = i
		}
	}

	return at
}

// Spell returns names as the columns spell them. A name that means no column stays as it is.
func Spell(columns, names []string) []string {
	out := slices.Clone(names)
	for i, name := range names {
		if at := Index(columns, name); at >= 0 {
			out[i] = columns[at]
		}
	}
	return out
}

// Means reports whether a name in a setting stands for a column. A name that no column has exactly, which exists tells, stands for all
// columns that differ from it in case or escapes, so that a list of columns to hide never hides too few.
func Means(name, column string, exists func(name string) bool) bool {
	return name == column || (Matches(name, column) && !exists(name))
}

// Lists reports whether one of names Means column, which is one of columns.
func Lists(names []string, column string, columns []string) bool {
	exists := func(name string) bool { return slices.Contains(columns, name) }
	return slices.ContainsFunc(names, func(name string) bool { return Means(name, column, exists) })
}

// CutPrefix is like strings.CutPrefix, but ignores case and escapes.
func CutPrefix(s, prefix string) (rest string, ok bool) {
	if rest, ok := cutFolded(s, prefix); ok {
		return rest, true
	}
	if rest, ok := cutFolded(Unescaped(s), Unescaped(prefix)); ok {
		return rest, true
	}
	return s, false
}

func cutFolded(s, prefix string) (rest string, ok bool) {
	if len(s) < len(prefix) || !strings.EqualFold(s[:len(prefix)], prefix) {
		return s, false
	}
	return s[len(prefix):], true
}

// Within reports whether a dotted path is a column or member, or lies inside it. It returns what the path adds, such as ".city".
func Within(path, outer string) (rest string, ok bool) {
	rest, ok = CutPrefix(path, outer)
	return rest, ok && (rest == "" || rest[0] == '.')
}

// Covers reports whether names has a column or member, or one that contains it.
func Covers(names []string, path string) bool {
	return slices.ContainsFunc(names, func(outer string) bool { _, ok := Within(path, outer); return ok })
}

// Touches reports whether names has a column, or a member of it.
func Touches(names []string, column string) bool {
	return slices.ContainsFunc(names, func(path string) bool { _, ok := Within(path, column); return ok })
}
