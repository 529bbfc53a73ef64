package textfile

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Property is one entry of a properties file.
type Property struct {
	Key, Value string
	Line       int // where it begins
	// RawKey and RawValue are as they were written, with their escapes.
	RawKey, RawValue string
}

// Properties parses text by the rules of java.util.Properties, which Kafka Connect uses. A key ends at the first =, :
// or blank without a backslash before it. Blanks around that separator and at the start of a line are ignored, but
// those at the end are not. A line that ends with an odd number of backslashes continues on the next one. # and ! start
// comments. \t, \n, \r, \f and \uXXXX are characters, and any other character after a backslash stands for itself. If a
// key repeats, the last one counts.
//
// By default Java reads bytes above 127 as Latin-1 and needs \u00df for ß. Today's files are UTF-8 and are read that
// way; both spellings are the same character.
//
// The error is an *Error without Name.
func Properties(text string) ([]Property, error) {
	var out []Property
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	for n := 0; n < len(lines); n++ {
		first := n + 1
		line := strings.TrimLeft(lines[n], blanks)
		if line == "" || line == `\` || line[0] == '#' || line[0] == '!' {
			continue
		}

		for continues(line) {
			line = line[:len(line)-1]
			n++
			if n == len(lines) {
				break
			}
			line += strings.TrimLeft(lines[n], blanks)
		}

		k, v := cut(line)
		p := Property{Line: first, RawKey: k, RawValue: v}
		for _, part := range []struct {
			raw string
			to  *string
		}{{k, &p.Key}, {v, &p.Value}} {
			var problem string
			*part.to, problem = unescape(part.raw)
			if problem != "" {
				return nil, &Error{Line: first, Column: 1, Problem: problem, Hint: `a backslash is written as \\`}
			}
		}

		out = append(out, p)
	}

	return out, nil
}

// blanks separate in properties files; others are letters.
const blanks = " \t\f"

// continues reports whether a line ends with a backslash that is not escaped itself.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// cut separates key and value, both with their escapes.
func cut(line string) (key, value string) {
	end := 0
	for end < len(line) && !strings.ContainsRune("=:"+blanks, rune(line[end])) {
		if line[end] == '\\' {
			end++
		}
		end++
	}

	end = min(end, len(line))
	value = strings.TrimLeft(line[end:], blanks)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], blanks)
	}
	return line[:end], value
}

// unescape returns the text for one with escapes, or what is wrong with it.
func unescape(s string) (text, problem string) {
	if !strings.Contains(s, `\`) {
		return s, ""
	}

	var b strings.Builder
	var half rune // the first half of a letter beyond \uffff
	for i := 0; i < len(s); i++ {
		r, size := utf8.DecodeRuneInString(s[i:])
		unit := false

		if r == '\\' && i+1 < len(s) {
			i++
			r, size = utf8.DecodeRuneInString(s[i:])
			if at := strings.IndexRune("tnrf", r); at >= 0 {
				r = rune("\t\n\r\f"[at])
			} else if r == 'u' {
				n, err := strconv.ParseUint(s[i+1:min(i+5, len(s))], 16, 16)
				if err != nil || i+5 > len(s) {
					return "", `\u needs four hexadecimal digits`
				}
				r, size, unit = rune(n), 5, true
			}
		}

		i += size - 1
		switch pair := utf16.DecodeRune(half, r); {
		case half != 0 && (!unit || pair == utf8.RuneError):
			return "", fmt.Sprintf(`\u%04x is an unpaired surrogate`, half)
		case half != 0:
			b.WriteRune(pair)
			half = 0
		case unit && utf16.IsSurrogate(r):
			half = r
		default:
			b.WriteRune(r)
		}
	}

	if half != 0 {
		return "", fmt.Sprintf(`\u%04x is an unpaired surrogate`, half)
	}
	return b.String(), ""
}

// List splits a list at commas, trims its entries, and omits blank ones.
func List(text string) (entries []string) {
	for entry := range strings.SplitSeq(text, ",") {
		entry = strings.TrimSpace(entry)
		if entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}
