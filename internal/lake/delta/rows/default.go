package rows

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// metaDefault is the metadata key of a column's default, which is SQL.
const metaDefault = "CURRENT_DEFAULT"

// Default returns the value for a column that a new row does not mention: the column's default, or NULL. It supports
// literals and the clock (current_timestamp(), now(), current_date()), and returns an error for anything else.
func Default(f *schema.Field, now time.Time) (connectors.Value, error) {
	raw, ok := f.Metadata[metaDefault]
	if !ok {
		return connectors.NullValue(), nil
	}

	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return connectors.NullValue(), fmt.Errorf("the default of column %s is not text: %s", f.Name, raw)
	}
	if v, ok := defaultOf(strings.TrimSpace(text), f.Type, now); ok {
		return v, nil
	}

	return connectors.NullValue(),
		fmt.Errorf("column %s has the default %s, which Sluice cannot compute: use a constant, or remove it "+
			"(ALTER TABLE … ALTER COLUMN %s DROP DEFAULT)", f.Name, text, f.Name)
}

// HasDefault reports whether a column has a default.
func HasDefault(f *schema.Field) bool { return f.Metadata[metaDefault] != nil }

// Supported forms of a default: a quoted string, perhaps after its type, and a word or number, or a call without
// arguments.
var (
	quotedDefault = regexp.MustCompile(`(?s)^(?:([A-Za-z_]+)\s*)?'((?:[^'\\]|'')*)'$`)
	plainDefault  = regexp.MustCompile(`^([+-]?[\w.]+(?:[eE][+-]?\d+)?)\s*(\(\s*\))?$`)
)

func defaultOf(text string, t schema.Type, now time.Time) (v connectors.Value, ok bool) {
	if n := len(text); n > 1 && text[0] == '"' && text[n-1] == '"' && !strings.ContainsAny(text[1:n-1], `"'\`) {
		text = "'" + text[1:n-1] + "'" // Spark also allows these quotes
	}
	if m := quotedDefault.FindStringSubmatch(text); m != nil {
		return quotedValue(strings.ToUpper(m[1]), strings.ReplaceAll(m[2], "''", "'"), t)
	}

	m := plainDefault.FindStringSubmatch(text)
	if m == nil {
		return v, false
	}

	timed := t.Kind == schema.Timestamp || t.Kind == schema.TimestampNTZ
	switch word := strings.ToUpper(m[1]); {
	case word == "NULL" && m[2] == "":
		return connectors.NullValue(), true
	case timed && (word == "CURRENT_TIMESTAMP" || (word == "NOW" && m[2] != "")):
		return connectors.Int(t.Kind, now.UnixMicro()), true
	case t.Kind == schema.Date && (word == "CURRENT_DATE" || (word == "CURDATE" && m[2] != "")):
		return connectors.Int(t.Kind, now.Unix()/86400), true
	case m[2] != "", timed, t.Kind == schema.Date, t.Kind == schema.String, t.Kind == schema.Binary:
		return v, false
	case t.Kind == schema.Boolean:
		return parseLiteral(word, t)
	default: // a number may have a type suffix: 5L, 1.5BD
		return parseLiteral(strings.TrimRight(word, "LSYDBF"), t)
	}
}

// quotedValue returns the value of a string literal, which may follow its type: DATE '…', TIMESTAMP '…', X'…'.
func quotedValue(prefix, text string, t schema.Type) (v connectors.Value, ok bool) {
	switch {
	case prefix == "X" && t.Kind == schema.Binary:
		b, err := hex.DecodeString(text)
		return connectors.Bytes(string(b)), err == nil
	case prefix == "DATE" && t.Kind != schema.Date, strings.HasPrefix(prefix, "TIMESTAMP") && t.Kind != schema.Timestamp &&
		t.Kind != schema.TimestampNTZ:
		return v, false
	case prefix != "" && prefix != "DATE" && !strings.HasPrefix(prefix, "TIMESTAMP"):
		return v, false
	}

	return parseLiteral(text, t)
}
