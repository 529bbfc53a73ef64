package capture

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lakeformat/logpos"
)

// wantJSON compares a text with JSON that is laid out for reading. The order of members counts.
func wantJSON(t *testing.T, got []byte, want string) {
	t.Helper()
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(want)); err != nil {
		t.Fatal(err)
	}
	if string(got) != compact.String() {
		t.Errorf("got  %s\nwant %s", got, &compact)
	}
}

// member returns the JSON at a path of member names.
func member(t *testing.T, text []byte, path ...string) []byte {
	t.Helper()
	for _, name := range path {
		var members map[string]json.RawMessage
		if err := json.Unmarshal(text, &members); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		text = members[name]
	}
	return text
}

func change(t *testing.T, e *Encoder, ev *Event) []Message {
	t.Helper()
	messages, err := e.Change("shop.public.orders", ev)
	if err != nil {
		t.Fatal(err)
	}
	return messages
}

func TestEnvelope(t *testing.T) {
	o := &Options{TopicPrefix: "shop", Database: "sales"}
	origin := Origin{Micros: 1_700_000_000_123_456, Sequence: []byte(`"[1]"`), Members: []byte(`"txId":5`)}
	ev := &Event{
		Kind:        Insert,
		Table:       orders(t, o),
		Commit:      9,
		Ordinal:     3,
		After:       row("1", `"a"`, "[]"),
		Origin:      origin,
		Transaction: []byte("5:9"),
	}

	before := time.Now().UnixNano()
	value := change(t, NewEncoder(o, Dialect{Connector: "postgresql"}, 7), ev)[0].Value
	after := time.Now().UnixNano()

	var now int64
	if err := json.Unmarshal(member(t, value, "ts_ns"), &now); err != nil || now < before || now > after {
		t.Errorf("ts_ns is %d, which is not the time of encoding: %v", now, err)
	}
	wantJSON(t, value, fmt.Sprintf(`{"before": null, "after": {"id": 1, "note": "a", "tags": []},
		"source": {"version": "sluice", "connector": "postgresql", "name": "shop", "ts_ms": 1700000000123, "snapshot": "false",
			"db": "sales", "sequence": "[1]", "ts_us": 1700000000123456, "ts_ns": 1700000000123456000, "txId": 5},
		"transaction": {"id": "5:9", "total_order": 3, "data_collection_order": 1},
		"op": "c", "ts_ms": %d, "ts_us": %d, "ts_ns": %d}`, now/1_000_000, now/1000, now))

	ev.Origin = Origin{}
	ev.Transaction = nil
	value = change(t, NewEncoder(o, Dialect{Connector: "mysql"}, 7), ev)[0].Value
	wantJSON(t, member(t, value, "source"), `{"version": "sluice", "connector": "mysql", "name": "shop", "ts_ms": 0, "snapshot": "false",
		"db": "public", "sequence": null, "ts_us": 0, "ts_ns": 0}`)
	wantJSON(t, member(t, value, "transaction"), "null")
}

func TestChangesAreCountedForEachTableAndTransaction(t *testing.T) {
	o := &Options{}
	first, altered, other := orders(t, o), orders(t, o), orders(t, o)
	altered.Columns[1].Name = "remark"
	other.ID.Name = "other"

	e := NewEncoder(o, Dialect{}, 7)
	for i, step := range []struct {
		table        *Table
		commit       uint64
		order, label string
	}{
		{first, 10, "1", "note"}, {first, 10, "2", "note"}, {other, 10, "1", "note"}, {altered, 10, "3", "remark"}, {altered, 20, "1", "remark"},
	} {
		ev := &Event{Kind: Insert, Table: step.table, Commit: step.commit, After: row("1", "2", "3"), Transaction: []byte("x")}
		messages := change(t, e, ev)
		order := member(t, messages[0].Value, "transaction", "data_collection_order")
		if len(messages) != 1 || string(order) != step.order || string(member(t, messages[0].Value, "after", step.label)) != "2" {
			t.Errorf("change %d: %s", i, messages)
		}
	}
}

func TestKeysOfChanges(t *testing.T) {
	const at = "[{__sluice.position 7-100-2}]"
	a, b := row("1", "2", "3"), row("1", "4", "3")
	for name, c := range map[string]struct {
		key           []int
		kind          Kind
		before, after *Row
		want          string
	}{
		"tombstone":               {[]int{0}, Delete, a, b, "{id:1} d {id:1,note:2,tags:3} null " + at + "\n{id:1} " + at},
		"no tombstone, no key":    {nil, Delete, a, nil, "d {id:1,note:2,tags:3} null " + at},
		"update without a key":    {nil, Update, a, b, "u {id:1,note:2,tags:3} {id:1,note:4,tags:3} " + at},
		"order of the key":        {[]int{2, 0}, Insert, b, a, "{tags:3,id:1} c null {id:1,note:2,tags:3} " + at},
		"old row without the key": {[]int{0}, Update, row("", "2", ""), b, "{id:1} u {id:null,note:2,tags:null} {id:1,note:4,tags:3} " + at},
		"second column of the key": {[]int{0, 1}, Update, a, b,
			"{id:1,note:2} d {id:1,note:2,tags:3} null [{__debezium.newkey {id:1,note:4}} " + at[1:] +
				"\n{id:1,note:2} [{__debezium.newkey {id:1,note:4}} " + at[1:] +
				"\n{id:1,note:4} c null {id:1,note:4,tags:3} [{__debezium.oldkey {id:1,note:2}} " + at[1:]},
	} {
		o := &Options{Tombstones: true}
		table := orders(t, o)
		table.Key = c.key
		ev := &Event{Kind: c.kind, Table: table, Commit: 100, Ordinal: 2, Before: c.before, After: c.after}
		if got := brief(t, change(t, NewEncoder(o, Dialect{}, 7), ev)); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestKeysInHeadersHaveNoSchema(t *testing.T) {
	o := &Options{KeySchemas: true}
	messages := change(t, NewEncoder(o, Dialect{}, 7), &Event{
		Kind:   Update,
		Table:  orders(t, o),
		Before: row("1", "", ""),
		After:  row("2", "3", "4"),
	})

	wantJSON(t, messages[0].Headers[0].Value, `{"id": 2}`)
	wantJSON(t, messages[1].Headers[0].Value, `{"id": 1}`)
	wantJSON(t, member(t, messages[1].Key, "payload"), `{"id": 2}`)
	wantJSON(t, member(t, messages[1].Value, "op"), `"c"`)
}

func TestEachOperationCanBeSkipped(t *testing.T) {
	for skipped, letter := range map[Kind]string{Insert: "c", Update: "u", Delete: "d", Truncate: "t"} {
		o := &Options{Skipped: letter}
		e := NewEncoder(o, Dialect{}, 7)
		for kind := Insert; kind <= Truncate; kind++ {
			messages := change(t, e, &Event{Kind: kind, Table: orders(t, o), Before: row("1", "2", "3"), After: row("1", "2", "3")})
			if (len(messages) == 0) != (kind == skipped) {
				t.Errorf("skipped.operations=%s gives %d messages for the kind %d", letter, len(messages), kind)
			}
		}
	}
}

func TestOmittedValues(t *testing.T) {
	o := &Options{Columns: List{Exclude: []*regexp.Regexp{regexp.MustCompile("tags")}}}
	table := orders(t, o)
	table.Columns[1].Type = Int32 // a type without a placeholder

	e := NewEncoder(o, Dialect{}, 7)
	for _, c := range []struct {
		after   *Row
		want    string
		omitted bool
	}{
		{row("1", "", "3"), `{"id": 1}`, true},
		{row("1", "2", ""), `{"id": 1, "note": 2}`, false}, // the omitted column is excluded
	} {
		messages := change(t, e, &Event{Kind: Update, Table: table, After: c.after})
		wantJSON(t, member(t, messages[0].Value, "after"), c.want)
		if e.Omitted() != c.omitted {
			t.Errorf("Omitted is %t for %s", e.Omitted(), c.want)
		}
	}
}

func TestRowsThatCannotBeEncoded(t *testing.T) {
	o := &Options{}
	for want, ev := range map[string]*Event{
		"2 values for 3 columns":  {Kind: Insert, After: row("1", "2")},
		"4 values for 3 columns":  {Kind: Delete, Before: row("1", "2", "3", "4")},
		"without its key columns": {Kind: Update, After: row("", "2", "3")},
		"replica identity":        {Kind: Delete},
	} {
		ev.Table = orders(t, o)
		if _, err := NewEncoder(o, Dialect{}, 7).Change("t", ev); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}

	if _, err := NewEncoder(o, Dialect{}, 7).Copy("t", &Copied{Table: orders(t, o), Row: row("1")}); err == nil {
		t.Error("a copied row with too few values is accepted")
	}
}

func TestCopiedRows(t *testing.T) {
	o := &Options{}
	e := NewEncoder(o, Dialect{}, 7)
	const read = "{id:1} r null {id:1,note:2,tags:3} [{__sluice.position 7-99-0}"
	for _, c := range []struct {
		copied         Copied
		want, snapshot string
	}{
		{Copied{Row: row("1", "2", "3"), From: 50}, read + "]", `"true"`},
		{Copied{Row: row("1", "2", "3"), From: 50, Last: true}, read + " {" + logpos.HeaderFrom + " 50}]", `"last_in_data_collection"`},
		{Copied{Last: true}, "t null null [{__sluice.position 7-99-0}]", `"false"`},
	} {
		c.copied.Table = orders(t, o)
		c.copied.Commit = 99
		c.copied.Origin.Micros = 5000
		messages, err := e.Copy("t", &c.copied)
		if got := brief(t, messages); err != nil || got != c.want {
			t.Fatalf("got %s, %v, want %s", got, err, c.want)
		}
		wantJSON(t, member(t, messages[0].Value, "source", "snapshot"), c.snapshot)
		wantJSON(t, member(t, messages[0].Value, "source", "ts_ms"), "5")
	}
}

func collection() *Table {
	return &Table{
		ID:       TableID{"shop", "orders"},
		Document: true,
		Key:      []int{0},
		Columns:  []Column{{Name: "id", Type: String}, {Name: "document", Type: String}},
	}
}

func TestDocuments(t *testing.T) {
	e := NewEncoder(&Options{Tombstones: true}, Dialect{Connector: "mongodb"}, 7)
	messages := change(t, e, &Event{Kind: Update, Table: collection(), After: row(`"1"`, `"{}"`), Description: []byte(`{"a":1}`)})
	wantJSON(t, member(t, messages[0].Value, "after"), `"{}"`)
	wantJSON(t, member(t, messages[0].Value, "updateDescription"), `{"a": 1}`)

	messages = change(t, e, &Event{Kind: Delete, Table: collection(), Before: row(`"1"`, "")})
	const want = "{id:1} d null null [{__sluice.position 7-0-0}]\n" +
		"{id:1} [{__debezium.context.connectorName mongodb} {__sluice.position 7-0-0}]"
	if got := brief(t, messages); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnEventAfterALargeOne(t *testing.T) {
	o := &Options{}
	e := NewEncoder(o, Dialect{}, 7)
	for _, note := range []string{`"` + strings.Repeat("x", 2<<20) + `"`, `"small"`} {
		messages := change(t, e, &Event{Kind: Insert, Table: orders(t, o), After: row("1", note, "null")})
		if len(messages) != 1 || string(member(t, messages[0].Value, "after", "note")) != note {
			t.Errorf("a value of %d bytes is not sent as it is", len(note))
		}
	}
}
