package goldimpact

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/sql"
	"sluice.io/sluice/connectors/sql/syntax"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/notice"
)

// impact is what a change does to one gold table.
type impact struct {
	reader
	lake      store.Bucket
	sentences []string
	// views has the subqueries that the fix reads, by the paths of their tables.
	views map[string]view
}

// view is a subquery of one table.
type view struct {
	columns   []schema.Field
	constants map[string]string
	condition string
}

func (m *impact) addf(format string, args ...any) {
	m.sentences = append(m.sentences, m.Path+" "+fmt.Sprintf(format, args...))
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
	query, err := sql.Prepare(ctx, text, sql.Lake{Bucket: m.lake}, sql.Options{Dialect: dialect, Now: time.Now()})
	if err != nil {
		return nil
	}
	return query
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

	for _, f := range v.columns {
		isUsed := query != nil && query.Uses(path, f.Name)
		if constant := v.constants[f.Name]; constant != "" && (isUsed || m.mentions(f.Name)) {
			items = append(items, constant+" AS "+syntax.Quote(f.Name))
		} else if isUsed {
			items = append(items, syntax.Quote(f.Name))
		}
	}
	return items
}

// fix returns the sentence with the corrected query. It is a command only if that query can be planned and stored.
func (m *impact) fix(ctx context.Context, isRebuild bool) string {
	if len(m.views) == 0 {
		return ""
	}

	// The conditions cannot be tried, since the tables do not have their columns yet.
	query, when := m.prepare(ctx, m.Query), ""
	fixed, tried := map[string]string{}, map[string]string{}
	for path, v := range m.views {
		fixed[path] = subquery(m.items(query, path), path, v.condition)
		tried[path] = subquery(m.items(query, path), path, "")
		if isRebuild {
			when = " after the rebuild"
		} else if v.condition != "" {
			when = " once silver has the new column"
		}
	}

	hasReference := strings.Contains(m.stored.Config["gold.query"], "${")
	switch {
	case hasReference || m.prepare(ctx, m.reading(tried)) == nil:
		return fmt.Sprintf(" To correct it%s, edit the gold.query of %s, so that it only needs rows like those of %s.", when, m.Name,
			strings.Join(slices.Sorted(maps.Values(fixed)), " and "))
	case m.stored.Origin.File != "":
		return fmt.Sprintf(" To correct it%s, set gold.query in the file %s to `%s`.", when, m.stored.Origin.File, m.reading(fixed))
	}

	command := notice.Command("sluice", "connector", "put", m.Name, "--patch", "gold.query="+m.reading(fixed))
	return fmt.Sprintf(" To correct it%s, run `%s`.", when, command)
}
