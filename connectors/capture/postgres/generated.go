package postgres

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// unloggedGenerated returns the generated columns of a table that the log does not have, although the column lists select them.
func (c *catalogue) unloggedGenerated(t *table) (names []string) {
	logged := columnNames(c.logged(t))
	for _, a := range t.Columns {
		if a.Generated != "" && !slices.Contains(logged, a.Name) && c.options.Columns.Matches(t.id().String()+"."+a.Name) {
			names = append(names, a.Name)
		}
	}
	return names
}

// checkGenerated returns a warning that names the generated columns which are left out, if there are any.
func (c *catalogue) checkGenerated() []capture.Finding {
	var tables []string
	for _, t := range c.tables {
		if names := c.unloggedGenerated(t); len(names) > 0 {
			tables = append(tables, fmt.Sprintf("%s (%s)", t.id(), strings.Join(names, ", ")))
		}
	}

	if len(tables) == 0 {
		return nil
	}
	return []capture.Finding{{
		Warning:        true,
		SparesDebezium: true,
		Text: "these generated columns are left out, because PostgreSQL does not publish them: " +
			strings.Join(tables, ", ") + ". Compute them in a query or a gold table, or add them to column.exclude.list to end this warning",
	}}
}
