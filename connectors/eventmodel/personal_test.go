package eventmodel

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const persons = `
person:
  personal: [name, email, old_email, address]
  commands:
    Create: {events: "[{'type': 'Created', 'data': data}]"}
    Write:
      rules: [{check: "exists", message: nobody}]
      events: "[{'type': 'Written', 'data': {'old_email': state.email, 'email': data.email}}]"
  events:
    Created: {set: "{'name': data.name, 'email': data.email, 'greeting': 'Hello ' + string(data.name), ?'city': data.?city}"}
    Written: {set: "{'email': data.email}"}
    Moved: {set: "{'city': data.city}"}
    Left: {delete: true}`

// held are the keys of aggregates in memory.
type held map[string][]byte

func (h held) Key(aggregate string, _ KeyID) ([]byte, error) {
	if h[aggregate] == nil {
		return nil, ErrErased
	}
	return h[aggregate], nil
}

func (h held) Erased(aggregate string) (bool, error) { return h[aggregate] == nil, nil }

// TestPersonalDataIsEncrypted checks that a stored event contains no readable personal data, that its key restores the
// event, and that without the key erased members are null.
func TestPersonalDataIsEncrypted(t *testing.T) {
	m := mustParse(t, persons)
	rapid.Check(t, func(t *rapid.T) {
		secret := rapid.StringMatching(`[A-Z]{12}`).Draw(t, "secret")
		data := map[string]any{"name": secret, "address": map[string]any{"street": secret, "no": 7.5}, "city": "Oslo <&> Bergen"}
		if rapid.Bool().Draw(t, "null") {
			data["email"] = nil
		}
		text, err := json.Marshal(data)
		if err != nil {
			t.Fatal(err)
		}

		keys := held{"person/P/1": bytes.Repeat([]byte{7}, KeySize)}
		e := Event{ID: "e1", Type: "Created", AggregateType: "person", AggregateID: "P/1", Version: 1, CreatedAt: noon, Data: text}
		sealed, err := m.Seal(&e, func() (KeyID, []byte, error) { return KeyID{1}, keys["person/P/1"], nil })
		if err != nil {
			t.Fatal(err)
		}

		value, err := sealed.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(value, []byte(secret)) || !bytes.Contains(value, []byte("Bergen")) {
			t.Fatalf("kept: %s", value)
		}

		read := func(keys Keys) (*Event, map[string]any) {
			got, err := Decode(value)
			if err == nil {
				err = m.Open(got, keys)
			}
			if err != nil {
				t.Fatal(err)
			}

			var out map[string]any
			if err := json.Unmarshal(got.Data, &out); err != nil {
				t.Fatal(err)
			}
			return got, out
		}
		if got, out := read(keys); !reflect.DeepEqual(out, data) || got.Sealed != nil || got.Erased != nil {
			t.Fatalf("%v came back as %v, %+v", data, out, got)
		}

		data["name"], data["address"] = nil, nil
		for _, none := range []Keys{held{}, nil} {
			if got, out := read(none); !reflect.DeepEqual(out, data) || !reflect.DeepEqual(got.Erased, []string{"address", "name"}) {
				t.Fatalf("without a key: %v, %+v", out, got)
			}
		}
	})
}

// TestMovedCiphertext checks that an encrypted member cannot be decrypted anywhere else.
func TestMovedCiphertext(t *testing.T) {
	m := mustParse(t, persons)
	key := bytes.Repeat([]byte{7}, KeySize)
	keys := held{"person/1": key, "person/2": key}
	seal := func(id, event string) *Event {
		e := Event{
			ID:            event,
			Type:          "Created",
			AggregateType: "person",
			AggregateID:   id,
			Version:       1,
			CreatedAt:     noon,
			Data:          []byte(`{"name":"Ana","email":"a@b"}`),
		}

		s, err := m.Seal(&e, func() (KeyID, []byte, error) { return KeyID{1}, key, nil })
		if err != nil {
			t.Fatal(err)
		}
		return s
	}

	for name, move := range map[string]func(e *Event){
		"to another aggregate": func(e *Event) { e.AggregateID = "2" },
		"to another event":     func(e *Event) { e.ID = "e2" },
		"to another member": func(e *Event) {
			e.Data = []byte(strings.NewReplacer(`"name"`, `"email"`, `"email"`, `"name"`).Replace(string(e.Data)))
		},
		"a bit flipped": func(e *Event) {
			e.Data = bytes.Replace(e.Data, []byte("sealed:"), []byte("sealed:AAAA"), 1)
		},
	} {
		e := seal("1", "e1")
		move(e)
		if err := m.Open(e, keys); err == nil {
			t.Errorf("%s: read as %s", name, e.Data)
		}
	}

	later := seal("1", "e1")
	later.Sealed.Version = 2
	if err := m.Open(later, keys); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("a later form: %v", err)
	}
}

// TestSealedBytes checks that later releases can read what this one has written.
func TestSealedBytes(t *testing.T) {
	const value = `{"event_id":"e1","event_type":"Created","aggregate_id":"1","aggregate_type":"person",` +
		`"event_data":{"city":"Oslo","name":"sealed:d1i7Kc1eMbe6kH1YIGQcHrUWkoTRxWjjsa2lr/ChLLVz"},` +
		`"metadata":{},"event_version":1,"created_at":"2026-03-01T12:00:00Z",` +
		`"sealed":{"version":1,"key":"0100000000000000","members":["name"]}}`

	e, err := Decode([]byte(value))
	if err != nil {
		t.Fatal(err)
	}
	key := bytes.Repeat([]byte{7}, KeySize)
	if err := mustParse(t, persons).Open(e, held{"person/1": key}); err != nil || string(e.Data) != `{"city":"Oslo","name":"Ana"}` {
		t.Errorf("%s, %v", e.Data, err)
	}
}

// TestErase checks that the row loses its personal data, that new personal data is refused or omitted, and that
// replaying the events without keys results in the same row.
func TestErase(t *testing.T) {
	m := mustParse(t, persons)
	a, log := Aggregate{Type: "person", ID: "1"}, []Event(nil)
	key := bytes.Repeat([]byte{7}, KeySize)
	describe := func(list []Event, after Aggregate, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}

		for i := range list {
			s, err := m.Seal(&list[i], func() (KeyID, []byte, error) { return KeyID{1}, key, nil })
			if err != nil {
				t.Fatal(err)
			}
			log = append(log, *s)
		}

		a = after
	}

	one := func(kind, data string) []Event { return []Event{{Type: kind, Data: []byte(data)}} }
	command := func() *Command { return &Command{ID: CommandID{byte(a.Version)}, Now: noon} }
	if _, _, err := m.Erase(a, command(), ""); err == nil {
		t.Error("nobody was erased")
	}

	describe(m.Append(a, command(), one("Created", `{"name":"Ana","email":"a@b","city":"Oslo"}`)))
	describe(m.Append(a, command(), one("Written", `{"old_email":"a@b","email":"a@c"}`)))
	describe(m.Erase(a, command(), "bo"))
	want := map[string]any{"name": nil, "email": nil, "greeting": nil, "city": "Oslo"}
	if !reflect.DeepEqual(a.State(), want) || a.ErasedAt.IsZero() {
		t.Errorf("the row is %v, erased at %s", a.State(), a.ErasedAt)
	}
	if list, _, err := m.Erase(a, command(), "bo"); err != nil || len(list) > 0 {
		t.Errorf("erased again: %+v, %v", list, err)
	}

	var no *Refused
	if _, _, err := m.Append(a, command(), one("Written", `{"email":"a@d"}`)); !errors.As(err, &no) || no.Reason != Rule ||
		!strings.Contains(no.Text, "email") {
		t.Errorf("personal data of an erased aggregate: %v", err)
	}

	describe(m.Append(a, command(), one("Moved", `{"city":"Rome"}`)))
	late := command()
	late.Forgets = true
	describe(m.Append(a, late, one("Created", `{"name":"Ana","email":"a@b","city":"Bonn"}`)))
	want["city"] = "Bonn"

	again := Aggregate{Type: "person", ID: "1"}
	for i := range log {
		value, err := log[i].Encode()
		if err != nil {
			t.Fatal(err)
		}
		if log[i].Type == "Created" && bytes.Contains(value, []byte("Ana")) {
			t.Errorf("kept: %s", value)
		}

		e, err := Decode(value)
		if err == nil {
			err = m.Open(e, held{})
		}
		if err == nil {
			again, err = m.Evolve(again, e)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	if !reflect.DeepEqual(a.State(), want) || !reflect.DeepEqual(again.State(), want) {
		t.Errorf("the row is %v, and by the events alone %v", a.State(), again.State())
	}

	gone := Aggregate{Type: "person", ID: "2"}
	for _, e := range []Event{{Type: "Created", Data: []byte(`{"name":"Bo","email":"b@b"}`)}, {Type: "Left"}} {
		var err error
		_, gone, err = m.Append(gone, &Command{Now: noon}, []Event{e})
		if err != nil {
			t.Fatal(err)
		}
	}

	list, after, err := m.Erase(gone, &Command{Now: noon}, "")
	if err != nil || after.Exists() {
		t.Errorf("a row that was deleted is back: %+v, %v", after, err)
	}
	if effect, err := m.Effect(&list[0]); err != nil || !effect.Delete {
		t.Errorf("the event brings a deleted row back: %v", err)
	}
}

// TestPersonalMistakes checks that a model is refused if it would store personal data unencrypted.
func TestPersonalMistakes(t *testing.T) {
	const rest = "\n  events: {Made: {set: \"{'name': data.name, 'city': data.city}\"}}"
	for _, test := range []struct{ name, model, want string }{
		{"none", "a:\n  personal: []" + rest, "line 2, column 13: personal must name fields"},
		{"no list", "a:\n  personal: name" + rest, "line 2, column 13: personal must be a list"},
		{"twice", "a:\n  personal: [name, name]" + rest, "line 2, column 20: personal has \"name\" twice"},
		{"misspelt", "a:\n  personal: [nam]" + rest, "line 2, column 14: no event has nam; did you mean name?"},
		{"reserved", "a:\n  personal: [name]\n  events: {PersonalDataErased: {set: \"{'name': data.name}\"}}",
			"line 3, column 12: PersonalDataErased is reserved"},
		{"copied", "a:\n  personal: [name]" + rest + "\n  commands:\n    C: {events: \"[{'type': 'Made', 'data': {'name': data.name, " +
			"'city': state.name}}]\"}",
			"state.name is personal, and city would store it unencrypted"},
		{"right", "a:\n  personal: [name, phone]" + rest, ""},
	} {
		_, err := Parse([]byte(test.model))
		if (test.want == "" && err != nil) || (test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want))) {
			t.Errorf("%s: %v, want %q", test.name, err, test.want)
		}
	}
}
