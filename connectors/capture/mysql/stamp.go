package mysql

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
)

// A stamp is stampVersion, then in base64 a mark for each column: the hashes of its name and of its type, the length of a varchar, and
// flags. It is stored in the progress.
const (
	stampVersion = "1:"
	markLen      = 11
)

const (
	markNullable = 1 << iota
	markFilled   // existing rows get a value when the column is added
	markKeyless  // the table has no key
	markEmpty    // it is among the emptyColumns
)

type mark struct {
	name, typ, length, flags uint64
}

func (t *tableInfo) stamp(empty *emptyColumns) string {
	var b []byte
	for _, c := range t.columns {
		declared, length, flags := c.declared, 0, byte(0)
		if name, rest, _ := strings.Cut(declared, "("); name == "varchar" || name == "varbinary" {
			digits, _, _ := strings.Cut(rest, ")")
			declared = name
			length, _ = strconv.Atoi(digits)
		} else if c.kind == kindInteger { // servers differ in whether they print a width
			declared = fmt.Sprint(c.size, c.unsigned)
		}

		if c.nullable {
			flags |= markNullable
		}
		if len(t.primary) == 0 {
			flags |= markKeyless
		}
		if !c.nullable || c.hasDefault || c.generated != "" {
			flags |= markFilled
		}
		if c.nullable && c.generated == "" && empty.has(t.id, c.name) {
			flags |= markEmpty
		}

		b = binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE([]byte(c.name)))
		b = binary.LittleEndian.AppendUint32(b, c.typeHash(0, declared))
		b = append(binary.LittleEndian.AppendUint16(b, uint16(length)), flags)
	}

	return stampVersion + base64.RawStdEncoding.EncodeToString(b)
}

// typeHash returns the hash of the column's type in its mark. start is the checksum of the declaration up to rest, or 0 if rest is all of
// it.
func (c *columnInfo) typeHash(start uint32, rest string) uint32 {
	return crc32.Update(start, crc32.IEEETable, []byte(rest+" "+c.charset+" "+c.generated))
}

// extendsEnum reports whether the column is an enum that had the type of a mark before labels were added at its end, which changes no row.
func (c *columnInfo) extendsEnum(old mark) bool {
	if c.kind != kindEnum {
		return false
	}

	declared := []byte(c.declared)
	var start uint32
	isQuoted := false // A quote within a label is doubled.
	for i, char := range declared {
		if char == '\'' {
			isQuoted = !isQuoted
		}
		if char == ',' && !isQuoted && uint64(c.typeHash(start, ")")) == old.typ {
			return true
		}
		start = crc32.Update(start, crc32.IEEETable, declared[i:i+1])
	}

	return false
}

func parseStamp(stamp string) (marks []mark, ok bool) {
	text, ok := strings.CutPrefix(stamp, stampVersion)
	b, err := base64.RawStdEncoding.DecodeString(text)
	for r := (reader{rest: b}); len(r.rest) >= markLen; {
		marks = append(marks, mark{r.fixed(4), r.fixed(4), r.fixed(2), r.fixed(1)})
	}
	return marks, ok && err == nil
}

// Changed implements capture.Database.
func (d *database) Changed(old, now string) string {
	before, ok1 := parseStamp(old)
	after, ok2 := parseStamp(now)
	if !ok1 || !ok2 {
		return "its columns cannot be compared with the stored ones"
	}

	find := func(marks []mark, m mark) int {
		return slices.IndexFunc(marks, func(x mark) bool { return x.name == m.name })
	}
	dropped := slices.ContainsFunc(before, func(m mark) bool { return find(after, m) < 0 })
	for i, m := range after {
		column := "column " + strconv.Itoa(i+1)
		var info columnInfo
		if t := d.stamped[now]; t != nil {
			info = t.columns[i]
			column = "column " + info.name
		}

		switch k := find(before, m); {
		case k < 0 && m.flags&markEmpty != 0:
		case k < 0 && dropped:
			return column + " is new or was renamed"
		case k < 0 && m.flags&markFilled != 0:
			return column + " was added with a default"
		case k < 0:
		case (m.typ != before[k].typ && !info.extendsEnum(before[k])) || m.length < before[k].length:
			return column + " has another type"
		case before[k].flags&^m.flags&markNullable != 0:
			return column + " was made NOT NULL"
		}
	}

	if dropped && len(after) > 0 && after[0].flags&markKeyless != 0 { // all values identify a row
		return "a column was dropped, and it has no key"
	}
	return ""
}
