package evolve

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// extendedScalar matches an ObjectId, a decimal, a date or binary data as decoders write them inside an object or an array. It cannot
// match inside a string, where quotes are escaped. The last group is a date outside the years 1970 to 9999.
var extendedScalar = regexp.MustCompile(
	`\{"\$(?:(?:oid|numberDecimal|date)":("[^"\\]*")|binary":\{"base64":("[^"\\]*"),"subType":"\w*"\}|` +
		`date":\{"\$numberLong":"(-?\d+)"\})\}`)

// plainScalars replaces those scalars in a field's JSON with the strings that they are at the top of a document.
func plainScalars(text string) string {
	var out strings.Builder
	end := 0
	for _, at := range extendedScalar.FindAllStringSubmatchIndex(text, -1) {
		out.WriteString(text[end:at[0]])
		end = at[1]

		switch {
		case at[2] >= 0:
			out.WriteString(text[at[2]:at[3]])
		case at[4] >= 0:
			out.WriteString(text[at[4]:at[5]])
		default:
			out.WriteString(plainDate(text[at[6]:at[7]], text[at[0]:at[1]]))
		}
	}

	return out.String() + text[end:]
}

// plainDate returns the JSON of a date in milliseconds, or extended if no timestamp can hold it.
func plainDate(millis, extended string) string {
	n, err := strconv.ParseInt(millis, 10, 64)
	if err != nil {
		return extended
	}

	date := time.UnixMilli(n).UTC()
	if date.Year() < 1 || date.Year() > 9999 {
		return extended
	}
	return date.Format(`"` + time.RFC3339Nano + `"`)
}
