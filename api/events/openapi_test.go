package events

import (
	"encoding/json"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/eventmodel"
)

// TestDescriptionMatchesRoutes checks that every reference has a target, and that operations have unique names,
// which client generators need.
func TestDescriptionMatchesRoutes(t *testing.T) {
	t.Parallel()
	m, err := eventmodel.Parse([]byte(`
customer:
  personal: [city]
  commands:
    Move to: {schema: {$defs: {c: {type: string}}, properties: {city: {$ref: "#/$defs/c"}}}, events: "[{'type': 'Moved', 'data': data}]"}
    Leave: {events: "[{'type': 'Left'}]"}
  events:
    Moved: {set: "{'city': data.city, 'n': version}"}
    Left: {delete: true}
`))
	if err != nil {
		t.Fatal(err)
	}

	for _, m := range []*eventmodel.Model{nil, m} {
		made, err := openAPI("crm", m)
		if err != nil {
			t.Fatal(err)
		}

		text, err := json.Marshal(made)
		if err != nil {
			t.Fatal(err)
		}
		var doc any
		if err := json.Unmarshal(text, &doc); err != nil {
			t.Fatal(err)
		}

		operations := map[string]bool{}
		var walk func(v any)
		walk = func(v any) {
			switch x := v.(type) {
			case []any:
				for _, e := range x {
					walk(e)
				}
			case map[string]any:
				if id, ok := x["operationId"].(string); ok {
					if id == "" || operations[id] {
						t.Errorf("the operation %q appears twice, or has no name", id)
					}
					operations[id] = true
				}

				if to, ok := x["$ref"].(string); ok {
					at := doc
					for name := range strings.SplitSeq(strings.TrimPrefix(to, "#/"), "/") {
						next, _ := at.(map[string]any)
						at = next[name]
					}
					if at == nil {
						t.Errorf("%s leads nowhere", to)
					}
				}

				for _, e := range x {
					walk(e)
				}
			}
		}

		walk(doc)
		if m != nil && (!operations["customer_Leave"] || !operations["customer_get"] || !strings.Contains(string(text),
			`"/customer/{id}/commands/Move%20to"`)) {
			t.Errorf("a command is missing: %s", text)
		}
	}
}
