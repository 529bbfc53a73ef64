package goldimpact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
)

// impact is what a change does to one gold table.
type impact struct {
	reader
	tables    *catalog
	sentences []string
	// views has the subqueries that the fix reads, by the paths of their tables.
	views map[string]view
	// isIncomplete is set if a table could not be read.
	isIncomplete bool
}

// view is a subquery of one table.
type view struct {
	input
	constants map[string]string
	condition string
}

func (m *impact) addf(format string, args ...any) {
	m.sentences = append(m.sentences, m.Path+" "+fmt.Sprintf(format, args...))
}

func (m *impact) noteUnread(err error) {
	if !errors.Is(err, delta.ErrNotTable) {
		m.isIncomplete = true
	}
}

func (m *impact) mentions(name string) bool {
	return strings.Contains(strings.ToLower(m.Query), strings.ToLower(name))
}

// names reports whether the query would fail without a column. In doubt it does.
func (m *impact) names(ctx context.Context, in input, column string) bool {
	if in.Schema().Index(column) < 0 || !m.mentions(column) {
		return false
	}

	var others []string
	for _, f := range in.Schema().Fields {
		if f.Name != column {
			others = append(others, syntax.Quote(f.Name))
		}
	}
	return m.prepare(ctx, m.reading(map[string]string{in.path: subquery(others, in.path, "")})) == nil
}

// prepare returns nil if a query cannot be planned.
func (m *impact) prepare(ctx context.Context, text string) *sql.Query {
	dialect := sql.Dialect(cmp.Or(m.Dialect, m.NodeDialect))
	query, err := sql.Prepare(ctx, text, m.tables, sql.Options{Dialect: dialect, Now: time.Now()})
	if err == nil {
		return query
	}

	if _, isOfTable := errors.AsType[*sql.SourceError](err); isOfTable || ctx.Err() != nil {
		m.noteUnread(err)
	}
	return nil
}

// reading returns the query with subqueries in the place of some tables.
func (m *impact) reading(subqueries map[string]string) string {
	text, _ := syntax.ReplaceTables(m.Query, func(name []string) (string, error) { // It was parsed to find its inputs.
		return cmp.Or(subqueries[sql.Path(name)], sql.NameOf(sql.Path(name))), nil
	})
	return text
}

func subquery(items []string, path, condition string) string {
	if condition != "" {
		condition = " WHERE " + condition
	}
	return "(SELECT " + strings.Join(items, ", ") + " FROM " + sql.NameOf(path) + condition + ")"
}

// items returns the columns of a view that the query needs. It has no others, since the table may lose them later.
func (m *impact) items(query *sql.Query, path string) (items []string) {
	v := m.views[path]
	if len(v.constants) == 0 {
		return []string{"*"}
	}

	for _, f := range v.Schema().Fields {
		isUsed := query.Uses(path, f.Name)
		if constant := v.constants[f.Name]; constant != "" && (isUsed || m.mentions(f.Name)) {
			items = append(items, constant+" AS "+syntax.Quote(f.Name))
		} else if isUsed {
			items = append(items, syntax.Quote(f.Name))
		}
	}
	return items
}

// when returns the words for the time from which the corrected query works, or "" if it works now.
func (m *impact) when() (words string) {
	for _, v := range m.views {
		for _, column := range []string{lakeformat.ColDeleted, lakeformat.ColStart, lakeformat.ColEnd} {
			exists := v.Schema().Index(column) >= 0
			isAwaited := !exists && strings.Contains(v.condition, column)
			isStillNeeded := exists && v.constants[column] != "" && m.mentions(column)
			if isStillNeeded || (isAwaited && v.isRebuilt) {
				return " after the rebuild"
			}
			if isAwaited {
				words = " once silver has the new column"
			}
		}
	}

	return words
}

// usesOnlyAliases reports whether each qualified name in a query begins with the alias of a table. A subquery can take over such an
// alias, but not a longer name, as in silver.orders.id.
func usesOnlyAliases(text string) bool {
	query, err := syntax.Parse(text)
	if err != nil {
		return false
	}

	aliases := map[string]bool{}
	query.Tables(func(from *syntax.Source) { aliases[cmp.Or(from.Alias, from.Parts[len(from.Parts)-1])] = true })

	hasOthers := false
	query.Walk(func(n syntax.Node) {
		if name, isName := n.(*syntax.Name); isName && len(name.Parts) > 1 && !aliases[name.Parts[0]] {
			hasOthers = true
		}
	})
	return !hasOthers
}

// fix returns the sentence with the corrected query. It is a command only if that query is known to work, and can be stored.
func (m *impact) fix(ctx context.Context) string {
	if len(m.views) == 0 {
		return ""
	}

	when := m.when()
	losesColumns := slices.ContainsFunc(m.inputs, func(path string) bool { return len(m.views[path].constants) > 0 })

	var query *sql.Query
	if losesColumns {
		query = m.prepare(ctx, m.Query)
		if query == nil {
			return fmt.Sprintf(" To correct it%s, edit the gold.query of %s, so that it no longer uses that data.", when, m.Name)
		}
	}

	// The conditions cannot be tried, since the tables may not have their columns yet.
	fixed, tried := map[string]string{}, map[string]string{}
	for path, v := range m.views {
		fixed[path] = subquery(m.items(query, path), path, v.condition)
		tried[path] = subquery(m.items(query, path), path, "")
	}

	hasReference := strings.Contains(m.stored.Config["gold.query"], "${")
	mayFail := losesColumns || !usesOnlyAliases(m.Query)
	switch {
	case hasReference || (mayFail && m.prepare(ctx, m.reading(tried)) == nil):
		return fmt.Sprintf(" To correct it%s, edit the gold.query of %s, so that it only needs rows like those of %s.", when, m.Name,
			strings.Join(slices.Sorted(maps.Values(fixed)), " and "))
	case m.stored.Origin.File != "":
		return fmt.Sprintf(" To correct it%s, set gold.query in the file %s to `%s`.", when, m.stored.Origin.File, m.reading(fixed))
	}

	command := notice.Command("sluice", "connector", "put", m.Name, "--patch", "gold.query="+m.reading(fixed))
	return fmt.Sprintf(" To correct it%s, run `%s`.", when, command)
}
