package smt

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestNestedTypesAreParsed(t *testing.T) {
	types, err := ParseTypes("a<b:long, t/buyer: STRUCT<Id:int, `x y`:map<string, decimal(5, 2)>, l:list<struct<a:text,b:date>>>,c>d:bool")
	var got []string
	for _, entry := range types {
		got = append(got, entry.Column+" "+entry.Type.String())
	}

	const want = "[a<b long t/buyer struct<Id: integer, x y: map<string, decimal(5,2)>, l: array<struct<a: string, b: date>>> c>d boolean]"
	if err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v", got, err)
	}

	for _, text := range []string{"a:struct<>", "a:struct<b>", "a:struct<b:long,B:long>", "a:array<long", "a:array<long>>", "a:array<>",
		"a:map<long,long>", "a:map<string>", "a:array<timestamp(ms)>", ":array<long>", "type(string):array<long>",
		"a:struct<b:large>", "a:struct<:long>", "a:array<void>", "a:set<long>"} {
		if _, err := ParseTypes(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestATypeHasAtMostSixteenLevels(t *testing.T) {
	for levels, want := range map[int]string{16: "", 17: "is not column:type"} {
		for _, level := range []string{"array<", "map<string,", "struct<a:"} {
			_, err := ParseTypes("a:" + strings.Repeat(level, levels) + "long" + strings.Repeat(">", levels))
			expect.Error(t, err, want, level, levels)
		}
	}
}

func TestTheMembersOfADeclaredStructMayBeNull(t *testing.T) {
	want := schema.StructOf(schema.Field{Name: "b", Type: schema.Of(schema.Long), Nullable: true})
	expect.Equal(t, expect.Must(ParseTypes("a:struct<b:long>"))[0].Type, want)
}

func TestColumnsOfJSONCarryTheirDeclaredTypes(t *testing.T) {
	plain := plainRow(t, `{"a.real":1,"a":{"b":1,"c":{"d":2}},"l":[1]}`)
	one := []connectors.Value{connectors.Int(schema.Long, 1)}
	typed := typedRow("s:struct<b:long>,j:string", connectors.Nested(schema.Struct, one), connectors.Text(`{"b":1}`))

	for _, c := range []struct {
		name, settings string
		row            connectors.Row
		want           string
	}{
		{"whole columns", "types=a:struct<b:int>,l:list<long>", plain, "map[a:map[:struct<b:int>] l:map[:list<long>]]"},
		{"members", "types=a.b:int,a.c.d:date,l:string", plain, "map[a:map[b:int c.d:date]]"},
		{"a real column with dots", "types=a.real:int,a.b:int", plain, "map[a:map[b:int]]"},
		{"a masked member", "types=a.b:int,a.e:int; mask=a.b", plain, "map[a:map[e:int]]"},
		{"only text has JSON", "types=s.b:int,j.b:int", typed, "map[j:map[b:int]]"},
		{"a struct becomes JSON first", "types=s:struct<b:int>", typed, "map[s:map[:struct<b:int>]]"},
		{"so does its member", "types=s.b:list<int>", typed, "map[s.b:map[:list<int>]]"},
	} {
		got := map[string]map[string]string{}
		for name, declared := range inserted(t, c.settings, c.row).Shape.Declared {
			if declared.JSONTypes != nil {
				got[name] = declared.JSONTypes
			}
		}

		expect.Prints(t, got, c.want, c.name)
		expect.Equal(t, c.row.Shape.Declared, nil, c.name, "the decoder's shape")
	}

	expect.Equal(t, shown(inserted(t, "types=s:struct<b:int>", typed)), `s={"b":1} j={"b":1}`)
	expect.Equal(t, shown(inserted(t, "types=s.b:list<int>", typed)), `s={"b":1} j={"b":1} s.b=1`)
	expect.Equal(t, shown(inserted(t, "types=s.b:int; silver.keys=s.b", typed)), `s={"b":1} j={"b":1} s.b=1`)
}

func TestAMemberThatIsOnlyLiftedForItsTypeNamesItsObject(t *testing.T) {
	lifting := chain(t, settingsOf("types=a.typed:long,a.key:long; silver.keys=a.key"))
	row := plainRow(t, `{"n":1,"a":{"typed":1,"key":2}}`)
	object := row.Values[1]

	for want, value := range map[string]connectors.Value{"a": object, "": connectors.Text(object.Str)} {
		row.Values[1] = value
		c := &connectors.Change{Record: &connectors.Record{}, Op: connectors.Insert, After: row}
		expect.Must(lifting.Apply(c))

		expect.Equal(t, shown(c.After), `n=1 a={"typed":1,"key":2} a.key=2 a.typed=1`)
		expect.Equal(t, c.After.Shape.Declared["a.typed"].TypedMemberOf, want)
		expect.Equal(t, c.After.Shape.Declared["a.key"].TypedMemberOf, "")
	}
}
