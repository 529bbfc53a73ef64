package mysql

import (
	"strings"
	"unicode/utf8"
)

// word is a token of a statement.
type word struct {
	// kind is 'w' for a word or a number, 'q' for a name in backticks, 's' for a string, 'd' for text in double quotes,
	// which can be a string or a name, 'v' for a variable, and 'o' for any other character.
	kind     byte
	text     string // without quotes
	from, to int
}

// is reports whether the token is one of the given words, ignoring case.
func (w word) is(any ...string) bool {
	for _, a := range any {
		if (w.kind == 'w' || w.kind == 'o') && strings.EqualFold(w.text, a) {
			return true
		}
	}
	return false
}

// scan splits a statement into tokens, without comments.
func scan(s string) []word {
	var out []word
	for i := 0; i < len(s); {
		from := i
		switch c := s[i]; {
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
			i++
		case strings.HasPrefix(s[i:], "/*"):
			if end := strings.Index(s[i+2:], "*/"); end >= 0 {
				i += end + 4
			} else {
				i = len(s)
			}
		case c == '#', strings.HasPrefix(s[i:], "--") && (i+2 == len(s) || s[i+2] <= ' '):
			if end := strings.IndexByte(s[i:], '\n'); end >= 0 {
				i += end
			} else {
				i = len(s)
			}
		case c == '\'' || c == '"' || c == '`':
			text := ""
			text, i = quoted(s, i)
			kind := map[byte]byte{'\'': 's', '"': 'd', '`': 'q'}[c]
			out = append(out, word{kind, text, from, i})
		case c == '@':
			for i < len(s) && s[i] == '@' {
				i++
			}
			for i < len(s) && (wordly(s[i]) || s[i] == '.') {
				i++
			}
			out = append(out, word{'v', s[from:i], from, i})
		case wordly(c):
			for i < len(s) && wordly(s[i]) {
				i++
			}
			out = append(out, word{'w', s[from:i], from, i})
		default:
			_, n := utf8.DecodeRuneInString(s[i:])
			i += n
			out = append(out, word{'o', s[from:i], from, i})
		}
	}
	return out
}

func wordly(c byte) bool {
	return c == '_' || c == '$' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= utf8.RuneSelf
}

// quoted parses quoted text like MySQL, and returns the position after it. A doubled quote stands for itself. In
// strings a backslash changes the meaning of the next character.
func quoted(s string, i int) (string, int) {
	q := s[i]
	var b strings.Builder
	for i++; i < len(s); i++ {
		switch c := s[i]; {
		case c == q:
			if i+1 == len(s) || s[i+1] != q {
				return b.String(), i + 1
			}
			i++
			b.WriteByte(q)
		case c == '\\' && q != '`' && i+1 < len(s):
			i++
			if s[i] == '%' || s[i] == '_' { // for LIKE
				b.WriteByte('\\')
			}
			if at := strings.IndexByte("0bnrtZ", s[i]); at >= 0 {
				b.WriteByte("\x00\b\n\r\t\x1a"[at])
			} else {
				b.WriteByte(s[i])
			}
		default:
			b.WriteByte(c)
		}
	}
	return b.String(), len(s)
}

var units = []string{"MICROSECOND", "SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR"}

// spans finds each INTERVAL with an expression as its number, and its unit. It returns their positions among the
// tokens.
func spans(words []word) (begin, unit map[int]bool) {
	begin, unit = map[int]bool{}, map[int]bool{}
	type opened struct{ at, depth int }
	var open []opened // INTERVALs without a unit so far
	depth := 0
	for j, w := range words {
		last := len(open) - 1
		switch {
		case w.is("("):
			depth++
		case w.is(")"):
			for depth--; last >= 0 && open[last].depth > depth; last-- {
				open = open[:last]
			}
		case w.is("INTERVAL"):
			open = append(open, opened{j, depth})
		case last >= 0 && open[last].depth == depth && w.is(units...) && (j+1 == len(words) || !words[j+1].is("(")):
			i := open[last].at
			open = open[:last]
			constant := j == i+2 && !words[i+1].is("?") || j == i+3 && words[i+1].is("-")
			if !constant && j > i+1 {
				begin[i], unit[j] = true, true
			}
		}
	}
	return begin, unit
}

// plain writes a SELECT in the syntax of package sql: without comments, with its quotes for strings and names, and with
// variables as names. It also counts the parameters.
func plain(s string, words []word) (text string, params int) {
	var b strings.Builder
	begin, unit := spans(words)
	at, skip := 0, 0
	for i, w := range words {
		next := word{}
		if i+1 < len(words) {
			next = words[i+1]
		}
		if w.kind == 'w' && (w.text[0] == '_' || w.is("N")) && next.kind == 's' && next.from == w.to { // the character set of a string
			at = w.to
			continue
		}
		// Texts are always UTF-8 and compared by their bytes, so COLLATE x and CONVERT(… USING x) have no effect.
		if w.is("COLLATE", "USING") && i > 0 && next.kind != 'o' && next.kind != 0 {
			skip = i + 1
			continue
		}
		if i == skip && i > 0 || w.is("INTEGER") && i > 0 && words[i-1].is("SIGNED", "UNSIGNED") {
			at = w.to
			continue
		}
		if w.from > at {
			b.WriteByte(' ') // blanks and comments
		}
		at = w.to
		switch {
		case begin[i]:
			b.WriteString(intervalOf + "(")
		case unit[i]:
			b.WriteString(", '" + w.text + "')")
		case w.kind == 'v', w.kind == 'q', w.kind == 'd' && (next.is(".") || i > 0 && words[i-1].is(".", "AS", "FROM", "JOIN")):
			b.WriteString(quote(w.text))
		case w.kind == 's' && i > 0 && words[i-1].is("AS"): // MySQL also accepts strings as names here
			b.WriteString(quote(w.text))
		case w.kind == 's' && i > 0 && words[i-1].is("X") && words[i-1].to == w.from:
			b.WriteString(s[w.from:w.to])
		case w.kind == 's', w.kind == 'd':
			b.WriteString("'" + strings.ReplaceAll(w.text, "'", "''") + "'")
		case w.is("SIGNED", "UNSIGNED") && i > 0 && words[i-1].is("AS"):
			b.WriteString("bigint")
		case w.text == "18446744073709551615": // LIMIT's notation for all rows
			b.WriteString("9223372036854775807")
		default:
			if w.is("?") {
				params++
			}
			b.WriteString(w.text)
		}
	}
	return b.String(), params
}
