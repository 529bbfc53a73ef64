package silver_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// drawJSON returns a value with few different names, so that its members collide with those of others.
func drawJSON(t *rapid.T, depth int) string {
	kind := rapid.IntRange(0, 5).Draw(t, "kind")
	if depth == 3 || (kind < 3 && depth > 0) {
		return rapid.SampledFrom([]string{`1`, `-2`, `-0.07`, `null`, `"x"`, `2.5`, `true`, `"7"`, `"7.5"`, `"\u00e9\"<"`, `1e3`, `"\ud800"`,
			`123456789012345678901234`, `0.12345678901234567890123`, `1e999`, `"{}"`}).Draw(t, "scalar")
	}

	var parts []string
	names := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c", "A", "x y"}), 0, 3, rapid.ID).Draw(t, "names")
	for _, name := range names {
		part := drawJSON(t, depth+1)
		if kind != 5 {
			part = fmt.Sprintf("%q:%s", name, part)
		}
		parts = append(parts, part)
	}

	if kind == 5 {
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{" + strings.Join(parts, ",") + "}"
}

func parseExactly(text string) (v any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return err
	}
	return v
}

// sameJSON reports whether two texts are equal apart from their spelling.
func sameJSON(a, b string) bool {
	if a == "" || b == "" {
		return a == b
	}

	first, _ := json.Marshal(parseExactly(a))
	second, _ := json.Marshal(parseExactly(b))
	return string(first) == string(second)
}

// preserves reports whether a stored value of some type has all that was sent. As in a column, a scalar may become text, or the reverse.
func preserves(stored, sent any, t schema.Type) bool {
	if stored == nil || sent == nil {
		return stored == nil && sent == nil
	}

	switch t.Kind {
	case schema.Struct:
		object, isObject := sent.(map[string]any)
		for name, member := range object {
			if member != nil && !slices.ContainsFunc(t.Fields, func(f schema.Field) bool { return columnar.SourceName(&f) == name }) {
				return false
			}
		}
		return isObject && !slices.ContainsFunc(t.Fields, func(f schema.Field) bool {
			return !preserves(stored.(map[string]any)[f.Name], object[columnar.SourceName(&f)], f.Type)
		})
	case schema.Array:
		array, isArray := sent.([]any)
		return isArray && slices.EqualFunc(stored.([]any), array, func(a, b any) bool { return preserves(a, b, *t.Elem) })
	case schema.String:
		text, _ := json.Marshal(sent)
		return stored == sent || sameJSON(stored.(string), string(text))
	}

	number := func(v any) string {
		r, ok := new(big.Rat).SetString(strings.NewReplacer("true", "1", "false", "0").Replace(fmt.Sprint(v)))
		if !ok {
			return "not a number"
		}
		return r.String()
	}
	return number(stored) == number(sent)
}

// nestedEvents returns the records for some values of the column v. Except for appended events, they are Debezium's without a schema, and
// every third one replaces the first row.
func nestedEvents(x *sink, mode string, values []string) (changes [][]connectors.Change) {
	first := ""
	for n, v := range values {
		row := fmt.Sprintf(`{"n":%d,"v":%s}`, n, v)
		if mode == appendFormat {
			changes = append(changes, x.values(row))
			continue
		}

		id, op, before := n, "c", "null"
		if n%3 == 0 && n > 0 {
			id, op, before = 0, "u", first
		}
		row = fmt.Sprintf(`{"id":%d,%s`, id, row[1:])
		if id == 0 {
			first = row
		}

		key := fmt.Sprintf(`{"id":%d}`, id)
		if mode == withoutKey {
			key = ""
		}
		changes = append(changes, x.send("t", int64(n), key, fmt.Sprintf(`{"op":%q,"before":%s,"after":%s,"ts_ms":1,"source":{"connector":`+
			`"mysql","name":"s","db":"d","table":"t","server_id":1,"file":"log.1","pos":%d,"row":0,"ts_ms":%[4]d}}`, op, before, row, 1000*(n+1))))
	}

	return changes
}

// withoutKey is a setting without effect that stands for a table whose rows are identified by all their values.
const withoutKey = "cdc.format=debezium"

// D7 and D6: however the events are cut into merges, the table has the same types and rows, and each value is stored or rescued.
func TestNestedJSONLosesNothingInAnyBatches(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		values := rapid.SliceOfN(rapid.Custom(func(r *rapid.T) string { return drawJSON(r, 0) }), 2, 7).Draw(r, "values")
		mode := rapid.SampledFrom([]string{appendFormat, "silver.scd.type=1", "silver.scd.type=2", withoutKey}).Draw(r, "mode")
		extra := rapid.SampledFrom([]string{"silver.compatibility=widest", "silver.compatibility=full", "silver.columns.max=8"}).Draw(r, "extra")

		whole := newSink(t, asStructs, mode, extra)
		whole.merge(slices.Concat(nestedEvents(whole, mode, values)...)...)

		cut := newSink(t, asStructs, mode, extra)
		var batch []connectors.Change
		for n, changes := range nestedEvents(cut, mode, values) {
			batch = append(batch, changes...)
			if n < len(values)-1 && rapid.IntRange(0, 2).Draw(r, "continues") == 2 {
				continue
			}

			cut.merge(batch...)
			batch = nil
			if rapid.Bool().Draw(r, "restarts") {
				cut.restart()
			}
		}

		wantRows := len(values)
		if mode != appendFormat && mode != "silver.scd.type=2" {
			wantRows -= (len(values) - 1) / 3
		}

		typ, a, b := cut.typeOf("v"), whole.storedRows(), cut.storedRows()
		if !typ.Equal(whole.typeOf("v")) || typ.Kind < schema.Array || len(a) != wantRows || len(b) != wantRows {
			r.Fatalf("one merge has %d rows of %s, and several have %d of %s, want %d rows", len(a), whole.typeOf("v"), len(b), typ, wantRows)
		}

		for i := range a {
			stored, rescued := string(b[i]["v"]), rescuedIn(b[i], "v")
			if string(a[i]["v"]) != stored || rescuedIn(a[i], "v") != rescued {
				r.Fatalf("one merge stores %s and rescues %s, but several store %s and rescue %s", a[i]["v"], rescuedIn(a[i], "v"), stored, rescued)
			}

			var n int
			cut.must(json.Unmarshal(b[i]["n"], &n))
			if !sameJSON(rescued, values[n]) && (rescued != "" || !preserves(parseExactly(stored), parseExactly(values[n]), typ)) {
				r.Fatalf("%s is stored as %s in %s, and rescued as %s", values[n], stored, typ, rescued)
			}
		}
	})
}
