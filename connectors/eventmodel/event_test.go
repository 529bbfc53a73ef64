package eventmodel

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestRecord checks the bytes of a record, which consumers in other languages read.
func TestRecord(t *testing.T) {
	id := NewCommandID("customer", "C1", "6d0c")
	e := Event{
		ID:            id.EventID(0),
		Type:          "CustomerCreated",
		AggregateID:   "C1",
		AggregateType: "customer",
		Data:          json.RawMessage(`{"name":"A<b>&"}`),
		Version:       1,
		CreatedAt:     noon.Add(1500 * time.Nanosecond).Truncate(time.Microsecond),
	}

	got, err := e.Encode()
	const want = `{"event_id":"b796a5d5-58f8-570a-a887-93e7f8dfb90f","event_type":"CustomerCreated","aggregate_id":"C1",` +
		`"aggregate_type":"customer","event_data":{"name":"A<b>&"},"metadata":{},"event_version":1,"created_at":"2026-03-01T12:00:00.000001Z"}`
	if err != nil || string(got) != want {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}

	back, err := Decode(got)
	e.Metadata = json.RawMessage("{}")
	if err != nil || !reflect.DeepEqual(*back, e) {
		t.Errorf("read again: %+v, %v", back, err)
	}
}

func TestDecodeRefuses(t *testing.T) {
	const whole = `{"event_id":"1","event_type":"X","aggregate_id":"C1","aggregate_type":"customer","event_data":{},"metadata":{},` +
		`"event_version":1,"created_at":"2026-03-01T12:00:00Z"}`
	if _, err := Decode([]byte(whole)); err != nil {
		t.Fatal(err)
	}

	for old, wrong := range map[string]string{
		`"event_id":"1"`:                      `"event_id":""`,
		`"event_type":"X"`:                    `"t":"X"`,
		`"aggregate_id":"C1"`:                 `"a":1`,
		`"event_version":1`:                   `"event_version":0`,
		`"event_data":{}`:                     `"event_data":[]`,
		`"metadata":{}`:                       `"metadata":"x"`,
		`"created_at":"2026-03-01T12:00:00Z"`: `"c":1`,
		`}`:                                   ``,
	} {
		if e, err := Decode([]byte(strings.Replace(whole, old, wrong, 1))); err == nil || !strings.HasPrefix(err.Error(), "not an event: ") {
			t.Errorf("with %s: %+v, %v", wrong, e, err)
		}
	}
}

func TestKey(t *testing.T) {
	if kind, id, ok := ParseKey(Key("order", "acme/order-7")); kind != "order" || id != "acme/order-7" || !ok {
		t.Errorf("%q %q %v", kind, id, ok)
	}
	for _, key := range []string{"", "order", "order/", "/7"} {
		if _, _, ok := ParseKey(key); ok {
			t.Errorf("%q is accepted as a key", key)
		}
	}
}

// TestSeen checks that the last eight commands are remembered, also in the header, and that lists are never modified.
func TestSeen(t *testing.T) {
	var s Seen
	for i := range 20 {
		before := s
		s = s.With(NewCommandID("a", "1", fmt.Sprint(i)))
		other := before.With(NewCommandID("a", "1", "other"))
		if !s.Has(NewCommandID("a", "1", fmt.Sprint(i))) || !other.Has(NewCommandID("a", "1", "other")) {
			t.Fatal("two lists share their memory")
		}
	}

	if len(s) != maxSeen || s.Has(NewCommandID("a", "1", "11")) || !s.Has(NewCommandID("a", "1", "12")) ||
		s.Has(NewCommandID("a", "2", "12")) {
		t.Errorf("%d are known", len(s))
	}

	back, err := DecodeSeen(s.Encode())
	if err != nil || !reflect.DeepEqual(back, s) {
		t.Errorf("read again: %v, %v", back, err)
	}
	if _, err := DecodeSeen(make([]byte, 17)); err == nil {
		t.Error("17 bytes are accepted")
	}
}

// TestHistories sends random commands with clocks that move in both directions. Versions must have no gaps, times must
// not decrease, ids must be unique, and replaying the events must result in the same aggregate.
func TestHistories(t *testing.T) {
	m := mustParse(t, string(Sample))
	rapid.Check(t, func(t *rapid.T) {
		a := Aggregate{Type: "customer", ID: "C1"}
		replayed, row, ids := a, map[string]any(nil), map[string]bool{}
		for i := range rapid.IntRange(1, 12).Draw(t, "commands") {
			city := rapid.SampledFrom([]string{"Lisbon", "Porto", "Faro"}).Draw(t, "city")
			data, _ := json.Marshal(map[string]any{
				"name":   "Ana",
				"email":  city + "@example.org",
				"city":   city,
				"reason": rapid.String().Draw(t, "reason"),
			})

			c := &Command{
				Name: rapid.SampledFrom([]string{"CreateCustomer", "ChangeAddress", "UpdateEmail", "DeleteCustomer"}).Draw(t, "command"),
				Data: data,
				ID:   NewCommandID(a.Type, a.ID, fmt.Sprint(i)),
				Now:  noon.Add(time.Duration(rapid.IntRange(-1e9, 1e9).Draw(t, "clock"))),
			}

			before := a
			list, after, err := m.Decide(a, c)
			if exists := a.Exists(); (c.Name == "CreateCustomer") == exists && err == nil {
				t.Fatalf("%s was accepted, exists %v", c.Name, exists)
			}
			if !reflect.DeepEqual(before, a) {
				t.Fatal("the aggregate was written to")
			}

			for i := range list {
				value, err := list[i].Encode()
				if err != nil {
					t.Fatal(err)
				}

				e, err := Decode(value)
				if err != nil {
					t.Fatal(err)
				}
				if e.Version != replayed.Version+1 || !e.CreatedAt.After(replayed.LastAt) || ids[e.ID] {
					t.Fatalf("%+v follows %+v", e, replayed)
				}

				ids[e.ID] = true
				effect, err := m.Effect(e)
				reported, gone := effect.Row, effect.Delete
				if err != nil {
					t.Fatal(err)
				}

				if gone {
					row = nil
				} else if row == nil {
					row = map[string]any{"name": nil, "email": nil, "city": nil}
				}

				for i, v := range reported.Values {
					if v.State != 0 {
						row[reported.Shape.Names[i]] = native(v)
					}
				}
				replayed, err = m.Evolve(replayed, e)
				if err != nil {
					t.Fatal(err)
				}
			}

			a = after
			if !reflect.DeepEqual(a, replayed) || !reflect.DeepEqual(a.State(), row) {
				t.Fatalf("commands %+v\nreplay   %+v\nreported %v", a, replayed, row)
			}
		}
	})
}

// TestNumbers: a number that is accepted is written again as the same number, and stays whole or not.
func TestNumbers(t *testing.T) {
	m := mustParse(t, `a: {events: {X: }, commands: {C: {events: "[{'type': 'X', 'data': {'n': data.n}}]"}}}`)
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.Map(rapid.Int64(), func(i int64) string { return fmt.Sprint(i) }), rapid.Map(rapid.Float64(),
			func(f float64) string {
				return fmt.Sprintf("%e", f)
			}), rapid.StringMatching(`-?(0|[1-9][0-9]{0,24})(\.[0-9]{1,20})?`)).Draw(t, "n")

		got, _, err := m.Decide(Aggregate{Type: "a", ID: "1"}, &Command{Name: "C", Data: []byte(`{"n":` + n + `}`), Now: noon})
		if err != nil {
			if !strings.Contains(err.Error(), "more digits") {
				t.Fatal(err)
			}
			return
		}

		back := strings.TrimSuffix(strings.TrimPrefix(string(got[0].Data), `{"n":`), "}")
		if digits(back) != digits(n) {
			t.Fatalf("%s became %s", n, back)
		}
		if strings.ContainsAny(n, ".e") != strings.ContainsAny(back, ".e") {
			t.Fatalf("%s became %s", n, back)
		}
	})
}

// FuzzParse: no text brings Parse down, and each mistake has a place.
func FuzzParse(f *testing.F) {
	f.Add(Sample)
	f.Add([]byte(orders))
	f.Add([]byte("a: {events: {X: {set: \"{data: 1}\"}}}"))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Parse(text)
		if err != nil {
			for _, x := range err.(Mistakes) {
				if x.Line < 1 || x.Column < 1 || x.Text == "" {
					t.Errorf("%+v", x)
				}
			}
			return
		}

		m.Test()
	})
}

// Event stores contain these IDs, and recognize a repeated command by them.
func TestCommandAndEventIDsNeverChange(t *testing.T) {
	command := NewCommandID("account", "Aß1", "key-1")
	got := fmt.Sprintf("%x %s %s", command[:], command.EventID(0), command.EventID(12))

	const want = "dee131e3a5c1540db34fa7c1e23747dc 9c83cba9-a434-56fa-92f4-69cbd1c2f11f e8a965cc-38d8-53d6-bcd2-6943dac69eb8"
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Has reports whether the command is among them.
func (s Seen) Has(c CommandID) bool { return slices.Contains(s, c) }
