package mysql

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// token is a word, a quoted name, a string or a sign of a statement.
type token struct {
	text  string
	quote byte
}

func isWordByte(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || c-'0' <= 9 || c|0x20-'a' < 26
}

func (t token) isName() bool {
	return t.quote == '`' || t.quote == '"' || (t.quote == 0 && t.text != "" && isWordByte(t.text[0]))
}

// is reports whether t is one of some keywords or signs.
func (t token) is(words ...string) bool {
	return t.quote == 0 && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, t.text) })
}

// lexer splits a statement. It skips comments, except those that the server executes.
type lexer struct {
	rest string
	// schema is the session's database.
	schema string
	// cur is the next token. It is zero at the end.
	cur token
}

func newLexer(statement, schema string) *lexer {
	x := &lexer{rest: statement, schema: schema}
	x.next()
	return x
}

func (x *lexer) done() bool { return x.cur == token{} }

// next returns the current token, and moves on.
func (x *lexer) next() token {
	was := x.cur
	x.skipSpace()
	s := x.rest

	n := min(1, len(s))
	switch {
	case n == 0:
		x.cur = token{}
	case s[0] == '`' || s[0] == '"' || s[0] == '\'':
		q := s[:1]
		for n < len(s) && (s[n] != s[0] || strings.HasPrefix(s[n+1:], q)) {
			n++
			if s[n-1] == s[0] || (s[n-1] == '\\' && s[0] != '`') {
				n++
			}
		}
		n = min(n, len(s))
		x.cur, n = token{strings.ReplaceAll(s[1:n], q+q, q), s[0]}, min(n+1, len(s))
	default:
		for isWordByte(s[0]) && n < len(s) && isWordByte(s[n]) {
			n++
		}
		x.cur = token{text: s[:n]}
	}

	x.rest = s[n:]
	return was
}

func (x *lexer) skipSpace() {
	for {
		s := strings.TrimLeft(x.rest, " \t\r\n\f\v")
		switch {
		case strings.HasPrefix(s, "/*!") || strings.HasPrefix(s, "/*M!"):
			x.rest = strings.TrimLeft(s[strings.IndexByte(s, '!')+1:], "0123456789")
		case strings.HasPrefix(s, "*/"):
			x.rest = s[2:]
		case strings.HasPrefix(s, "/*"):
			_, x.rest, _ = strings.Cut(s[2:], "*/")
		case strings.HasPrefix(s, "#") || (strings.HasPrefix(s, "--") && (len(s) == 2 || s[2] <= ' ')):
			_, x.rest, _ = strings.Cut(s, "\n")
		default:
			x.rest = s
			return
		}
	}
}

// accept skips any of the words, and reports whether there was one.
func (x *lexer) accept(words ...string) (found bool) {
	for ; x.cur.is(words...); found = true {
		x.next()
	}
	return found
}

// skipPast moves beyond the next of the words.
func (x *lexer) skipPast(words ...string) {
	for !x.done() && !x.next().is(words...) {
		continue
	}
}

// table reads the name of a table.
func (x *lexer) table() capture.TableID {
	first := x.next().text
	if x.accept(".") {
		return capture.TableID{Schema: first, Name: x.next().text}
	}
	return capture.TableID{Schema: x.schema, Name: first}
}

// tablesUntil returns everything that may name a table, up to one of the words outside of parentheses.
func (x *lexer) tablesUntil(words ...string) (ids []capture.TableID) {
	for depth := 0; !x.done() && (depth > 0 || !x.cur.is(words...)); {
		if x.cur.isName() {
			ids = append(ids, x.table())
		} else if t := x.next(); t.is("(") {
			depth++
		} else if t.is(")") {
			depth--
		}
	}

	return ids
}
