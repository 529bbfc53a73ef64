package mysql

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/syntax"
)

// plan prepares a statement. It returns a query, or a function for a statement without rows.
func (c *session) plan(ctx context.Context, text string, params []syntax.Literal) (q *sql.Query, do func() error, err error) {
	words := scan(text)
	for len(words) > 0 && words[len(words)-1].is(";") {
		words = words[:len(words)-1]
	}
	if len(words) == 0 {
		return nil, nil, failure(1065, "42000", "the statement is empty")
	}

	switch first := words[0]; {
	case asks(words):
		explained := first.is("EXPLAIN") && len(words) > 1 && words[1].is("SELECT", "(", "WITH")
		if first.is("SHOW", "DESCRIBE", "DESC", "EXPLAIN") && !explained {
			q, err = c.show(ctx, text, words, params)
		} else {
			q, err = c.selected(ctx, text, words, params, catalog{session: c})
		}
		return q, nil, err
	case first.is("SET"):
		return nil, func() error { return c.set(words[1:]) }, nil
	case first.is("USE") && len(words) == 2:
		return nil, func() error { return c.enterDatabase(ctx, words[1].text) }, nil
	case first.is("BEGIN", "START", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE"):
		return nil, func() error { return nil }, nil // each query reads one version of each table, so there is nothing to roll back
	case first.is("KILL"):
		id, err := strconv.ParseUint(words[len(words)-1].text, 10, 32)
		if err != nil {
			return nil, nil, failure(1064, "42000", "KILL needs a connection id")
		}
		return nil, func() error { return c.server.kill(c, uint32(id), !words[1].is("QUERY")) }, nil
	default:
		return nil, nil, failure(1290, "HY000",
			"%s is refused: tables of the lake are read-only, so use SELECT or SHOW, and make changes in their sources", strings.ToUpper(first.text))
	}
}

// asks reports whether a statement returns rows and changes nothing.
func asks(words []word) bool {
	return len(words) > 0 && words[0].is("SELECT", "(", "WITH", "SHOW", "DESCRIBE", "DESC", "EXPLAIN")
}

// selected binds a SELECT to the tables of a catalog.
func (c *session) selected(ctx context.Context, text string, words []word, params []syntax.Literal, cat catalog) (*sql.Query, error) {
	if err := checkWords(words); err != nil {
		return nil, err
	}

	text = plain(text, words, c.mode)
	s, err := syntax.Parse(text, params...)
	if r, ok := foreseen(words); err != nil && ok {
		return c.selected(ctx, "SELECT * FROM "+quote(shown), scan("SELECT * FROM "+quote(shown)), nil, catalog{session: c, shown: &r})
	}
	if err != nil {
		return nil, err
	}
	if err := c.translate(text, s); err != nil {
		return nil, err
	}
	if s.Limit < 0 && c.limit > 0 {
		s.Limit = c.limit
	}

	cat.asked = wantedOf(s)
	return sql.Bind(ctx, text, s, cat, sql.Options{
		Now:       time.Now(),
		Memory:    c.server.Memory,
		Shared:    c.server.Shared,
		Find:      c.server.Find,
		States:    c.server.States,
		MySQL:     true,
		NewViewer: serde.NewViewer,
	})
}

// namesOfUTC are how clients name the one zone that times are in here.
var namesOfUTC = []string{"00:00", "+00:00", "utc", "etc/utc", "gmt", "z", "system", "default"}

// set changes settings of a connection. Most have no meaning here, but tools set them anyway.
func (c *session) set(words []word) error {
	for len(words) > 0 {
		depth := 0
		end := slices.IndexFunc(words, func(w word) bool {
			if w.is("(") {
				depth++
			} else if w.is(")") {
				depth--
			}
			return depth == 0 && w.is(",")
		})
		if end < 0 {
			end = len(words)
		}

		if err := c.setOne(words[:end]); err != nil {
			return err
		}
		words = words[min(end+1, len(words)):]
	}

	return nil
}

func (c *session) setOne(words []word) error {
	if len(words) > 1 && words[0].is("SESSION", "LOCAL") {
		words = words[1:]
	}
	if len(words) == 0 {
		return failure(1064, "42000", "SET needs a variable and its value")
	}

	name := strings.ToLower(words[0].text)
	for _, scope := range []string{"@@session.", "@@local.", "@@"} {
		name = strings.TrimPrefix(name, scope)
	}

	value := words[len(words)-1]
	switch {
	case words[0].is("GLOBAL", "PERSIST", "PASSWORD", "ROLE"), strings.HasPrefix(name, "global."):
		return failure(1227, "42000", "SET %s is refused: change this node's settings in its configuration instead",
			strings.ToUpper(words[0].text))
	case strings.HasPrefix(name, "@"):
		return failure(1193, "HY000", "user variables are not supported: write the value of %s into the query", words[0].text)
	case name == "time_zone":
		if zone := strings.ToLower(value.text); !slices.Contains(namesOfUTC, zone) {
			return failure(1298, "HY000",
				"the time zone is always UTC: date_trunc('day', x, 'Europe/Berlin') returns the day in another time zone")
		}
	case name == "sql_mode":
		return c.mode.set(words[1:])
	case name == "sql_select_limit":
		n, err := strconv.ParseInt(value.text, 10, 64)
		c.limit = n
		if err != nil || n < 0 { // DEFAULT, or more than there can be
			c.limit = 0
		}
	}

	return nil
}
