package syntax

import (
	"slices"
	"strings"
)

// clauseWords end an expression or a table: no name without AS in front is one of them.
var clauseWords = []string{"FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "OFFSET", "JOIN", "LEFT", "RIGHT", "INNER", "FULL",
	"CROSS", "ON", "USING", "AS", "UNION", "INTERSECT", "EXCEPT", "FOR", "NATURAL", "OVER", "WINDOW", "QUALIFY", "SELECT", "DESC", "ASC"}

// valueWords continue an expression or a type in some dialect, so that taking them for a name would change the meaning.
var valueWords = []string{"NOT", "NULL", "TRUE", "FALSE", "COLLATE", "ESCAPE", "UNSIGNED", "VARYING", "ARRAY"}

const (
	antiJoin  = "ANTI JOIN is not supported: use a LEFT JOIN, and WHERE with IS NULL for a joined column of its table"
	otherJoin = "this kind of join is not supported: use JOIN, LEFT JOIN, RIGHT JOIN or FULL JOIN; if the word is a name, write AS before it"
)

// joinWords are the kinds of joins of other dialects, with an alternative for each.
var joinWords = map[string]string{
	"ANTI":       antiJoin,
	"EXCEPTION":  antiJoin,
	"SEMI":       "SEMI JOIN is not supported: use WHERE x IN (SELECT …)",
	"OUTER":      "OUTER JOIN needs a side: write LEFT, RIGHT or FULL JOIN",
	"ASOF":       otherJoin,
	"POSITIONAL": otherJoin,
	"LATERAL":    otherJoin,
	"ANY":        otherJoin,
	"PASTE":      otherJoin,
}

// foreignJoin returns an error if a kind of join follows that is not supported.
func (p *parser) foreignJoin() error {
	t := p.peek()
	if why := joinWords[strings.ToUpper(t.text)]; why != "" && t.kind == 'w' && joinAt(p.ahead(1)) {
		return p.fail(t.at, "%s", why)
	}
	return nil
}

// joinAt reports whether a token begins a join.
func joinAt(t token) bool {
	return t.is("JOIN") || t.is("INNER") || t.is("LEFT") || t.is("RIGHT") || t.is("FULL") || t.is("CROSS")
}

// alias reads the name of a column or a table, if there is one. Without AS, it refuses what other dialects would read as
// a part of the text before it.
func (p *parser) alias() (string, error) {
	if p.word("AS") {
		t := p.peek()
		if t.kind != 'q' && t.kind != 'w' {
			return "", p.fail(t.at, "a name expected after AS")
		}
		return p.next().text, nil
	}

	t, before := p.peek(), p.toks[p.at-1]
	word := strings.ToUpper(t.text)
	switch {
	case t.kind == 'q':
		return p.next().text, nil
	case t.kind != 'w' || slices.Contains(clauseWords, word) || p.fetchAt():
		return "", nil
	case before.kind == 'n' && before.end == t.at:
		return "", p.fail(before.at, "%s is not a number: write decimal digits without a suffix, as in 1000, 0.5 or 1e3",
			p.text[before.at:t.end])
	case slices.Contains(valueWords, word):
		return "", p.fail(t.at, "%s is not supported here; if it is a name, write AS before it", word)
	}

	if err := p.foreignJoin(); err != nil {
		return "", err
	}
	return p.next().text, nil
}
