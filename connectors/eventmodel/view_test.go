package eventmodel

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
)

const orderViews = `
order:
  events: {Placed: , Changed: , Swapped: , Seen: , Cancelled: {delete: true}}
  views:
    line:
      key: [sku]
      events:
        Placed: {each: data.items, set: "{'sku': item.sku, ?'n': item.?n, ?'note': item.?note}"}
        Changed: {set: "{'n': data.n, 'sku': data.sku}"}
        Swapped: {set: "{'sku': data.to, 'n': 1}", delete: "{'sku': data.from}"}
        Cancelled: {each: data.skus, delete: "{'sku': item}"}
    open:
      events:
        Placed: {set: "{'placed': version}"}
        Cancelled: {delete: true}
`

// TestViews checks the changes of an event that is stored already, and whether a new one would be refused.
func TestViews(t *testing.T) {
	m := mustParse(t, orderViews)
	for _, test := range []struct{ event, data, want, refusal string }{
		{"Placed", `{"items":[{"sku":"a","n":1},{"sku":"b"}]}`, `line sku="a" n=1; line sku="b"; open placed=1`, ""},
		{"Placed", `{"items":[{"sku":7,"n":1,"note":"x"},{"sku":"7","n":2}]}`, `line sku="7" n=2 note="x"; open placed=1`, ""},
		{"Placed", `{"items":[]}`, `open placed=1`, ""},
		{"Placed", `{"items":[{"n":1},{"sku":"b"}]}`, `line sku="b"; open placed=1`, "sku is missing"},
		{"Placed", `{"items":5}`, `open placed=1`, "view line: Placed has no list for `each`: it is of type int"},
		{"Changed", `{"sku":"a"}`, `line sku="a"`, "n is missing"},
		{"Changed", `{"sku":null,"n":1}`, ``, "view line: Changed has no value for the key column sku"},
		{"Swapped", `{"from":"a","to":"b"}`, `line sku="b" n=1; delete line sku="a"`, ""},
		{"Swapped", `{"from":"a","to":"a"}`, `line sku="a" n=1`, ""},
		{"Seen", `{}`, ``, ""},
		{"Cancelled", `{"skus":["a","a"]}`, `delete line sku="a"; delete open`, ""},
		{"Cancelled", `{}`, `delete open`, "skus is missing"},
	} {
		e := Event{Type: test.event, AggregateType: "order", AggregateID: "1", Version: 1, Data: []byte(test.data)}
		effect, err := m.Effect(&e)
		if got := describeChanges(effect.Views); err != nil || got != test.want {
			t.Errorf("%s %s: %s, %v; want %s", test.event, test.data, got, err, test.want)
		}
		_, _, err = m.Append(Aggregate{Type: "order", ID: "1"}, &Command{}, []Event{e})
		if _, refused := errors.AsType[*Refused](err); refused != (test.refusal != "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("append %s %s: %v, want %q", test.event, test.data, err, test.refusal)
		}
	}
}

func describeChanges(changes []ViewChange) string {
	var all []string
	for _, c := range changes {
		text := c.View
		if c.Delete {
			text = "delete " + text
		}
		for i, v := range c.Row.Values {
			if v.State != connectors.Absent {
				text += fmt.Sprintf(" %s=%#v", c.Row.Shape.Names[i], native(v))
			}
		}

		all = append(all, text)
	}

	return strings.Join(all, "; ")
}

func TestMistakesInViews(t *testing.T) {
	for views, want := range map[string]string{
		`a/b: {}`:                         `line 5, column 5: the name of the view "a/b"`,
		`Z: {}`:                           "line 5, column 5: an aggregate type or another view is called Z",
		`v: {key: [k]}`:                   "the view v has no events",
		`v: {key: k}`:                     "key must be a list",
		`v: {key: [k, k]}`:                `key has "k" twice`,
		`v: {events: {Mad: {set: "{}"}}}`: `line 5, column 18: a has no event "Mad"; did you mean Made?`,
		`v: {events: {Made: }}`:           "it needs set or delete",
		`v: {key: [k], events: {Made: {set: "{'n': 1}"}}}`: "set needs the key column k",
		`v: {key: [k], events: {Made: {delete: true}}}`:    "delete needs the key column k",
		`v: {events: {Made: {delete: "{'n': 1}"}}}`:        "delete takes only the columns of the key",
		`v: {events: {Made: {set: "{'n': item}"}}}`:        "an element of the list given by `each`",
		`v: {events: {Made: {each: "5", set: "{}"}}}`:      "each must be a list",
		`v: {events: {Made: {set: "{'n': data.name}"}}}`:   "a view cannot use personal data (name)",
		`v: {events: {Made: {each: "[data]", set: "{}"}}}`: "a view cannot use personal data (name)",
	} {
		_, err := Parse([]byte("a:\n  personal: [name]\n  events: {Made: }\n  views:\n    " + views + "\nz: {events: {X: }}"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", views, err, want)
		}
	}
}

// TestHashOfViews checks that a change of a view rebuilds that view and no other table.
func TestHashOfViews(t *testing.T) {
	before, after := mustParse(t, orderViews), mustParse(t, strings.Replace(orderViews, "data.skus", "data.all", 1))
	for name, want := range map[string]bool{"order": false, "open": false, "line": true} {
		if changed := before.Hash(name) != after.Hash(name); changed != want {
			t.Errorf("the hash of %s has changed: %t", name, changed)
		}
	}
}
