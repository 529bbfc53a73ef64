package formats

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

// Decoders take shortcuts for records that resemble earlier ones. A new decoder has learnt none, so it shows what the general code returns.

const (
	shortcutFields = `"type":"struct","fields":[{"type":"int64","field":"id"},{"type":"string","optional":true,"field":"note"},` +
		`{"type":"double","optional":true,"field":"sum"}]`
	postgresSource = `{"connector":"postgresql","ts_ms":1767225600000,"db":"d1","table":"t2","sequence":"[\"340\",\"396\"]","lsn":396}`
	mysqlSource    = `{"connector":"mysql","ts_us":1767225600000001,"table":"t2","server_id":17,"file":"log.000012","pos":4711,"row":0}`
)

var shortcutRows = []string{
	`{"id":10,"note":"a b","sum":12.50}`,
	`{"id":-9223372036854775808,"note":null,"sum":-0.0}`,
	`{"id": 10, "note": "\u00e9\ud800é", "sum": 1e3}`,
	`{"id":10,"note":"__debezium_unavailable_value"}`,
	`{"id":10,"sum":0.12345678901234567891}`,
	`{"id":10,"id":11}`,
	`{"id":10}`,
	`{"id":"__debezium_unavailable_value"}`,
	`{"id":{"scale":1,"value":"ZA=="},"note":[true, {"a":false}]}`,
	`{"id":{"value":1,"set":true}}`,
	`{"schema":1,"payload":{"id":1}}`,
	`{"schema":null,"payload":{"id":1}}`,
	`{"payload":{"id":1},"schema":1}`,
	`{"payload":{"id":1},"schema":null}`,
	`{}`,
}

func withRowSchema(row string) string {
	return `{"schema":{` + shortcutFields + `},"payload":` + row + `}`
}

// shortcutValues returns values of all forms that contain a row.
func shortcutValues(row string) []string {
	envelope := func(before, after, source, op string) string {
		const format = `{"before":%s,"after":%s,"source":%s,"transaction":{"id":"7:396","total_order":10},"op":%q,"ts_ms":1767225600003}`
		return fmt.Sprintf(format, before, after, source, op)
	}
	const schema = `{"type":"struct","fields":[{` + shortcutFields + `,"field":"before"},{` + shortcutFields + `,"field":"after"}]}`

	return []string{
		row,
		withRowSchema(row),
		strings.Replace(withRowSchema(row), `"type"`, `"name":"io.confluent.connect.avro.Union","type"`, 1),
		envelope("null", row, postgresSource, "c"),
		envelope(row, "null", postgresSource, "d"),
		envelope(row, row, mysqlSource, "u"),
		envelope("null", row, "5", "c"),
		envelope("null", row, "null", "c"),
		`{"schema":` + schema + `,"payload":` + envelope(row, row, postgresSource, "u") + `}`,
	}
}

var shortcutSettings = []map[string]string{
	{"cdc.format": "debezium"},
	{"cdc.format": "debezium", "silver.keys": "id"},
	{"cdc.format": "auto"},
	{"cdc.format": "auto", "silver.keys": "id"},
	{"cdc.format": "append"},
	{"cdc.format": "append", "format.append.split": "lines", "format.append.metadata": "offset"},
}

// compareWithNewDecoders decodes each record three times, which is enough to learn its shape and to use that.
func compareWithNewDecoders(t rapid.TB, settings map[string]string, records []connectors.Record) {
	all := Default()
	newDecoder := func() connectors.Decoder {
		d, err := all.New(settings["cdc.format"], cdc.Options{Config: settings})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}

	// One decoder is recycled after each record. The results of the other are compared when it has decoded all of them.
	experienced, keeping := newDecoder(), newDecoder()
	var got []connectors.Change
	var later []func()
	for _, record := range records {
		want, wantErr := newDecoder().Decode(nil, &record)
		if len(want) > 0 && want[0].Kind == connectors.Tombstone { // Earlier events tell whether its key is one of MongoDB.
			continue
		}

		compare := func(got []connectors.Change, err error) {
			if !slices.EqualFunc(got, want, identicalChanges) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
				t.Fatalf("key %q, value %q:\n got %+v, %v\nwant %+v, %v", record.Key, record.Value, got, err, want, wantErr)
			}
		}

		for range 3 {
			kept, keptErr := keeping.Decode(nil, &record)
			later = append(later, func() { compare(kept, keptErr) })

			// A read beyond the record panics, and whatever the decoder keeps of it is overwritten.
			lent := record
			lent.Key = slices.Clip(bytes.Clone(record.Key))
			lent.Value = slices.Clip(bytes.Clone(record.Value))

			var err error
			got, err = experienced.Decode(got[:0], &lent)
			compare(got, err)

			connectors.Recycle(experienced)
			clear(lent.Key)
			clear(lent.Value)
		}
	}

	for _, compare := range later {
		compare()
	}
}

func identicalChanges(a, b connectors.Change) bool {
	for _, row := range []*connectors.Row{&a.Key, &a.Before, &a.After, &b.Key, &b.Before, &b.After} {
		if len(row.Values) == 0 {
			row.Values = nil
		}
	}
	return reflect.DeepEqual(a, b)
}

// damage replaces up to two bytes of a text, inserts something, or cuts the text off.
func damage(t *rapid.T, text []byte) []byte {
	at := len(text) - rapid.IntRange(0, len(text)).Draw(t, "bytes from the end")
	end := min(len(text), at+rapid.SampledFrom([]int{1, 0, 2, len(text)}).Draw(t, "removed"))
	pieces := []string{"0", "7", "", " ", "\n", `"`, `\`, "}", "{", ",", ":", ".", "-", "e", "d", "null", `,"x":1`, "\xff", "\x00"}
	return slices.Concat(text[:at], []byte(rapid.SampledFrom(pieces).Draw(t, "inserted")), text[end:])
}

func TestShortcutsAgreeWithTheGeneralCode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var records []connectors.Record
		for range 6 {
			row := rapid.SampledFrom(shortcutRows).Draw(t, "row")
			key := []byte(rapid.SampledFrom([]string{row, withRowSchema(row), `{"id":10}`, `"text"`, ""}).Draw(t, "key"))
			value := []byte(rapid.SampledFrom(shortcutValues(row)).Draw(t, "value"))
			records = append(records,
				connectors.Record{Key: key, Value: value},
				connectors.Record{Key: key, Value: bytes.ReplaceAll(value, []byte("7"), []byte("8"))},
				connectors.Record{Key: damage(t, key), Value: value},
				connectors.Record{Key: key, Value: damage(t, value)})
		}

		for _, settings := range shortcutSettings {
			compareWithNewDecoders(t, settings, records)
		}
	})
}

func FuzzShortcuts(f *testing.F) {
	for i, row := range shortcutRows {
		next := shortcutRows[(i+1)%len(shortcutRows)]
		for form, value := range shortcutValues(row) {
			f.Add([]byte(row), []byte(value), []byte(next), []byte(shortcutValues(next)[form]))
		}
	}

	f.Fuzz(func(t *testing.T, key, value, nextKey, nextValue []byte) {
		first, next := connectors.Record{Key: key, Value: value}, connectors.Record{Key: nextKey, Value: nextValue}
		for _, settings := range shortcutSettings {
			compareWithNewDecoders(t, settings, []connectors.Record{first, next, first})
		}
	})
}

func TestAFamiliarEventIsDecodedWithoutAllocating(t *testing.T) {
	for _, value := range []string{shortcutRows[0], withRowSchema(shortcutRows[0])} {
		d, err := Default().New("append", cdc.Options{})
		if err != nil {
			t.Fatal(err)
		}

		record := connectors.Record{Value: []byte(value)}
		var changes []connectors.Change
		allocations := testing.AllocsPerRun(1000, func() {
			changes, err = d.Decode(changes[:0], &record)
			if err != nil {
				t.Fatal(err)
			}
			connectors.Recycle(d)
		})
		if allocations > 0 {
			t.Errorf("%s takes %v allocations", value, allocations)
		}
	}
}
