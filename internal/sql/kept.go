package sql

import (
	"cmp"
	"errors"
	"slices"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
)

// AtFault reports whether an error is of the query, or of the values that it was asked of, and not of the store.
func AtFault(err error) bool {
	var place *syntax.Error
	return errors.As(err, &place) || errors.Is(err, expr.ErrValue) || errors.Is(err, expr.ErrMemory) || errors.Is(err, ErrName)
}

// TooLarge reports whether an error means that a query exceeds a limit, however often it is tried.
func TooLarge(err error) bool {
	return errors.Is(err, expr.ErrMemory) || errors.Is(err, syntax.ErrLimit)
}

// Reads returns the paths of the tables in a query.
func Reads(text string) ([]string, error) {
	s, err := syntax.Parse(text)
	if err != nil {
		return nil, err
	}

	var out []string
	s.Tables(func(from *syntax.Source) {
		p, wrong := lakePath(from.Parts)
		err = cmp.Or(err, wrong)
		if !slices.Contains(out, p) {
			out = append(out, p)
		}
	})
	return out, err
}

// CheckKept returns an error if the result of a query cannot be maintained as a table. The error suggests what to write
// instead. No table is read for this.
func CheckKept(text string) error {
	s, err := syntax.Parse(text)
	if err != nil {
		return err
	}

	tables := 0
	s.Tables(func(from *syntax.Source) {
		tables++
		if from.Version >= 0 || from.Time != "" {
			err = syntax.Errorf(text, from.Place(), "a table cannot follow a fixed version of another one: remove AS OF")
		}
	})

	switch {
	case err != nil:
		return err
	case s.Explain:
		return syntax.Errorf(text, 0, "a table cannot hold the result of EXPLAIN: remove it")
	case tables == 0:
		return syntax.Errorf(text, len(text), "the query has no table: it needs FROM")
	}

	_, err = Reads(text)
	return err
}

// storedItems renames the items whose names a Delta table may not have. An expression without a name is named after its function, as in
// PostgreSQL, or else "column". Other names are escaped as in silver.
func storedItems(s *syntax.Select, items []item) []item {
	unnamed := map[string]string{}
	nameExpressions(s, unnamed)
	items = slices.Clone(items)
	for i, it := range items {
		if !lakeformat.IsColumnName(it.name) {
			items[i].name = cmp.Or(unnamed[it.name], lakeformat.EscapeColumn(it.name, false))
		}
	}
	return items
}

// nameExpressions adds a name for the text of each unnamed expression of a query and its subqueries.
func nameExpressions(s *syntax.Select, names map[string]string) {
	for _, it := range s.Items {
		if it.X == nil || it.As != "" {
			continue
		}
		names[it.Label] = "column"
		if call, ok := it.X.(*syntax.Call); ok && lakeformat.IsColumnName(call.Name) {
			names[it.Label] = call.Name
		}
	}

	s.Each(func(*syntax.Source) {}, func(inner *syntax.Select) { nameExpressions(inner, names) })
}
