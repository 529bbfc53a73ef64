package syntax

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Quote returns a name in double quotes.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// ReplaceTables returns a query in which each table is replaced by what replace returns for its name: another table, or a query in
// brackets. The rest of the query can still refer to it by the last part of its former name.
func ReplaceTables(text string, replace func(name []string) (string, error)) (string, error) {
	s, err := Parse(text)
	if err != nil {
		return "", err
	}

	return replaceNames(text, s, func(from *Source) (string, error) {
		replacement, err := replace(from.Parts)
		if from.Alias == "" {
			replacement += " " + Quote(from.Parts[len(from.Parts)-1])
		}
		return replacement, err
	})
}

// RenameTables returns a query in which the name of each table is replaced by what rename returns for it, unless that is empty. A text
// that is not a query is returned as it is.
func RenameTables(text string, rename func(name []string) (string, error)) (string, error) {
	s, err := Parse(text)
	if err != nil {
		return text, nil //nolint:nilerr // Whoever runs the query reports the error.
	}
	return replaceNames(text, s, func(from *Source) (string, error) {
		renamed, err := rename(from.Parts)
		return cmp.Or(renamed, text[from.Place():from.nameEnd]), err
	})
}

// replaceNames replaces the names of the tables in the text of a query. Everything else stays as it was written.
func replaceNames(text string, s *Select, replace func(*Source) (string, error)) (string, error) {
	unique := map[*Source]bool{} // a query of WITH is visited once for each use
	s.Tables(func(from *Source) { unique[from] = true })
	var out strings.Builder
	copied := 0
	for _, from := range slices.SortedFunc(maps.Keys(unique), func(a, b *Source) int { return cmp.Compare(a.At, b.At) }) {
		replacement, err := replace(from)
		if err != nil {
			return "", err
		}
		out.WriteString(text[copied:from.Place()] + replacement)
		copied = from.nameEnd
	}

	return out.String() + text[copied:], nil
}

// ReplaceTypes returns a query in which the types after :: are replaced. types has the replacements by SCHEMA.NAME as it is written.
func ReplaceTypes(text string, types map[string]string) (string, error) {
	tokens, err := lex(text, nil)
	if err != nil {
		return "", err
	}

	var out strings.Builder
	copied := 0
	for i := 0; i+3 < len(tokens); i++ {
		if !tokens[i].is("::") {
			continue
		}
		start, end := tokens[i+1].at, tokens[i+3].end
		if replacement, ok := types[text[start:end]]; ok {
			out.WriteString(text[copied:start] + replacement)
			copied = end
		}
	}

	return out.String() + text[copied:], nil
}
