package nestedjson

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestFixesNameTheInnermostParts(t *testing.T) {
	layout := New(Infer(`{"n":1,"in":{"ok":true,"a,b":1,"user1234":1},"tags":[1],"items":[{"qty":1}]}`, Rules{Room: 100}))
	for values, want := range map[string]Fixes{
		`{"n":2,"new":"x","in":null}`:                               {},
		`{"n":"-"} {"in":{"ok":"maybe"}}`:                           {"n": AnyValue, "in.ok": AnyValue},
		`{"items":[{"qty":1},{"qty":"x"}]}`:                         {"items.qty": AnyValue},
		`{"tags":[1,"x"]}`:                                          {"tags": anyElements},
		`{"tags":"x"} {"tags":["x"]}`:                               {"tags": AnyValue},
		`{"in":{"a,b":"x"}}`:                                        {"in": AnyValue},
		`{"in":{"user1234":"x"}}`:                                   {"in": AnyValue},
		`{"in":{"user1234":2,"ok":7}} {"items":[null,{"qty":"x"}]}`: {"in.ok": AnyValue, "items.qty": AnyValue},
		`"text"`: {"": AnyValue},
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

func TestADeclarationHasAllMembersAndTheirFixes(t *testing.T) {
	t.Parallel()

	l := layoutOf(`{"n":1,"items":[{"ok":true,"qty":1}],"tags":[1]}`)
	fixes := Fixes{}
	l.AddFixes(fixes, `{"new":1,"n":2,"items":[{"qty":"x"}],"tags":["x"]}`)
	got, ok := fixes.Declaration(l.Type())
	expect.Equal(t, got, "struct<n:long,items:array<struct<ok:boolean,qty:string>>,tags:array<string>>")
	expect.Equal(t, ok, true)
}

func TestMisfitsThatNoMemberCanFix(t *testing.T) {
	t.Parallel()

	for column, text := range map[string]string{`{"s":"a"}`: `{"s":"\ud800"}`, "struct<n:long>": `{"n":"x"}`, `[1]`: `{"n":1}`, `{}`: `[1]`} {
		fixes := Fixes{}
		layoutOf(column).AddFixes(fixes, text)
		expect.Equal(t, fixes, Fixes{"": AnyValue}, column)
	}
}

func TestOnlyAnExistingMemberDiffersFromItsDeclaredType(t *testing.T) {
	t.Parallel()

	l := New(Infer(`{"n":1,"l":[[{"a":1,"b":1}]],"at":1}`, Rules{Room: 9, Declared: map[string]string{"at": "timestamp_ntz(s)"}}))
	for entry, want := range map[string]bool{
		"n:long":               false,
		"N:date":               true,
		"l.b:long":             false,
		"l.b:date":             true,
		"l.c:date":             false,
		"at:timestamp_ntz(ms)": true,
	} {
		declared := expect.Must(smt.ParseTypes(entry))[0]
		_, differs := l.Differs(declared.Column, declared)
		expect.Equal(t, differs, want, entry)
	}
}

func TestAColumnRemembersALimitedNumberOfFixes(t *testing.T) {
	t.Parallel()

	fixes := Fixes{}
	for i := range maxFixes + 1 {
		layoutOf(fmt.Sprintf(`{"m%d":1}`, i)).AddFixes(fixes, fmt.Sprintf(`{"m%d":"x"}`, i))
	}
	expect.Equal(t, len(fixes), maxFixes)
}
