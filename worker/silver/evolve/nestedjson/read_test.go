package nestedjson

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// show prints a value with the parts of nested ones in brackets.
func show(v connectors.Value) string {
	switch {
	case v.State == connectors.Null:
		return "null"
	case v.Kind == schema.String:
		return "'" + v.Str + "'"
	case v.Kind == schema.Double:
		return fmt.Sprintf("%.1f", v.Float64())
	case v.Kind < schema.Array:
		return fmt.Sprint(v.Int)
	}

	var parts []string
	for _, kid := range v.Kids() {
		parts = append(parts, show(kid))
	}
	return fmt.Sprint(parts)
}

// layoutOf returns the layout of a column with a first value, or with a declared type.
func layoutOf(column string) *Layout {
	if IsContainer(column) {
		return New(Infer(column, Rules{Room: 99}))
	}
	return New(Infer("null", Rules{Declared: map[string]string{"": column}}))
}

func TestWhatDoesNotFitIsNullAndReported(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		column, text, want string
		found              Findings
	}{
		{`{"a":1,"b":1}`, ` { "b" : -2 , "a": 9 } `, "[9 -2]", 0},
		{`{"a":1,"b":1}`, `{"a":1,"b":true,"c":2}`, "[1 null]", Misfit | NewMember},
		{`{"a":1,"b":1}`, `{"c":null}`, "[null null]", 0},
		{`{"a":1}`, `{"a":1,"\u0061":2}`, "[2]", 0},
		{`{"a":1}`, `{"A":2}`, "[null]", NewMember},
		{"struct<a:long,b:long>", `{"B":2,"c":3}`, "[null 2]", Misfit},
		{`[1]`, `[null,"7",9223372036854775807]`, "[null 7 9223372036854775807]", FirstLarge},
		{`[9007199254740993]`, `[9223372036854775807]`, "[9223372036854775807]", 0},
		{`[1]`, `[9223372036854775808]`, "[null]", Misfit},
		{`[1]`, `[-1.5]`, "[null]", Misfit | Fraction},
		{`[1]`, `[9.0]`, "[9]", 0},
		{"array<long>", `[2.0,2.5]`, "[2 null]", Misfit},
		{`[1.5]`, `[2,-2.5,-9007199254740992]`, "[2.0 -2.5 -9007199254740992.0]", 0},
		{`[1.5]`, `[0.12345678901234567890123]`, "[0.1]", Misfit},
		{`[1.5]`, `[1e999]`, "[null]", Misfit},
		{`[true]`, `[true,false,7]`, "[1 0 null]", Misfit},
		{`["a"]`, `["\u00e9",1.50,true,{"k":1},[2]]`, `['é' '1.50' 'true' '{"k":1}' '[2]']`, 0},
		{`["a"]`, `["\ud800"]`, "['\ufffd']", Misfit},
		{`[]`, `[null]`, "[null]", 0},
		{`[]`, `["a"]`, "['a']", FirstElement},
		{`[[1]]`, `[[1],[],[2,3]]`, "[[1] [] [2 3]]", 0},
		{`[[1]]`, `["[1]",{"a":1},2]`, "[null null null]", Misfit},
		{`[{"a":1}]`, `[[1],5]`, "[null null]", Misfit},
		{"array<date>", `["1970-01-03","soon"]`, "[2 null]", Misfit},
		{"array<binary>", `[9999,-123,false]`, "[null null null]", Misfit},
		{"map<string,long>", `{"a":1,"b":2,"\u0061":3}`, "['a' 3 'b' 2]", 0},
		{"map<string,long>", `[1]`, "null", Misfit},
	} {
		l := layoutOf(c.column)
		got, found := new(Reader).Read(l, c.text)
		expect.Equal(t, show(got), c.want, c)
		expect.Equal(t, found, c.found, c)
		expect.Equal(t, l.Check(c.text), c.found, c)
	}
}

func TestAMalformedTextLeavesNothingInTheReader(t *testing.T) {
	t.Parallel()

	expect.Equal(t, layoutOf(`{"a":1}`).Check(`{"b":`), Malformed|Misfit)

	var r Reader
	l := layoutOf("array<map<string,string>>")
	for _, text := range []string{``, ` `, `7`, `"a"`, `[] 7`, `[{},`, `[{"a":`, `[{"a":"b`, `[{"a":tru}]`, `[{"a" 1}]`} {
		got, found := r.Read(l, text)
		expect.Equal(t, show(got), "null", text)
		expect.Equal(t, found, Malformed|Misfit, text)

		got, found = r.Read(l, `[{"k":"v"}]`)
		expect.Equal(t, show(got), "[['k' 'v']]", text)
		expect.Equal(t, found, 0, text)
	}
}

func TestTrimRemovesOnlyTheLastNullMembersOfStructs(t *testing.T) {
	t.Parallel()

	v, _ := new(Reader).Read(layoutOf(`[{"a":1,"b":1,"c":1,"d":1}]`), `[{"b":2},{},{"a":3},null]`)
	before := show(v)
	expect.Equal(t, show(Trim(v)), "[[null 2] [] [3] null]")
	expect.Equal(t, show(v), before)
}

func TestARecycledReaderAllocatesNothingForUsualRows(t *testing.T) {
	const text = `{"s":"a","l":[{"n":1},{"n":2}]}`
	var r Reader
	l := layoutOf(text)
	expect.Equal(t, testing.AllocsPerRun(100, func() {
		r.Recycle()
		r.Read(l, text)
	}), 0)

	r.Read(layoutOf(`[[1]]`), "["+strings.Repeat("[1],", maxPooled)+"[1]]")
	expect.Equal(t, len(r.pool.lent) < maxPooled, true, "it does not keep the memory of a large row")
}

func TestADoubleRoundsNoInteger(t *testing.T) {
	t.Parallel()

	for _, text := range []string{`[9007199254740993]`, `[-9007199254740993]`, `[99999999999999999999]`} {
		got, found := new(Reader).Read(layoutOf("array<double>"), text)
		expect.Equal(t, show(got), "[null]", text)
		expect.Equal(t, found, Misfit, text)
	}
}

func TestAMemberIsReadByTheDeclarationThatFitsItsNameAndType(t *testing.T) {
	t.Parallel()

	column := schema.StructOf(schema.Field{Name: "at", Type: schema.Of(schema.Timestamp)})
	for want, declared := range map[string]map[string]string{
		"[-7000000]": {"at": "timestamp(s)", "AT": "timestamp(ms)"},
		"[-7000]":    {"aT": "timestamp(s)", "At": "timestamp(s)", "AT": "timestamp(ms)", "A": "long"},
		"[null]":     {"at": "string"},
	} {
		got, _ := new(Reader).Read(New(column, Notes{Declared: declared}), `{"at":-7}`)
		expect.Equal(t, show(got), want, declared)
	}
}

func TestANamelessMemberDoesNotTakeTheNotesOfItsColumn(t *testing.T) {
	t.Parallel()

	l := layoutOf(`{"":{"a":[]},"a":["x"]}`)
	expect.Equal(t, l.Check(`{"a":["y"]}`), 0)
	expect.Equal(t, l.Check(`{"":{"a":["y"]}}`), FirstElement)
}
