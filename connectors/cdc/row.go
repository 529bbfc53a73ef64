package cdc

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/internal/text/spelling"
)

// isRow reports whether a value that no format claims is a plain row, as Kafka Connect's JDBC source, ksqlDB and tools
// with an upsert mode write it. Its key is the columns of silver.keys, or else those of the record's key. Each of them
// is in the value, or only in the record's key. Without silver.keys, a column that both have must be equal.
func isRow(rec *connectors.Record, o Options) bool {
	value, key := payload(valueText(rec)), keyText(rec)
	if !strings.HasPrefix(strings.TrimSpace(value), "{") {
		return false
	}
	if takesRows(o.Config) {
		return true
	}

	keys, n := o.KeyColumns(), 0
	for i, k := range keys {
		t := column(value, k)
		if t == "" && o.derived.MayAdd(memberNames(value), k) {
			t = k // its value is not known yet
		}

		if t == "" {
			t = keyPart(key, keys, i)
			if t == "" || hides(value, k) {
				return false
			}
		}

		if t != "null" { // a part of a key may be NULL, not all of it
			n++
		}
	}

	if len(keys) > 0 {
		return n > 0
	}

	for name, text := range js.Members(key) {
		n++
		if strings.Contains(name, `\`) {
			name, _ = new(js.Reader).Unescape(name)
		}
		if asInteger(js.MemberText(value, name)) != asInteger(text) && (column(value, name) != "" || hides(value, name)) {
			return false
		}
	}

	return n > 0
}

// asInteger returns the JSON of a whole number such as 7.0 without its fraction, and any other JSON as it is.
func asInteger(text string) string {
	if whole, fraction, _ := strings.Cut(text, "."); strings.Trim(fraction, "0") == "" {
		return whole
	}
	return text
}

// takesRows reports whether a transform makes the key or the row from a value, so that the record need not show them.
func takesRows(config map[string]string) bool {
	for alias := range strings.SplitSeq(config["transforms"], ",") {
		class := strings.TrimSpace(config["transforms."+strings.TrimSpace(alias)+".type"])
		if strings.HasSuffix(class, "ValueToKey") || strings.HasSuffix(class, "ExtractField$Value") ||
			strings.HasSuffix(class, "HoistField$Value") {
			return true
		}
	}
	return false
}

// column returns the text of the member of an object that a name in a setting means, or "".
func column(object, name string) string {
	if t := js.MemberText(object, name); t != "" {
		return t
	}
	var names, texts []string
	for n, t := range js.Members(object) {
		names, texts = append(names, n), append(texts, t)
	}

	if i := spelling.Index(names, name); i >= 0 {
		return texts[i]
	}
	return ""
}

func memberNames(object string) (names []string) {
	for name := range js.Members(object) {
		names = append(names, name)
	}
	return names
}

// keyText returns the record's key without its schema.
func keyText(rec *connectors.Record) string {
	key := payload(strings.TrimPrefix(js.Text(rec.Key), "\uFEFF"))
	return key[js.Space(key, 0):]
}

// keyPart returns the text that a record's key has for column i of silver.keys, or "". An object names its columns, an
// array has all of them in order, and a single value or plain text stands for the only one.
func keyPart(key string, columns []string, i int) string {
	switch {
	case strings.HasPrefix(key, "{"):
		return column(key, columns[i])
	case strings.HasPrefix(key, "["):
		var parts []json.RawMessage
		if json.Unmarshal([]byte(key), &parts) == nil && len(parts) == len(columns) {
			return string(parts[i])
		}
	case len(columns) == 1 && isText(key):
		return key
	}

	return ""
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

// imageNames are what change events call the row that they carry.
var imageNames = []string{"before", "after", "old", "new", "data", "row", "record", "payload", "value", "fields", "columns", "document"}

// hides reports whether a value that lacks a column of its key only seems to be a row without it: it is an event of an
// unknown format, which has the column in an image of the row.
func hides(value, column string) bool {
	for name, text := range js.Members(value) {
		name = strings.ToLower(name)
		if !slices.ContainsFunc(imageNames, func(image string) bool { return strings.HasPrefix(name, image) || strings.HasSuffix(name, image) }) {
			continue
		}
		if inner, ok := js.TextInText(new(js.Reader), text); ok {
			text = inner
		}
		if text[0] != '"' && strings.Contains(text, `"`+column+`"`) {
			return true
		}
	}

	return false
}

// lacksKey returns the first column of silver.keys that a row does not have.
func lacksKey(rec *connectors.Record, o Options) string {
	value := payload(valueText(rec))
	for _, k := range o.KeyColumns() {
		if strings.HasPrefix(value, "{") && column(value, k) == "" && !o.derived.MayAdd(memberNames(value), k) {
			return k
		}
	}
	return ""
}

// payload returns the payload of a value with embedded schema, or s itself.
func payload(s string) string {
	if !js.MayBeSchema(js.MemberText(s, "schema")) {
		return s
	}
	n := 0
	for range js.Members(s) {
		n++
	}

	if p := js.MemberText(s, "payload"); p != "" && n == 2 {
		return p
	}
	return s
}
