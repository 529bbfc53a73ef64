package gold

import (
	"context"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sys/spill"
)

// Explain returns sentences about the table of a query: its columns, and what a step costs. table is the table at the connector's
// path, or nil. It reads no rows. The error wraps ErrQuery if the query is at fault.
func Explain(ctx context.Context, lake objstore.Bucket, query string, dialect sql.Dialect, table *delta.Snapshot) ([]string, error) {
	if dialect != sql.Postgres {
		if err := checkCasts(query, table); err != nil {
			return nil, queryError{err}
		}
	}

	now := time.Now()
	options := sql.Options{
		Now:        now,
		Clock:      &now,
		Repeatable: true,
		Stored:     true,
		Star:       starExpansionOf(table, query).allows(""),
		Dialect:    dialect,
	}

	q, err := keepingTypes(table, query, options, func(o sql.Options) (*sql.Query, error) {
		return sql.Prepare(ctx, query, sql.Lake{Bucket: lake}, o)
	})
	if err != nil && !sql.AtFault(err) {
		return nil, err
	}

	if err != nil {
		return nil, queryError{err}
	}

	var columns []string
	for _, f := range q.Schema().Fields {
		columns = append(columns, f.Name+" "+f.Type.String())
	}
	space := spill.NewSpace(spill.NewBudget(0), "")
	defer space.Close()

	view := q.View(space, false)
	cost := "It is updated incrementally: the cost of an update is proportional to the number of changed rows."
	if costs := view.Costs(); len(costs) > 0 {
		cost = "It is updated incrementally, but an update can take more work than the number of changed rows suggests. " +
			strings.Join(costs, " ")
	}

	sentences := []string{fmt.Sprintf("The table gets the columns %s.", strings.Join(columns, ", ")), cost + " " + explainRestart(view)}
	if warning := warnOfTextNumbers(q.Schema()); warning != "" {
		sentences = append(sentences, warning)
	}
	if dialect != sql.Postgres && divides(query) {
		sentences = append(sentences, "Unlike in PostgreSQL, / keeps the fraction of two integers: 1999 / 100 is 19.99, and 1999 // 100 is 19.")
	}
	if hint := q.Hint(); hint != "" {
		sentences = append(sentences, strings.Replace(hint, "select the dialect postgres", "set gold.dialect=postgres", 1))
	}
	return sentences, nil
}

func explainRestart(view *sql.View) string {
	if obstacle := view.WhyNotResumable(); obstacle != "" {
		return "It does not resume after a restart or a move, but is computed from all rows, because " + obstacle + "."
	}
	return fmt.Sprintf("It resumes from a checkpoint after a restart or a move, if its source has at least %d rows, and %d for each group.",
		minSourceRows, rowsPerGroup)
}

// warnOfTextNumbers returns sentences about the numeric columns of a result that the table stores as text, or "" if there are none.
func warnOfTextNumbers(sc schema.Schema) string {
	var names []string
	for _, f := range sc.Fields {
		if sql.HasNumbers(f) {
			names = append(names, f.Name)
		}
	}

	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("Other engines will see these numeric columns as text, and sort 9.5 after 100: %s. To store one as a decimal, round "+
		"it in gold.query to the digits that you need: CAST(expression AS decimal(38,2)) AS %s.", strings.Join(names, ", "), names[0])
}

// checkCasts refuses a cast to a decimal without digits, unless the table has the query already. In gold tables it is decimal(10,0),
// since those that exist keep their columns.
func checkCasts(query string, table *delta.Snapshot) error {
	if table != nil {
		if has, _ := table.Property(propQuery); has == query {
			return nil
		}
	}
	s, err := syntax.Parse(query)
	if err != nil {
		return err
	}

	s.Walk(func(n syntax.Node) {
		if c, ok := n.(*syntax.Cast); ok && (c.Name == "numeric" || c.Name == "decimal") && c.Size < 0 {
			err = syntax.Errorf(query, c.Place(), "without a precision and scale, this cast rounds to whole numbers in a gold table: write %s(18,4)",
				c.Name)
		}
	})
	return err
}

// divides reports whether a query has the operator /.
func divides(query string) (found bool) {
	if s, err := syntax.Parse(query); err == nil {
		s.Walk(func(n syntax.Node) {
			b, ok := n.(*syntax.Binary)
			found = found || (ok && b.Op == "/")
		})
	}
	return found
}

// queryError is an ErrQuery with only the text of its cause.
type queryError struct{ error }

func (queryError) Is(target error) bool { return target == ErrQuery }
