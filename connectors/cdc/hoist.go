package cdc

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/internal/hoist"
	"sluice.io/sluice/internal/text/jsontext"
)

// hoistable returns a value that is not an object as an object whose only member is hoist.Column. isText reports whether the converter
// declares every value to be text. Objects, nulls and damaged values are returned as they are.
func hoistable(value []byte, isText bool) []byte {
	s := js.Text(value)
	if isText && utf8.ValidString(s) {
		return fmt.Appendf(nil, `{%q:%s}`, hoist.Column, jsontext.Quote(s))
	}
	s = strings.TrimSpace(strings.TrimPrefix(s, "\uFEFF"))
	inner := payload(s)
	if inner == "null" || strings.HasPrefix(inner, "{") || !json.Valid([]byte(s)) {
		return value
	}

	row := fmt.Appendf(nil, `{%q:%s}`, hoist.Column, inner)
	members, hasSchema := strings.CutPrefix(js.MemberText(s, "schema"), "{")
	if !hasSchema {
		return row
	}
	return fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"field":%q,%s]},"payload":%s}`, hoist.Column, members, row)
}
