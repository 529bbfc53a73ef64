package capture

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestValues(t *testing.T) {
	second := func(_ Type, f Append) Append { return f }
	var usual Modes
	iso, nanos := Modes{Time: "isostring"}, Modes{Time: "nanoseconds"}
	for _, c := range []struct {
		f          Append
		text, want string
	}{
		{second(usual.DateOf()), "1969-12-31", "-1"},
		{second(usual.DateOf()), "0044-03-15 BC", "-735160"},
		{second(usual.DateOf()), "-infinity", "-2147472691"},
		{second(usual.DateOf()), "0000-00-00", "null"},
		{second(usual.DateOf()), "2026-02-30", "null"},
		{second(usual.DateOf()), "12/26/2026", "error"},
		{second(iso.DateOf()), "2017-09-15", `"2017-09-15Z"`},
		{second(usual.TimeOf(3)), "00:00:01.5", "1500"},
		{second(usual.TimeOf(6)), "24:00:00", "86400000000"},
		{second(Modes{Time: "adaptive_time_microseconds"}.TimeOf(0)), "-838:59:59", "-3020399000000"},
		{second(iso.TimeOf(6)), "04:05:10.000", `"04:05:10Z"`},
		{second(usual.TimestampOf(3)), "1969-12-31 23:59:59.999", "-1"},
		{second(usual.TimestampOf(6)), "1970-01-02 00:00:00.000001", "86400000001"},
		{second(usual.TimestampOf(6)), "infinity", "9223372036854775807"},
		{second(nanos.TimestampOf(6)), "1970-01-01 00:00:00.25", "250000000"},
		{second(nanos.TimestampOf(6)), "9999-01-01 00:00:00", "error"},
		{second(ZonedOf(6)), "0044-03-15 01:02:03+00 BC", `"-0043-03-15T01:02:03.000000Z"`},
		{appendZoned, "12026-01-01 00:00:00.5+00", `"+12026-01-01T00:00:00.5Z"`},
		{appendZoned, "2026-01-01 00:00:00+02", "error"},
		{second(usual.DecimalOf(5, 2)), "NaN", "error"},
		{second(usual.DecimalOf(5, 2)), "1.234", "error"},
		{second(usual.DecimalOf(5, -2)), "1200", `"DA=="`},
		{second(usual.DecimalOf(5, -2)), "0", `"AA=="`},
		{second(usual.VariableDecimal()), "-1.28", `{"scale":2,"value":"gA=="}`},
		{second(Modes{Decimal: "double"}.VariableDecimal()), "12.00", "12.0"},
		{second(Modes{Decimal: "string"}.DecimalOf(5, 2)), "12.00", `"12.00"`},
	} {
		got, err := c.f(nil, []byte(c.text))
		if err != nil {
			got = []byte("error")
		}
		if string(got) != c.want {
			t.Errorf("%s became %s, not %s", c.text, got, c.want)
		}
	}
}

func TestDecimalsAreTheShortestTwosComplement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`-?[0-9]{1,45}\.[0-9]{3}`).Draw(t, "text")
		want, _ := new(big.Int).SetString(strings.Replace(text, ".", "", 1)+"0", 10)
		out, err := appendUnscaled(nil, []byte(text), 4)
		raw, _ := base64.StdEncoding.DecodeString(strings.Trim(string(out), `"`))
		got, magnitude := new(big.Int).SetBytes(raw), new(big.Int).Set(want)
		if raw[0] >= 0x80 {
			got.Sub(got, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
			magnitude.Not(magnitude)
		}
		if err != nil || got.Cmp(want) != 0 || len(raw) != magnitude.BitLen()/8+1 {
			t.Fatalf("%s became %x, %v", text, raw, err)
		}
	})
}

func TestStringsSurviveJSON(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.String().Draw(t, "text") + string(rapid.SliceOf(rapid.Byte()).Draw(t, "bytes"))
		var got string
		if err := json.Unmarshal(AppendString(nil, []byte(text)), &got); err != nil || got != string([]rune(text)) {
			t.Fatalf("%q became %q, %v", text, got, err)
		}
	})

	if got := string(AppendString(nil, []byte("é\x1f/🙂\n"))); got != `"é\u001F/\uD83D\uDE42\n"` {
		t.Errorf("other escapes than Kafka Connect's: %s", got)
	}
}

// row takes JSON values; "" is omitted.
func row(values ...string) *Row {
	r := &Row{}
	for _, v := range values {
		r.Add(append(r.Buf(), v...))
	}
	return r
}

func orders(t *testing.T, o *Options) *Table {
	table, err := o.NewTable(TableID{"public", "orders"},
		[]Column{{Name: "id", Type: Int32}, {Name: "note", Type: String}, {Name: "tags", Type: ArrayOf(String)}}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// brief returns the key, op, before, after and headers of each message.
func brief(t *testing.T, messages []Message) string {
	var lines []string
	for _, m := range messages {
		var v struct {
			Op            string
			Before, After json.RawMessage
		}
		if err := json.Unmarshal(m.Value, &v); m.Value != nil && err != nil {
			t.Fatalf("%s: %v", m.Value, err)
		}
		line := fmt.Sprintf("%s %s %s %s %s", m.Key, v.Op, []byte(v.Before), []byte(v.After), m.Headers)
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}

	return strings.ReplaceAll(strings.Join(lines, "\n"), `"`, "")
}

func TestChanges(t *testing.T) {
	const at = "{__sluice.position 7-100-2}]"
	note, _ := Pattern(`PUBLIC\.orders\.note`)
	for name, c := range map[string]struct {
		options       Options
		kind          Kind
		before, after *Row
		want          string
		omitted       bool
	}{
		"omitted values": {Options{Placeholder: "?"}, Update, nil, row("1", "", ""), "{id:1} u null {id:1,note:?,tags:[?]} [" + at, true},
		"filled from the old row": {Options{}, Update, row("1", `"a"`, "null"), row("", "", "[]"),
			"{id:1} u {id:1,note:a,tags:null} {id:1,note:a,tags:[]} [" + at, false},
		"key change": {Options{Tombstones: true}, Update, row("1", "", ""), row("2", `"a"`, "null"),
			"{id:1} d {id:1,note:null,tags:null} null [{__debezium.newkey {id:2}} " + at + "\n{id:1} [{__debezium.newkey {id:2}} " + at +
				"\n{id:2} c null {id:2,note:a,tags:null} [{__debezium.oldkey {id:1}} " + at, false},
		"no tombstone": {Options{}, Delete, row("1", "", ""), nil, "{id:1} d {id:1,note:null,tags:null} null [" + at, false},
		"truncate":     {Options{}, Truncate, nil, nil, "t null null [" + at, false},
		"skipped":      {Options{Skipped: "dt"}, Truncate, nil, nil, "", false},
		"a key that is left out of the row": {Options{
			Columns:    List{Exclude: []*regexp.Regexp{note}},
			KeyColumns: []KeyColumns{{regexp.MustCompile("orders"), []*regexp.Regexp{regexp.MustCompile("note")}}},
		},
			Insert, nil, row("1", `"a"`, "null"), "{note:a} c null {id:1,tags:null} [" + at, false},
	} {
		e := NewEncoder(&c.options, Dialect{Connector: "postgresql"}, 7)
		messages, err := e.Change("t", &Event{
			Kind:    c.kind,
			Table:   orders(t, &c.options),
			Commit:  100,
			Ordinal: 2,
			Before:  c.before,
			After:   c.after,
		})
		if got := brief(t, messages); err != nil || got != c.want || e.Omitted() != c.omitted {
			t.Errorf("%s: %v, omitted %t\n%s\nwant\n%s", name, err, e.Omitted(), got, c.want)
		}
	}
}

func TestADeleteWithoutItsKeyIsAnError(t *testing.T) {
	o := &Options{}
	_, err := NewEncoder(o, Dialect{}, 7).Change("t", &Event{Kind: Delete, Table: orders(t, o), Before: row("", `"a"`, "")})
	if f, ok := errors.AsType[*Finding](err); !ok || f.Table.Name != "orders" {
		t.Errorf("error %v", err)
	}
}

func TestSchemasAndAllocations(t *testing.T) {
	o := &Options{KeySchemas: true, ValueSchemas: true, Tombstones: true}
	e := NewEncoder(o, Dialect{Connector: "postgresql"}, 7)
	ev := &Event{Kind: Update, Table: orders(t, o), Before: row("1", "", ""), After: row("2", "", "null"), Transaction: []byte("5:6")}
	messages, _ := e.Change("shop.public.orders", ev)
	const key = `{"schema":{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],"optional":false,` +
		`"name":"shop.public.orders.Key"},"payload":{"id":1}}`
	if string(messages[0].Key) != key || !json.Valid(messages[0].Value) || !json.Valid(messages[2].Value) {
		t.Errorf("key %s, value %s", messages[0].Key, messages[0].Value)
	}

	_, decimal := o.Modes.DecimalOf(30, 2)
	_, timestamp := o.Modes.TimestampOf(6)
	buf := make([]byte, 0, 100)
	number := []byte("-1234567890123456789012.5")
	moment := []byte("2026-01-02 03:04:05.6")
	copied := &Copied{Table: ev.Table, Row: row("1", "null", "null")}
	if n := testing.AllocsPerRun(20, func() {
		_, _ = e.Change("shop.public.orders", ev)
		_, _ = e.Copy("shop.public.orders", copied)
		_, _ = decimal(buf, number)
		_, _ = timestamp(AppendString(buf, moment), moment)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// appendZoned appends a ZonedTimestamp from text in UTC, with as few digits after the second as it needs.
var appendZoned = ofMoments(`"infinity"`, `"-infinity"`, asText(isoSeconds+".999999999"))
