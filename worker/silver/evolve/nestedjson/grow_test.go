package nestedjson

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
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

func TestTheFirstValueDecidesTheType(t *testing.T) {
	t.Parallel()

	for text, want := range map[string]string{
		`{}`:                           "struct<_empty: boolean>",
		`{"a":null,"b":false,"c":"x"}`: "struct<b: boolean, c: string>",
		`{"a":1,"a":1.5,"b":1e999}`:    "struct<a: double, b: string>",
		`[null,1,null,1.5]`:            "array<double>",
		`{"a":"x","a":1.5}`:            "struct<a: string>",
		`[null,1,null,true]`:           "array<string>",
		`[{"a":1},{"b":[[2]]}]`:        "array<struct<a: long, b: array<array<long>>>>",
		`{"a":1,"b":1,"c":1,"a":1.5}`:  "struct<a: double, b: long>",
	} {
		got, _ := Infer(text, Rules{Room: 1})
		expect.Prints(t, got, want, text)
		for _, member := range got.Fields {
			expect.Equal(t, member.Nullable, true, text)
		}
	}
}

func TestNotesKeepDeclaredTypesAndEmptyListsWhileATypeGrows(t *testing.T) {
	t.Parallel()

	rules := Rules{Room: 9, Adds: true, Widens: true, Retypes: true, Declared: map[string]string{"O.N": "long", "d": "date"}}
	l := New(Infer(`{"o":{"n":1,"l":[]},"l":[],"s":"x"}`, rules))
	first := Notes{Declared: map[string]string{"o.n": "long"}, Guessed: []string{"o.l", "l"}}

	grown, notes := l.Grow(`{"o":{"n":1.5},"l":["a",1],"d":"x"}`, rules)
	expect.Prints(t, grown, "struct<o: struct<n: long, l: array<string>>, l: array<string>, s: string, d: date>")
	expect.Equal(t, notes, Notes{Declared: map[string]string{"o.n": "long", "d": "date"}, Guessed: []string{"o.l"}})
	expect.Equal(t, l.Notes(), first)
}

func TestADeclarationWithTheExactNameWins(t *testing.T) {
	t.Parallel()

	got, _ := Infer(`{"ab":1,"aB":1}`, Rules{Room: 9, Declared: map[string]string{"AB": "date", "Ab": "short", "ab": "string"}})
	expect.Prints(t, got, "struct<ab: string, aB: date>")
}
