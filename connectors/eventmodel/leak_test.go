package eventmodel

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// TestLeaks checks that personal data is followed through expressions, and that a model with a leak can still be run.
func TestLeaks(t *testing.T) {
	model := func(personal, data, more string) string {
		return "a:\n  personal: [" + personal + "]\n  commands: {C: {events: \"[{'type': 'Made', 'data': " + data + "}]\"}}\n" +
			"  events:\n    Made: {set: \"{'mail': data.mail, 'town': data.home.town}\"}\n" + more
	}
	const usual = "mail, home.street, friends.mail"
	view := func(set string) string {
		return "  views: {v: {events: {Made: {set: \"" + set + "\", each: data.friends}}}}"
	}

	for _, test := range []struct{ personal, data, more, want string }{
		{usual, "data", "", ""},
		{usual, "{'mail': data.mail.lowerAscii(), 'home': data.home, 'town': state.town, 'known': has(data.mail)}", "", ""},
		{usual, "{'town': data.home.town, 'kind': data.mail == '' ? 'none' : 'some', 'n': size(data.friends)}", "", ""},
		{usual, "{'friends': data.friends.filter(f, f.mail != ''), 'ages': data.friends.map(f, f.age)}", "", ""},
		{usual, "{'new_mail': data.mail}", "", "line 3, column 66: data.mail is personal, and new_mail would"},
		{usual, "{?'to': data.?mail}", "", "list to under"},
		{usual, "{'to': data['mail']}", "", "list to under"},
		{usual, "{'to': 'Dear ' + string(data.mail)}", "", "list to under"},
		{usual, "{'to': exists ? state.mail : ''}", "", "state.mail is personal"},
		{usual, "{'to': {'list': [data.home.street]}}", "", "list to.list under"},
		{usual, "{'was': state}", "", "list was.mail under"},
		{usual, "{'sent': data}", "", "list sent.home.street under"},
		{usual, "{'mails': data.friends.map(f, f.mail)}", "", "list mails under"},
		{usual, "data.home", "", "list street under"},
		{usual, "{data.key: data.mail}", "", "write its data as a map with names"},
		{usual, "{'mail': data.address, 'town': data.town, 'home': data.at, 'city': data.at.town}", "", ""},
		{usual, "{'mail': data.address, 'to': data.address}", "", "data.address, which goes into mail, is personal, and to would"},
		{usual, "{'mail': data.a.b.trim()}}, {'type': 'Made', 'data': {'to': data.a}", "", "list to.b under"},
		{usual, "{'mail': data.address}}, {'type': 'Made', 'data': data", "", "list address under"},
		{usual, "{'home': data.at, 'line': data.at.street}", "", "list line under"},
		{usual, "{'friends': data.all.map(f, {'mail': f.m, 'to': f.m})}", "", "list friends.to under"},
		{usual + ", sent", "{'sent': data}", "", ""},
		{usual, "data", "    Changed: {set: \"{'mail': data.new_mail}\"}", "column mail has the personal data.mail, and new_mail would"},
		{usual, "data", view("{'age': item.age}"), ""},
		{usual, "data", view("{'to': item.mail}"), "a view cannot use personal data (data.friends.mail)"},
		{`"friends[*].mail"`, "data", "", "join names with dots"},
		{"$.home.street", "data", "", "join names with dots"},
		{"data.mail", "data", "", "write mail"},
		{"hone.street", "data", "", "did you mean home?"},
	} {
		m, err := Parse([]byte(model(test.personal, test.data, test.more)))
		if err != nil {
			t.Errorf("%+v: %v", test, err)
			continue
		}
		if got := m.Leaks().Error(); !strings.Contains(got, test.want) || (test.want == "" && got != "") {
			t.Errorf("%+v: %s", test, got)
		}
	}
}

// TestInnerPersonalMembers checks that members of inner objects and of the elements of lists are encrypted and erased, and no others.
func TestInnerPersonalMembers(t *testing.T) {
	const rest = `], events: {Made: {set: "{'street': data.home.street, 'town': data.home.town, 'home': data.home}"}}}`
	m := mustParse(t, "a: {personal: [surname, home.street, friends.mail"+rest)
	keys := held{"a/1": bytes.Repeat([]byte{7}, KeySize)}
	const data = `{"friends":[{"age":3,"mail":"SECRET"},7,[{"mail":{"a":"SECRET"}}]],"home":{"street":"SECRET","town":"Graz"},` +
		`"home.street":"SECRET","surname":"SECRET"}`
	const erased = `{"friends":[{"age":3,"mail":null},7,[{"mail":null}]],"home":{"street":null,"town":"Graz"},"home.street":null,` +
		`"surname":null}`
	stored := func(by *Model) []byte {
		e, err := by.Seal(&Event{ID: "e", Type: "Made", AggregateType: "a", AggregateID: "1", Version: 1, CreatedAt: noon, Data: []byte(data)},
			func() (KeyID, []byte, error) { return KeyID{1}, keys["a/1"], nil })
		if err != nil {
			t.Fatal(err)
		}

		value, err := e.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}

	read := func(value []byte, keys Keys, want string) *Event {
		t.Helper()
		e, err := Decode(value)
		if err == nil {
			err = m.Open(e, keys)
		}
		if err != nil || string(e.Data) != want {
			t.Fatalf("%s is read as %+v, %v", value, e, err)
		}
		return e
	}

	value := stored(m)
	if bytes.Contains(value, []byte("SECRET")) || !bytes.Contains(value, []byte("Graz")) {
		t.Errorf("stored: %s", value)
	}

	const golden = `{"event_id":"e","event_type":"Made","aggregate_id":"1","aggregate_type":"a","event_data":{"friends":[{"age":3,` +
		`"mail":"sealed:VcT+56X2ooPsvTzSpt4FGN04EpG6ZEjQPN9iFwEcjZvQFu+0"},7,` +
		`[{"mail":"sealed:32iRbu+MpfOHguy9m69GTCrrcmx5v5EltFVEGDI8xhBSg1vBx09W8O5h"}]],` +
		`"home":{"street":"sealed:H8V/KrZmC0LnqlZJUndArpy7k5y1mwhNSKnFEFf61B704grm","town":"Graz"},` +
		`"home.street":"sealed:IGXkAm74YUk6hGpi/ZKuKbFjAzMXXLSCp5vqzTToE/5wwAq7",` +
		`"surname":"sealed:3OuK6c34S88hJtMA8KuFxZtFcroaeoP2KGV31L/Mvrzj2HCj"},"metadata":{},"event_version":1,` +
		`"created_at":"2026-03-01T12:00:00Z",` +
		`"sealed":{"version":2,"key":"0100000000000000","members":["friends.mail","home.street","surname"]}}`

	read([]byte(golden), keys, data)
	a, err := m.Evolve(Aggregate{Type: "a", ID: "1"}, read(value, keys, data))
	if err == nil {
		_, a, err = m.Erase(a, &Command{Now: noon}, "")
	}
	if s := a.State(); err != nil || s["street"] != nil || s["home"] != nil || s["town"] != "Graz" {
		t.Errorf("after the erasure: %v, %v", s, err)
	}
	if _, _, err := m.Append(a, &Command{Now: noon}, []Event{{Type: "Made", Data: []byte(`{"home":{"street":"x","town":"y"}}`)}}); err == nil {
		t.Error("an erased person gets a street")
	}
	if e := read(value, held{}, erased); e.Plain {
		t.Error("it counts as plain text")
	}

	earlier := stored(mustParse(t, "a: {personal: [surname"+rest))
	read(earlier, keys, data)
	if e := read(earlier, held{}, erased); !e.Plain {
		t.Error("what an earlier model left unencrypted does not count as plain text")
	}
}

// TestValuesThatFitNoPath checks that a value is refused if a personal path expects an object in its place.
func TestValuesThatFitNoPath(t *testing.T) {
	m := mustParse(t, "a: {personal: [home.street, friends.at.mail, job, job.title], events: {Made: }}")
	for data, want := range map[string]string{
		`{"home": null, "friends": [null, {"at": {"mail": 1}}, {}], "job": "cook"}`: "",
		`{"home.street": "Elm", "home": 7}`:                                         "",
		`{"home": "Elm 4"}`:                                                         "home of Made",
		`{"friends": [{"at": {}}, ["a@b"]]}`:                                        "friends of Made",
		`{"friends": [{"at": "a@b"}]}`:                                              "friends.at of Made",
	} {
		_, _, err := m.Append(Aggregate{Type: "a", ID: "1"}, &Command{Now: noon}, []Event{{Type: "Made", Data: []byte(data)}})
		var no *Refused
		if (want == "" && err != nil) || (want != "" && (!errors.As(err, &no) || no.Reason != Invalid || !strings.HasPrefix(no.Text, want))) {
			t.Errorf("%s: %v", data, err)
		}
	}
}
