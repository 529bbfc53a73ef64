package syntax

import (
	"encoding/hex"
	"strings"
	"unicode"
	"unicode/utf8"
)

// token is a token of the text.
type token struct {
	// kind is 'w' for a word, 'c' for a word that is a column, 'q' for a quoted name, 'n' for a number, 's' for a
	// string, 'x' for bytes, 'o' for an operator or punctuation, and 0 for the end.
	kind byte
	text string
	at   int
	end  int
}

// is reports whether the token is a certain word or operator.
func (t token) is(text string) bool {
	return (t.kind == 'w' || t.kind == 'c' || t.kind == 'o') && strings.EqualFold(t.text, text)
}

// names reports whether the token may be a name.
func (t token) names() bool { return t.kind == 'w' || t.kind == 'c' || t.kind == 'q' }

// lex splits a text into tokens, of which the last is the end. whole may declare a run of characters without blanks,
// quotes, brackets, commas and comparison operators to be one token. It also gets the rest of the text.
func lex(s string, whole func(run, rest string) (kind byte, ok bool)) ([]token, error) {
	var out []token
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		start := i
		kind, text := byte('o'), ""
		switch {
		case unicode.IsSpace(r):
			i += size
			continue
		case strings.HasPrefix(s[i:], "--") && whole == nil:
			for i < len(s) && s[i] != '\n' {
				i++
			}
			continue
		case strings.HasPrefix(s[i:], "/*") && whole == nil:
			n := strings.Index(s[i+2:], "*/")
			if n < 0 {
				return nil, Errorf(s, start, "the comment is not closed with */")
			}
			i += n + 4
			continue
		case r == '\'' || r == '"' || r == '`':
			var ok bool
			text, i, ok = quoted(s, i)
			if !ok {
				return nil, Errorf(s, start, "the quote %c is not closed", r)
			}
			kind = 'q'
			if r == '\'' {
				kind = 's'
			}
		case (r == 'x' || r == 'X') && i+1 < len(s) && s[i+1] == '\'':
			digits, end, ok := quoted(s, i+1)
			b, err := hex.DecodeString(digits)
			if !ok {
				return nil, Errorf(s, start, "the quote ' is not closed")
			}
			if err != nil {
				return nil, Errorf(s, start, "bytes are written in hexadecimal: X'00ff'")
			}
			kind, text, i = 'x', string(b), end
		default:
			if whole != nil {
				if n := runLength(s[i:]); n > 0 {
					if k, ok := whole(s[i:i+n], s[i+n:]); ok {
						kind, text, i = k, s[i:i+n], i+n
						break
					}
				}
			}

			switch {
			case unicode.IsLetter(r) || r == '_':
				i += wordLength(s[i:])
				kind = 'w'
			case r >= '0' && r <= '9', r == '.' && i+1 < len(s) && s[i+1] >= '0' && s[i+1] <= '9':
				i += numberLength(s[i:])
				kind = 'n'
			default:
				i += operatorLength(s[i:], size)
			}

			text = s[start:i]
			if kind == 'n' {
				text = strings.ReplaceAll(text, "_", "")
			}
		}

		out = append(out, token{kind, text, start, i})
	}

	return append(out, token{at: len(s), end: len(s)}), nil
}

// quoted parses a text in quotes that starts at s[i], in which a doubled quote stands for itself. It returns the
// position after it.
func quoted(s string, i int) (text string, end int, ok bool) {
	var b strings.Builder
	for j := i + 1; j < len(s); j++ {
		if s[j] == s[i] {
			if j+1 == len(s) || s[j+1] != s[i] {
				return b.String(), j + 1, true
			}
			j++
		}
		b.WriteByte(s[j])
	}

	return "", len(s), false
}

// runLength returns the length of the text up to the next character that ends a word of a condition.
func runLength(s string) int {
	if n := strings.IndexAny(s, " \t\r\n'\"`=<>!(),"); n >= 0 {
		return n
	}
	return len(s)
}

func wordLength(s string) int {
	for i, r := range s {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !unicode.IsMark(r) && r != '_' && r != '$' {
			return i
		}
	}
	return len(s)
}

// numberLength returns the length of the number at the start of a text. An underscore may stand between two digits.
func numberLength(s string) int {
	digit := func(i int) bool { return i >= 0 && i < len(s) && s[i] >= '0' && s[i] <= '9' }
	digits := func(i int) int {
		for digit(i) || (digit(i-1) && digit(i+1) && s[i] == '_') {
			i++
		}
		return i
	}

	i := digits(0)
	if i < len(s) && s[i] == '.' {
		i = digits(i + 1)
	}

	if i < len(s) && (s[i] == 'e' || s[i] == 'E') {
		j := i + 1
		if j < len(s) && (s[j] == '+' || s[j] == '-') {
			j++
		}
		if k := digits(j); k > j {
			i = k
		}
	}

	return i
}

func operatorLength(s string, size int) int {
	for _, o := range []string{"<=>", "->>", "->", "!~~*", "!~~", "~~*", "~~", "!~*", "!~", "~*", "<=", ">=", "<>", "!=", "==", "||",
		"::", "//", "@>", "<@", "&&", "#>>", "#>"} {
		if strings.HasPrefix(s, o) {
			return len(o)
		}
	}
	return size
}
