package evolve

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// extendedScalar matches an ObjectId, binary data, a decimal or a date as decoders write them inside an object or an array. It cannot
// match inside a string, where quotes are escaped. The last group is a date outside the years 1970 to 9999.
var extendedScalar = regexp.MustCompile(`\{"\$(?:oid":("[^"\\]*")|binary":\{"base64":("[^"\\]*"),"subType":"\w*"\}|` +
	`numberDecimal":"([^"\\]+)"|date":"([^"\\]+)"|date":\{"\$numberLong":"(-?\d+)"\})\}`)

// plainScalars replaces those scalars in a field's JSON with the strings that they are at the top of a document.
func plainScalars(text string) string {
	var out strings.Builder
	end := 0
	for _, at := range extendedScalar.FindAllStringSubmatchIndex(text, -1) {
		out.WriteString(text[end:at[0]])
		end = at[1]

		group := func(n int) string { return text[max(at[2*n], 0):max(at[2*n+1], 0)] }
		switch id, binary, decimal := group(1), group(2), group(3); {
		case id != "", binary != "":
			out.WriteString(id + binary)
		case decimal != "":
			out.WriteString(`"` + cdc.PlainDecimal(decimal) + `"`)
		default:
			out.WriteString(plainDate(group(4), group(5), group(0)))
		}
	}

	return out.String() + text[end:]
}

// plainDate returns the JSON of a date that is given as text or in milliseconds, or extended if no timestamp can hold it. All dates have
// one width, so they sort as text.
func plainDate(text, millis, extended string) string {
	date, err := time.Parse(time.RFC3339, text)
	if millis != "" {
		var n int64
		n, err = strconv.ParseInt(millis, 10, 64)
		date = time.UnixMilli(n)
	}
	if err != nil {
		return extended
	}

	if year := date.UTC().Year(); year < 1 || year > 9999 {
		return extended
	}
	return `"` + string(columnar.AppendTime(nil, date.UnixMicro(), schema.Timestamp)) + `"`
}
