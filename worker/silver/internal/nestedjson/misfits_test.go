package nestedjson

import (
	"maps"
	"strings"
	"testing"
)

func TestFixesNameTheInnermostParts(t *testing.T) {
	layout := New(Infer(`{"n":1,"in":{"ok":true,"a,b":1,"user1234":1},"tags":[1],"items":[{"qty":1}]}`, Rules{Room: 100}))
	for values, want := range map[string]Fixes{
		`{"n":2,"new":"x","in":null}`:       {},
		`{"n":"-"} {"in":{"ok":"maybe"}}`:   {"n": AnyValue, "in.ok": AnyValue},
		`{"items":[{"qty":1},{"qty":"x"}]}`: {"items.qty": AnyValue},
		`{"tags":[1,"x"]}`:                  {"tags": anyElements},
		`{"tags":"x"} {"tags":["x"]}`:       {"tags": AnyValue},
		`{"in":{"a,b":"x"}}`:                {"in": AnyValue},
		`{"in":{"user1234":"x"}}`:           {"in": AnyValue},
		`"text"`:                            {"": AnyValue},
	} {
		got := Fixes{}
		for value := range strings.FieldsSeq(values) {
			layout.AddFixes(got, value)
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s needs %v, want %v", values, got, want)
		}
	}
}
