package nestedjson

import (
	"testing"
)

func TestRulesRestrictExistingPartsAndRoomRestrictsAll(t *testing.T) {
	t.Parallel()
	const unchanged = "n: long, l: array<string>"
	layout := New(Infer(`{"n":1,"l":[]}`, Rules{Room: 9}))
	for _, c := range []struct {
		text  string
		rules Rules
		want  string
	}{
		{`{"n":1.5,"l":[1],"a":1}`, Rules{Room: 9}, unchanged},
		{`{"n":1.5,"l":[1],"a":1}`, Rules{Adds: true, Widens: true}, "n: double, l: array<string>"},
		{`{"n":1.5,"l":[1,null,1.5]}`, Rules{Retypes: true}, "n: long, l: array<double>"},
		{`{"n":"x","l":[1,"x"]}`, Rules{Retypes: true, Widens: true}, unchanged},
		{`{"l":[{"a":1,"b":1,"c":1}]}`, Rules{Retypes: true, Room: 1}, "n: long, l: array<struct<a: long, b: long>>"},
		{`{"a":[1],"b":1}`, Rules{Adds: true, Room: 1}, unchanged + ", a: array<long>"},
		{`{"a":1.5}`, Rules{Adds: true, Widens: true, Room: 1, Declared: map[string]string{"a": "long"}}, unchanged + ", a: long"},
	} {
		if got, _ := layout.Grow(c.text, c.rules); got.String() != "struct<"+c.want+">" {
			t.Errorf("%s with %+v gives %s, want the members %s", c.text, c.rules, got, c.want)
		}
	}
}
