package events

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/schema"
)

// record returns an event as a store writes it to an offset.
func record(t *testing.T, offset int64, e eventmodel.Event) connectors.Record {
	t.Helper()
	if e.CreatedAt.IsZero() {
		e.CreatedAt = time.UnixMicro(1_790_000_000_000_000 + e.Version).UTC()
	}
	value, err := e.Encode()
	if err != nil {
		t.Fatal(err)
	}

	return connectors.Record{
		Topic:     "events.crm",
		Partition: 3,
		Offset:    offset,
		Key:       []byte(eventmodel.Key(e.AggregateType, e.AggregateID)),
		Value:     value,
		Headers: []connectors.Header{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, offset)},
			{Key: eventmodel.HeaderSeen, Value: make([]byte, 16)}},
	}
}

func customer(version int64) eventmodel.Event {
	return eventmodel.Event{
		ID:            "e1",
		Type:          "CustomerCreated",
		AggregateType: "customer",
		AggregateID:   "a/1",
		Version:       version,
		Data:          json.RawMessage(`{"name":"Ana"}`),
	}
}

func TestWhatRecordsCountFor(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(r *connectors.Record)
		want   Standing
		letter string // in the reason of the dead letter
	}{
		{name: "an event", change: func(*connectors.Record) {}},
		{name: "a barrier", want: Barrier, change: func(r *connectors.Record) { r.Key, r.Value, r.Headers = nil, nil, nil }},
		{name: "a batch after a foreign record", want: Void, change: func(r *connectors.Record) { r.Offset++ }},
		{name: "a void record need not be an event", want: Void, change: func(r *connectors.Record) { r.Offset, r.Value = 0, []byte("?") }},
		{name: "no header", letter: "another program wrote it", change: func(r *connectors.Record) { r.Headers = r.Headers[1:] }},
		{name: "a tombstone", letter: "another program wrote it", change: func(r *connectors.Record) { r.Value, r.Headers = nil, nil }},
		{
			name:   "a header of something else",
			letter: `header at is "noon"`,
			change: func(r *connectors.Record) { r.Headers[0].Value = []byte("noon") },
		},
		{name: "zeros before the offset", letter: `header at is "07"`, change: func(r *connectors.Record) { r.Headers[0].Value = []byte("07") }},
		{name: "a null header", letter: "not an offset", change: func(r *connectors.Record) { r.Headers[0].Value = nil }},
		{name: "no JSON", letter: "not an event", change: func(r *connectors.Record) { r.Value = []byte("{") }},
		{name: "no value", letter: "not an event", change: func(r *connectors.Record) { r.Value = nil }},
		{
			name:   "another aggregate's key",
			letter: `the record's key is "customer/b"`,
			change: func(r *connectors.Record) { r.Key = []byte("customer/b") },
		},
	} {
		r := record(t, 7, customer(1))
		c.change(&r)
		e, got, err := Read(&r)
		bad, poison := connectors.IsPoison(err)
		switch {
		case c.letter != "":
			if !poison || !strings.Contains(bad.Error(), c.letter) {
				t.Errorf("%s: %v, want a dead letter with %q", c.name, err, c.letter)
			}
		case err != nil || got != c.want || (e != nil) != (got == Valid):
			t.Errorf("%s: standing %d, event %v, error %v; want %d", c.name, got, e, err, c.want)
		}
	}
}

// A decoder that has read the earlier events returns the whole row; another one returns what the event sets. Without a
// model the row has the columns that every read model has.
func TestChangesCarryKnownColumns(t *testing.T) {
	t.Parallel()
	d, err := New(cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}
	another, err := New(cdc.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var cs []connectors.Change
	for i, by := range []*Decoder{d, d, another} {
		r := record(t, 40+int64(i), customer(int64(i+1)))
		cs, err = by.Decode(cs, &r)
		if err != nil {
			t.Fatal(err)
		}
	}

	barrier := connectors.Record{Offset: 43}
	cs, err = d.Decode(cs, &barrier)
	if err != nil {
		t.Fatal(err)
	}

	all := []string{ColumnID, ColumnVersion, ColumnLast, ColumnFirst}
	for i, want := range []struct {
		columns []string
		omitted connectors.Omitted
	}{{all, connectors.OmittedNull}, {all, connectors.OmittedNull}, {all[:3], connectors.OmittedUnchanged}} {
		c := cs[i]
		if !reflect.DeepEqual(c.After.Shape.Names, want.columns) || c.Omitted != want.omitted || c.After.Get(ColumnVersion).Int != int64(i+1) ||
			c.Key.Get(ColumnID).Str != "a/1" || c.Source.Table != "customer" || c.Op != connectors.Update || c.PosQuality != connectors.OffsetOnly ||
			c.Position != "" || (i == 1 && c.After.Get(ColumnFirst) != cs[0].After.Get(ColumnFirst)) {
			t.Errorf("event %d: %+v", i+1, c)
		}
	}

	if cs[3].Kind != connectors.Control || cs[3].OpText != "control" {
		t.Errorf("a barrier: %+v", cs[3])
	}
}

func TestRowsRestoreTheEvent(t *testing.T) {
	t.Parallel()
	d, err := NewRows()
	if err != nil {
		t.Fatal(err)
	}

	for _, data := range []string{
		`{}`, `{"city":"Porto","zip":"01234","floor":"5","n":5,"f":1.50,"big":12345678901234567890123}`,
		`{"t":true,"s":"true","z":null,"s2":"null","l":[1,"2"],"m":{"a":null},"text":"{\"a\":1}"}`,
		`{"a \"name\"":"q\"uote","ü":"\u00fc","e":"","blank":" 7 ","quoted":"\"x\"","<&>":"<&>"}`,
	} {
		e := customer(9)
		e.Data = json.RawMessage(data)
		e.Metadata = json.RawMessage(`{"user":"7"}`)
		e.CreatedAt = time.UnixMicro(1_790_000_000_123_456).UTC()
		r := record(t, 1<<40, e)
		cs, err := d.Decode(nil, &r)
		if err != nil {
			t.Fatal(err)
		}

		row := cs[0].After.Values
		if row[ColPartition].Int != 3 || row[ColOffset].Int != 1<<40 || row[ColEventData].Kind != schema.Map {
			t.Errorf("row %+v", row)
		}

		got, err := EventOf(row)
		if err != nil {
			t.Fatal(err)
		}
		if same(t, got.Data) != same(t, e.Data) || same(t, got.Metadata) != same(t, e.Metadata) {
			t.Errorf("%s came back as %s", data, got.Data)
		}

		got.Data = nil
		got.Metadata = nil
		e.Data = nil
		e.Metadata = nil
		if !reflect.DeepEqual(*got, e) {
			t.Errorf("%+v came back as %+v", e, *got)
		}
	}

	twice := customer(1)
	twice.Data = json.RawMessage(`{"a":"1","a":2}`)
	r := record(t, 0, twice)
	cs, err := d.Decode(nil, &r)
	if err != nil || len(cs[0].After.Values[ColEventData].Kids()) != 2 || cs[0].After.Values[ColTexts].State != connectors.Null {
		t.Errorf("a duplicate member: %+v, %v", cs, err)
	}
}

// same formats JSON in one form, with all digits of its numbers.
func same(t *testing.T, data json.RawMessage) string {
	t.Helper()
	dec := json.NewDecoder(strings.NewReader(string(data)))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("%s: %v", data, err)
	}
	return fmt.Sprintf("%#v", v)
}
