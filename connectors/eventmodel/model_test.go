package eventmodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func mustParse(t testing.TB, text string) *Model {
	t.Helper()
	m, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestSample runs the tests that the sample brings, and sees that they are many enough to mean something.
func TestSample(t *testing.T) {
	results := mustParse(t, string(Sample)).Test()
	for _, r := range results {
		if r.Fault != "" {
			t.Errorf("%s: %s", r.Name, r.Fault)
		}
	}
	if len(results) < 6 {
		t.Errorf("%d tests were run", len(results))
	}
}

func TestTimeOfAModelsTest(t *testing.T) {
	const model = `
door:
  commands:
    Open: {events: "[{'type': 'Opened', 'data': {'at': string(now)}}]"}
  events:
    Opened: {set: "{'at': data.at}"}
  tests:
    - {now: %s, when: {Open: {}}, then: [{Opened: {at: "2026-05-15T00:00:00Z"}}]}
`

	for now, passes := range map[string]bool{"2026-05-15": true, "2026-05-15T02:00:00+02:00": true, "2026-05-15 08:30": false} {
		if r := mustParse(t, fmt.Sprintf(model, now)).Test()[0]; (r.Fault == "") != passes {
			t.Errorf("%s has the fault %q", now, r.Fault)
		}
	}

	if r := mustParse(t, fmt.Sprintf(model, "noon")).Test()[0]; !strings.Contains(r.Fault, `now "noon" is not a time`) {
		t.Errorf("got %q", r.Fault)
	}
}

// TestMistakes checks the text and the position of each mistake.
func TestMistakes(t *testing.T) {
	const events = "\n  events: {Made: {set: \"{'name': data.name}\"}}"
	for _, test := range []struct{ name, model, want string }{
		{"empty", "", "line 1, column 1: the model is empty"},
		{"comment only", "# soon\n", "line 1, column 1: the model is empty"},
		{"no YAML", "a:\n  b: [1,\nc: 2", "not YAML"},
		{"name of a file", "club.yaml", "write @FILE to read it from a file"},
		{"list", "[1]", "line 1, column 1: the model must be a mapping, not a list"},
		{"two documents", "a: {events: {X: }}\n---\nb: 1", "unexpected second document"},
		{"name of a type", "a/b: {events: {X: }}", "line 1, column 1: the aggregate type \"a/b\""},
		{"no events", "a: {commands: {}}", "line 1, column 1: a has no events"},
		{"unknown word", "a:\n  comands: {}" + events, "line 2, column 3: the aggregate type a has no \"comands\"; did you mean commands?"},
		{"twice", "a:\n  events:\n    X: {}\n    X: {}", "line 4, column 5: events has \"X\" twice"},
		{"alias", "a:\n  events: {X: &x {delete: true}, Y: *x}", "line 2, column 37: aliases are not supported"},
		{"syntax in double quotes", "a:\n  events:\n    X: {set: \"{'name': data.}\"}", "line 3, column 29: "},
		{"syntax in single quotes", "a:\n  events:\n    X: {set: '{\"näme\": nam}'}", "line 3, column 24: undeclared reference to 'nam'"},
		{"literal block", "a:\n  events:\n    X:\n      set: |\n        {'name':\n          nam}",
			"line 6, column 11: undeclared reference to 'nam'"},
		{"plain", "a:" + events + "\n  commands:\n    C:\n      events: \"[]\"\n      rules:\n        - check: exsts\n          message: no",
			"line 7, column 18: undeclared reference to 'exsts'"},
		{"folded", "a:\n  events:\n    X:\n      set: >\n        {'name':\n        nam}", "line 4, column 12: undeclared reference to 'nam'"},
		{"escapes", "a: {events: {X: {set: \"{\\\"n\\\": nam}\"}}}", "line 1, column 23: undeclared reference to 'nam'"},
		{"lines of Windows", "a:\r\n  events:\r\n    X:\r\n      set: |\r\n        {'name':\r\n          nam}\r\n",
			"line 6, column 11: undeclared reference to 'nam'"},
		{"map without quotes", "a: {events: {X: {set: {'name': data.name}}}}",
			"line 1, column 23: set is an expression: put it in double quotes"},
		{"not without quotes", "a:" + events + "\n  commands:\n    C:\n      events: []\n      rules:\n        - check: !exists\n          " +
			"message: no", "line 7, column 18: check is an expression: put it in double quotes"},
		{"set is no map", "a: {events: {X: {set: data}}}", "line 1, column 23: set must be a map"},
		{"now in set", "a: {events: {X: {set: \"{'at': now}\"}}}", "line 1, column 31: undeclared reference to 'now'"},
		{"reserved column", "a: {events: {X: {set: \"{'version': 1}\"}}}", "line 1, column 25: a column cannot be called version"},
		{"columns that differ in case", "a: {events: {X: {set: \"{'a': 1}\"}, Y: {set: \"{'A': 1}\"}}}", "another event calls the column a"},
		{"types that differ", "a: {events: {X: {set: \"{'a': 'x'}\"}, Y: {set: \"{'a': 1}\"}}}",
			"a is long here, and string where another event sets it"},
		{"column without type", "a: {events: {X: {set: \"{'a': duration('1s')}\"}}}", "cannot store values of type google.protobuf.Duration"},
		{"delete and set", "a: {events: {X: {delete: true, set: \"{'a': 1}\"}}}", "cannot set columns of a row that it deletes"},
		{"state in set", "a: {events: {X: {set: \"{'sum': state.sum}\"}}}",
			"line 1, column 32: undeclared reference to 'state': set can read only the event; have the command"},
		{"arithmetic", "a: {events: {X: {set: \"{'sum': data.net + data.vat}\"}}}", "line 1, column 36: convert the operands explicitly"},
		{"column of state", "a:" + events + "\n  commands:\n    C: {events: \"state.nam == null ? [] : []\"}",
			"line 4, column 23: state has no column \"nam\", since no event sets it; did you mean name?"},
		{"unknown event", "a:" + events + "\n  commands:\n    C: {events: \"exists ? [] : [{'type': 'Mad'}]\"}",
			"line 4, column 42: a has no event \"Mad\"; did you mean Made?"},
		{"event without type", "a:" + events + "\n  commands:\n    C: {events: \"[{'data': data}]\"}",
			"line 4, column 19: the event has no type"},
		{"events is no list", "a:" + events + "\n  commands:\n    C: {events: \"{'type': 'Made'}\"}", "events must be a list"},
		{"no events of a command", "a:" + events + "\n  commands:\n    C: {rules: []}", "line 4, column 5: C has no effect"},
		{"rule without message", "a:" + events + "\n  commands:\n    C: {events: \"[]\", rules: [{check: exists}]}",
			"line 4, column 31: a rule needs check, and a message"},
		{"rule is no condition", "a:" + events + "\n  commands:\n    C: {events: \"[]\", rules: [{check: version, message: x}]}",
			"line 4, column 39: check must return true or false, but returns int"},
		{"handler and rules", "a:" + events + "\n  commands:\n    C: {handler: \"http://h/\", events: \"[]\"}",
			"line 4, column 31: C has a handler"},
		{"handler", "a:" + events + "\n  commands:\n    C: {handler: \"file:///etc/passwd\"}", "line 4, column 18: handler must be a URL"},
		{"schema", "a:" + events + "\n  commands:\n    C:\n      events: \"[]\"\n      schema:\n        properties:\n          name: {type: " +
			"txt}", "line 8, column 24: JSON Schema: "},
		{"misspelt keyword", "a:" + events + "\n  commands:\n    C: {events: \"[]\", schema: {properties: {n: {minimun: 1}}}}",
			"line 4, column 49: JSON Schema has no \"minimun\"; did you mean minimum?"},
		{"properties forgotten", "a:" + events + "\n  commands:\n    C: {events: \"[]\", schema: {name: {type: string}}}",
			"line 4, column 32: JSON Schema has no \"name\"; the fields of an object belong under properties"},
		{"schema elsewhere", "a:" + events + "\n  commands:\n    C: {events: \"[]\", schema: {$ref: \"file:///etc/passwd\"}}", "external " +
			"schemas are not fetched"},
		{"pattern of a schema", "a:" + events + "\n  commands:\n    C: {events: \"[]\", schema: {pattern: \"(\"}}",
			"line 4, column 41: JSON Schema"},
		{"event of a test", "a:" + events + "\n  tests: [{given: [{Mad: {}}], state: {}}]",
			"line 3, column 21: an event of a test has no \"Mad\"; did you mean Made?"},
		{"command of a test", "a:" + events + "\n  tests: [{when: {C: {}}, then: []}]", "line 3, column 19: a has no command \"C\""},
		{"then without when", "a:" + events + "\n  tests: [{then: []}]", "line 3, column 11: a test needs both when"},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, err := Parse([]byte(test.model))
			var all Mistakes
			if !errors.As(err, &all) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("got  %v\nwant %s", err, test.want)
			}
		})
	}
}

// TestAllMistakesAtOnce checks that all mistakes are reported together.
func TestAllMistakesAtOnce(t *testing.T) {
	_, err := Parse([]byte("a:\n  events:\n    X: {set: \"{'a': b}\"}\n    Y: {sett: 1}\n  commands:\n    C: {events: \"[\"}\n"))
	var all Mistakes
	if !errors.As(err, &all) || len(all) < 3 || all[0].Line != 3 || all[1].Line != 4 || all[len(all)-1].Line != 6 {
		t.Errorf("got %v", err)
	}
}

// TestJSONModel: a model may be JSON, also indented by tabs.
func TestJSONModel(t *testing.T) {
	m := mustParse(t, "{\n\t\"a\": {\n\t\t\"events\": {\"X\": {\"set\": \"{'name': data.name}\"}}\n\t}\n}\n")
	if got := m.Shape("a").Names; !reflect.DeepEqual(got, []string{"name"}) {
		t.Errorf("columns %v", got)
	}
}

const orders = `
order:
  events:
    Placed: {set: "{'total': double(data.total), 'lines': data.lines, 'placed': timestamp(data.at)}"}
    Raised: {set: "{'total': double(data.total)}"}
    Noted:
    Closed: {delete: true}
  commands:
    Place:
      schema: {type: object, required: [total], properties: {total: {type: number, minimum: 0}, at: {format: date-time}}}
      rules: [{check: "!exists", message: "it is placed"}]
      events: "[{'type': 'Placed', 'data': data}]"
    Raise:
      rules: [{check: "double(data.by) > 0.0", message: "by must be above zero"}]
      events: "[{'type': 'Raised', 'data': {'total': double(state.total) + double(data.by)}},` +
	` {'type': 'Noted', 'data': {'who': metadata.?user.orValue('nobody')}}]"
    Dynamic: {events: "[{'type': data.type}]"}
    Loop: {events: "data.l.all(a, data.l.all(b, data.l.all(c, a != b || b != c || true))) ? [] : []"}
    Ask: {handler: "http://127.0.0.1:9000/ask"}
`

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func TestDecide(t *testing.T) {
	m := mustParse(t, orders)
	placed := `{"total": 5, "lines": [{"sku": "a<b", "n": 2}], "at": "2026-03-01T00:00:00Z"}`
	for _, test := range []struct {
		name, command, data string
		given               bool // the order was placed
		want                string
		reason              Reason
	}{
		{"accepted", "Place", placed, false, `Placed {"at":"2026-03-01T00:00:00Z","lines":[{"n":2,"sku":"a<b"}],"total":5}`, 0},
		{"two events", "Raise", `{"by": 2}`, true, `Raised {"total":7.0}, Noted {"who":"nobody"}`, 0},
		{"rule", "Place", placed, true, "it is placed", Rule},
		{"rule that fails", "Raise", `{}`, true, `Raise: the rule "by must be above zero" cannot be checked: by is missing`, Rule},
		{"schema", "Place", `{"total": -1, "at": "soon"}`, false, "total: minimum: got -1, want 0", Invalid},
		{"schema, other fault", "Place", `{"total": -1, "at": "soon"}`, false, "at: 'soon' is not valid date-time", Invalid},
		{"schema, missing", "Place", `{}`, false, "the data of Place: missing property 'total'", Invalid},
		{"no JSON", "Place", `{"total"`, false, "it is not JSON", Invalid},
		{"two values", "Place", `{"total":1} {}`, false, "unexpected data after", Invalid},
		{"no object", "Place", `[1]`, false, "JSON object", Invalid},
		{"no UTF-8", "Place", "{\"total\":1,\"x\":\"\xff\"}", false, "UTF-8", Invalid},
		{"too many digits", "Place", `{"total": 1, "a": [12345678901234567890]}`, false, "a/0: 12345678901234567890 has more digits than a " +
			"number can hold", Invalid},
		{"too many decimals", "Place", `{"total": 1.00000000000000000001}`, false, "more digits", Invalid},
		{"event that the row refuses", "Place", `{"total": 1, "at": "2026-03-01T00:00:00Z"}`, false, "lines is missing", Rule},
		{"unknown command", "Plce", `{}`, false, `order has no command "Plce"; did you mean Place?`, Unknown},
		{"unknown event", "Dynamic", `{"type": "Place"}`, false, `order has no event "Place"; did you mean Placed?`, Rule},
		{"endless", "Loop", `{"l": [` + strings.Repeat("1,", 999) + `1]}`, false, "too many steps", Rule},
	} {
		t.Run(test.name, func(t *testing.T) {
			a := Aggregate{Type: "order", ID: "7"}
			if test.given {
				var err error
				_, a, err = m.Decide(a, &Command{Name: "Place", Data: []byte(placed), Now: noon})
				if err != nil {
					t.Fatal(err)
				}
			}

			got, after, err := m.Decide(a, &Command{Name: test.command, Data: []byte(test.data), Now: noon})
			var refused *Refused
			if errors.As(err, &refused) != (test.reason != 0) || (refused != nil && refused.Reason != test.reason) {
				t.Fatalf("got %v, want reason %d", err, test.reason)
			}

			if err != nil {
				if !strings.Contains(err.Error(), test.want) {
					t.Errorf("got  %v\nwant %s", err, test.want)
				}
				if !reflect.DeepEqual(after, a) {
					t.Error("a refused command changed the aggregate")
				}
				return
			}

			if list(got) != test.want {
				t.Errorf("got  %s\nwant %s", list(got), test.want)
			}
			if after.Version != a.Version+int64(len(got)) {
				t.Errorf("version %d after %d and %d events", after.Version, a.Version, len(got))
			}
		})
	}
}

func TestHandler(t *testing.T) {
	m := mustParse(t, orders)
	if got := m.Handler("order", "Ask"); got != "http://127.0.0.1:9000/ask" {
		t.Errorf("handler %q", got)
	}
	var refused *Refused
	if _, _, err := m.Decide(Aggregate{Type: "order", ID: "7"}, &Command{Name: "Ask"}); err == nil || errors.As(err, &refused) {
		t.Errorf("the model decided, or refused, what a handler must decide: %v", err)
	}
}

// TestColumns checks the row after events, and the columns that an event sets.
func TestColumns(t *testing.T) {
	m := mustParse(t, orders)
	a := Aggregate{Type: "order", ID: "7"}
	step := func(kind, data string) []Event {
		t.Helper()
		got, after, err := m.Append(a, &Command{Now: noon}, []Event{{Type: kind, Data: []byte(data)}})
		if err != nil {
			t.Fatal(err)
		}
		a = after
		return got
	}

	state := func(want string) {
		t.Helper()
		if b, err := json.Marshal(a.State()); err != nil || string(b) != want {
			t.Errorf("got  %s, %v\nwant %s", b, err, want)
		}
	}

	step("Placed", `{"total": 5, "lines": [1, {"a": 2.0}], "at": "2026-03-01T00:00:00Z"}`)
	state(`{"lines":"[1,{\"a\":2.0}]","placed":"2026-03-01T00:00:00Z","total":5}`)
	raised := step("Raised", `{"total": 5.5}`)
	state(`{"lines":"[1,{\"a\":2.0}]","placed":"2026-03-01T00:00:00Z","total":5.5}`)
	effect, err := m.Effect(&raised[0])
	reported, gone := effect.Row, effect.Delete
	if err != nil || gone || reported.Get("total").Float64() != 5.5 || reported.Get("lines").State != connectors.Absent {
		t.Errorf("got %v, %v, %v", reported, gone, err)
	}

	step("Noted", `{"x": 1}`)
	if a.Version != 3 || !a.Exists() {
		t.Errorf("%+v", a)
	}

	step("Closed", ``)
	state("null")
	if a.Exists() || a.Version != 4 {
		t.Errorf("%+v", a)
	}
	step("Noted", ``)
	state(`{"lines":null,"placed":null,"total":null}`)
}

// TestAppend: events of own code are held to the model too.
func TestAppend(t *testing.T) {
	m := mustParse(t, orders)
	a := Aggregate{Type: "order", ID: "7"}
	for _, test := range []struct {
		aggregate string
		e         Event
		reason    Reason
		want      string
	}{
		{"ordr", Event{Type: "Noted"}, Unknown, `no aggregate type "ordr"; did you mean order?`},
		{"order", Event{Type: "Note"}, Invalid, `order has no event "Note"; did you mean Noted?`},
		{"order", Event{}, Invalid, "event 1 has no event_type"},
		{"order", Event{Type: "Noted", Data: []byte("[]")}, Invalid, "the data of Noted: it must be a JSON object"},
		{"order", Event{Type: "Noted", Metadata: []byte("1")}, Invalid, "the metadata of Noted"},
		{"order", Event{Type: "Placed", Data: []byte(`{"total":"x"}`)}, Invalid, "Placed has no value for column total of the row"},
	} {
		a.Type = test.aggregate
		_, _, err := m.Append(a, &Command{Now: noon}, []Event{test.e})
		if refused, ok := errors.AsType[*Refused](err); !ok || refused.Reason != test.reason || !strings.Contains(refused.Text, test.want) {
			t.Errorf("got %v, want %s", err, test.want)
		}
	}

	var none *Model
	got, after, err := none.Append(Aggregate{Type: "anything", ID: "1"}, &Command{Now: noon, Metadata: []byte(`{"user":"u7"}`)},
		[]Event{{Type: "Happened"}})
	if err != nil || !after.Exists() || string(got[0].Data) != "{}" || string(got[0].Metadata) != `{"user":"u7"}` {
		t.Errorf("without a model: %+v, %+v, %v", got, after, err)
	}
}

// TestSchemas: every place of a schema is looked at, and names of properties are no keywords.
func TestSchemas(t *testing.T) {
	const model = `a: {events: {X: }, commands: {C: {events: "[]", schema: %s}}}`
	for _, schema := range []string{
		`{properties: {minimun: {type: string}, x: {x-ui: {a: 1}}}, default: {a: 1}, enum: [{b: 1}], additionalProperties: false}`,
		`{$ref: "#/$defs/d", $defs: {d: {type: object}}}`,
		`{$schema: "http://json-schema.org/draft-07/schema#", definitions: {d: true}, dependencies: {a: [b]}}`, "true",
	} {
		mustParse(t, fmt.Sprintf(model, schema))
	}

	for _, schema := range []string{`{items: {tipe: 1}}`, `{anyOf: [{}, {tipe: 1}]}`, `{$defs: {d: {not: {tipe: 1}}}}`,
		`{if: true, then: {patternProperties: {a: {tipe: 1}}}}`} {
		if _, err := Parse(fmt.Appendf(nil, model, schema)); err == nil || !strings.Contains(err.Error(), "did you mean type?") {
			t.Errorf("%s: %v", schema, err)
		}
	}
}

// TestChangedModel checks that a changed model reads earlier events, and validates only new ones.
func TestChangedModel(t *testing.T) {
	before := mustParse(t, `a: {events: {Made: {set: "{'name': data.name}"}, Gone: }}`)
	after := mustParse(t, `a: {events: {Made: {set: "{'name': data.name, 'phone': data.phone, 'size': int(data.size), `+
		`?'city': data.?city}"}}}`)
	list, _, err := before.Append(Aggregate{Type: "a", ID: "1"}, &Command{Now: noon},
		[]Event{{Type: "Made", Data: []byte(`{"name":"Ana","size":"large"}`)}, {Type: "Gone"}})
	if err != nil {
		t.Fatal(err)
	}

	a := Aggregate{Type: "a", ID: "1"}
	for i := range list {
		a, err = after.Evolve(a, &list[i])
		if err != nil {
			t.Fatal(err)
		}
	}

	if got, want := a.State(), (map[string]any{"name": "Ana", "phone": nil, "size": nil, "city": nil}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, _, err = after.Append(a, &Command{Now: noon}, list[:1]); err == nil ||
		err.Error() != "Made has no value for column phone of the row: phone is missing" {
		t.Errorf("a new event that lacks a column: %v", err)
	}
}

// TestHash checks that a read model is rebuilt only after changes that affect its rows.
func TestHash(t *testing.T) {
	model := func(set, rule string) string {
		return mustParse(t, fmt.Sprintf(`a: {events: {X: {set: "%s"}}, commands: {C: {rules: [{check: "%s", message: no}], events: "[]"}}}`,
			set, rule)).Hash("a")
	}

	first := model("{'b': data.b}", "exists")
	if first != model("{'b': data.b}", "!exists") {
		t.Error("another rule, another hash")
	}
	if first == model("{'b': data.c}", "exists") {
		t.Error("another set, the same hash")
	}
}

func BenchmarkDecide(b *testing.B) {
	m := mustParse(b, string(Sample))
	a := Aggregate{Type: "customer", ID: "C1"}
	_, a, err := m.Append(a, &Command{Now: noon},
		[]Event{{Type: "CustomerCreated", Data: []byte(`{"name":"Ana","email":"a@example.org","city":"Lisbon"}`)}})
	if err != nil {
		b.Fatal(err)
	}

	for b.Loop() {
		if _, _, err := m.Decide(a, &Command{Name: "ChangeAddress", Data: []byte(`{"city":"Porto","reason":"moved"}`), Now: noon}); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEvolve(b *testing.B) {
	m := mustParse(b, string(Sample))
	e := Event{
		Type:          "CustomerCreated",
		AggregateType: "customer",
		AggregateID:   "C1",
		Version:       1,
		CreatedAt:     noon,
		Data:          []byte(`{"name":"Ana","email":"a@example.org","city":"Lisbon"}`),
		Metadata:      []byte("{}"),
	}

	for b.Loop() {
		if _, err := m.Evolve(Aggregate{Type: "customer", ID: "C1"}, &e); err != nil {
			b.Fatal(err)
		}
	}
}

func TestWhatAModelKnows(t *testing.T) {
	m := mustParse(t, `a: {events: {Made: {set: "{'n': 1, 'of': id, 'at': created_at}"}, Grown: {set: "{'n': 1.5}"}}}`)
	expect.Equal(t, []bool{m.Knows("a", "Made"), m.Knows("a", ErasedType), (*Model)(nil).Knows("b", "Lost")}, []bool{true, true, true})
	expect.Equal(t, []bool{m.Knows("a", "Lost"), m.Knows("b", "Made")}, []bool{false, false})

	made := expect.Must(m.Effect(&Event{Type: "Made", AggregateType: "a", AggregateID: "7", CreatedAt: noon})).Row
	expect.Equal(t, []any{made.Get("n"), made.Get("of").Str, made.Get("at").Int}, []any{connectors.Float(1), "7", noon.UnixMicro()})

	for _, impersonal := range []*Model{m, nil} {
		_, _, err := impersonal.Erase(Aggregate{Type: "a", ID: "7"}, &Command{}, "")
		expect.Error(t, err, "declares no personal data")
	}
}

func TestWhichHandlersAndTypesAModelAccepts(t *testing.T) {
	handled := func(url string) string { return `a: {commands: {Make: {handler: "` + url + `"}}, events: {Made: }}` }
	for model, want := range map[string]string{
		handled("https://app/make"): "",
		handled("ftp://app/make"):   "handler must be a URL",
		handled("http:///make"):     "handler must be a URL",
		"null":                      "the model is empty",

		`a: {events: {A: {set: "{'n': 1}"}, B: {set: "{'n': 'x'}"}}}`:   "n is string here",
		`a: {events: {A: {set: "{'n': 'x'}"}, B: {set: "{'n': 1.5}"}}}`: "n is double here",
	} {
		_, err := Parse([]byte(model))
		expect.Error(t, err, want, model)
	}
}
