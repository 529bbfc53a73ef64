package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// The log has text in each column's character set, while the server converts the rows of a cut. So that both agree, the server is asked
// once for each character that is not in an encoding of Unicode.

// charset converts text to UTF-8.
type charset struct {
	name  string
	width func(text []byte) int // of the first character
	known map[string]string
}

const binaryCharset = "binary"

// charsets finds character sets by the numbers of their collations.
type charsets map[uint64]*charset

func loadCharsets(ctx context.Context, c *conn) (charsets, error) {
	rows, err := c.texts(ctx, "SELECT ID, CHARACTER_SET_NAME FROM information_schema.COLLATIONS WHERE ID IS NOT NULL")
	if err == nil && c.mariaDB { // collations that several character sets share have their numbers here, from 10.10 on
		var more [][]string
		more, err = c.texts(ctx, "SELECT ID, CHARACTER_SET_NAME FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY")
		rows = append(rows, more...)
		if isError(err, errNoColumn) {
			err = nil
		}
	}

	if err != nil {
		return nil, fmt.Errorf("list the character sets: %w", err)
	}

	all, byName := charsets{}, map[string]*charset{}
	for _, row := range rows {
		id, _ := strconv.ParseUint(row[0], 10, 64)
		if byName[row[1]] == nil {
			byName[row[1]] = &charset{name: row[1], width: widthIn(row[1]), known: map[string]string{}}
		}
		all[id] = byName[row[1]]
	}

	return all, nil
}

// widthIn returns the function that tells the length of a character from its first bytes.
func widthIn(name string) func([]byte) int {
	return func(b []byte) int {
		c := b[0]
		switch name {
		case "sjis", "cp932":
			if (c > 0x80 && c < 0xA0) || c >= 0xE0 {
				return 2
			}
		case "ujis", "eucjpms", "big5", "gb2312", "gbk", "euckr", "gb18030":
			switch {
			case c == 0x8F && (name == "ujis" || name == "eucjpms"):
				return 3
			case c > 0x80 && name == "gb18030" && len(b) > 1 && b[1] >= '0' && b[1] <= '9':
				return 4
			case c > 0x80:
				return 2
			}
		}

		return 1
	}
}

// toUTF8 returns text in UTF-8: either itself, or appended to buf.
func (s *charset) toUTF8(ctx context.Context, c *conn, buf, text []byte) ([]byte, error) {
	switch s.name {
	case "utf8mb4", "utf8mb3", "utf8", binaryCharset:
		return text, nil
	case "ucs2":
		return appendCodePoints(buf, text, 2), nil
	case "utf32":
		return appendCodePoints(buf, text, 4), nil
	case "utf16", "utf16le":
		order := unicode.BigEndian
		if s.name == "utf16le" {
			order = unicode.LittleEndian
		}

		buf, _, err := transform.Append(unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder(), buf, text)
		return buf, err
	}

	ascii := s.name != "swe7"
	for len(text) > 0 {
		if text[0] < utf8.RuneSelf && ascii {
			buf, text = append(buf, text[0]), text[1:]
			continue
		}

		char := text[:min(s.width(text), len(text))]
		converted, ok := s.known[string(char)]
		if !ok {
			row, err := c.one(ctx, fmt.Sprintf("SELECT COALESCE(CONVERT(CONVERT(x'%x' USING %s) USING utf8mb4), '?')", char, s.name))
			if err != nil {
				return nil, fmt.Errorf("convert from %s: %w", s.name, err)
			}
			converted = row[0]
			s.known[string(char)] = converted
		}

		buf, text = append(buf, converted...), text[len(char):]
	}

	return buf, nil
}

// appendCodePoints converts text whose characters all have one width. Unlike UTF-16, ucs2 has no surrogate pairs.
func appendCodePoints(buf, text []byte, width int) []byte {
	for char := range slices.Chunk(text, width) {
		buf = utf8.AppendRune(buf, rune(bigEndian(char)))
	}
	return buf
}
