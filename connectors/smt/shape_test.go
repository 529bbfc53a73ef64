package smt

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// What a column looks like without a schema stays known after every step, so that its table can be read on when the source stops sending
// schemas. A column that a step makes has no such form.
func TestFormsStay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config map[string]string
		want   []string
	}{
		"ReplaceField": {map[string]string{"transforms": "a", "transforms.a.type": pkg + "ReplaceField$Value", "transforms.a.exclude": "id"},
			[]string{"ms", "scale2"}},
		"InsertField": {map[string]string{"transforms": "a", "transforms.a.type": pkg + "InsertField$Value", "transforms.a.topic.field": "from"},
			[]string{"days", "ms", "scale2", ""}},
		"computed": {map[string]string{"silver.columns.computed": `{"name": string(after.id), "twice": after.id * 2}`},
			[]string{"days", "", "scale2", ""}},
		"mask": {map[string]string{"silver.columns.mask": "name", "silver.columns.mask.salt": "x"}, []string{"days", "", "scale2"}},
	} {
		x := change()
		x.After.Shape = &connectors.Shape{Names: x.After.Shape.Names, Types: x.After.Shape.Types, Forms: []string{"days", "ms", "scale2"}}
		x.Key = connectors.Row{}
		if keep, err := chain(t, c.config).Apply(x); !keep || err != nil {
			t.Fatal(name, keep, err)
		}
		if got := x.After.Shape; !slices.Equal(got.Forms, c.want) || len(got.Types) != len(got.Names) {
			t.Errorf("%s: %q for %q, want %q", name, got.Forms, got.Names, c.want)
		}
	}
}

func TestObjectsWithSimilarNamesShareNoShape(t *testing.T) {
	t.Parallel()
	var shared opener
	for _, object := range []string{`{"ab":1,"c":2}`, `{"a":1,"bc":2}`, `{"bc":1,"a":2}`, `{"abc":1}`, `{"Abc":1}`, `{"abc":1,"":2}`} {
		if got, _ := shared.object(object); !slices.Equal(got.Shape.Names, plainRow(t, object).Shape.Names) {
			t.Errorf("%s has the names %q", object, got.Shape.Names)
		}
	}
}

// typedRow returns a row with a schema, whose columns are written as in silver.columns.types.
func typedRow(columns string, values ...connectors.Value) connectors.Row {
	shape := &connectors.Shape{Record: "shop.Order"}
	for _, c := range expect.Must(ParseTypes(columns)) {
		shape.Names = append(shape.Names, c.Column)
		shape.Types = append(shape.Types, c.Type)
	}
	return connectors.Row{Shape: shape, Values: values}
}

// inserted returns a row after a chain with some settings, in the notation of settingsOf.
func inserted(t *testing.T, settings string, row connectors.Row) connectors.Row {
	t.Helper()

	c := &connectors.Change{Record: &connectors.Record{}, Source: noTable, Op: connectors.Insert, After: row}
	expect.Equal(t, expect.Must(chain(t, settingsOf(settings)).Apply(c)), true, settings)
	return c.After
}

func TestEachStepDeclaresTheTypesOfItsResults(t *testing.T) {
	t.Parallel()

	const converter = "transforms.c.type=TimestampConverter$Value; transforms.c.field=at; transforms.c.format=yyyy; transforms.c.target.type="
	toTables := "; destinations=" + (&destination.Rules{Tables: []string{"t"}}).String()

	for settings, want := range map[string]string{
		"types=at:timestamp, ,n:long":                            "[timestamp long]",
		"types=type(integer):double":                             "[long double]",
		"silver.partition.by=day(at)":                            "[long integer date]",
		generatedYear:                                            "[long integer integer]",
		converter + "string":                                     "[string integer]",
		converter + "unix":                                       "[long integer]",
		converter + "Timestamp":                                  "[timestamp_ntz integer]",
		converter + "Timestamp" + toTables:                       "[timestamp integer]",
		"transforms.c.type=Cast$Value; transforms.c.spec=n:int8": "[long byte]",
	} {
		row := typedRow("at:long,n:int", connectors.Int(schema.Long, 1766300000000), connectors.Int(schema.Integer, 1))
		got := inserted(t, settings, row).Shape
		expect.Prints(t, got.Types, want, settings)
		expect.Equal(t, got.Record, "shop.Order", settings)
	}
}

func TestARetypedColumnKeepsWhatDoesNotDependOnItsType(t *testing.T) {
	t.Parallel()

	kept := connectors.Declaration{
		Aliases:       []string{"former"},
		Required:      true,
		Lifted:        true,
		TypedMemberOf: "parent",
		Members:       []connectors.Member{{Path: "a.b"}},
	}
	declared := kept
	declared.Default = connectors.Int(schema.Long, 1)

	shape := typedRow("a:long").Shape
	declare(shape, "a", declared)
	put(shape, "a", schema.Of(schema.String))
	expect.Equal(t, shape.Declared["a"], kept)
}

func TestARenamedColumnAnswersToItsFormerName(t *testing.T) {
	t.Parallel()

	for _, c := range []struct{ name, renames, row, want string }{
		{"former name", "a:b", `{"a":"secret"}`, "b=#"},
		{"new name", "a:b", `{"b":"secret"}`, "b=#"},
		{"both names", "a:b", `{"a":"secret","b":1}`, "a=# b=1"},
		{"both names in reverse", "a:b", `{"b":1,"a":"secret"}`, "b=1 a=#"},
		{"another case", "a:A", `{"a":"secret"}`, "A=#"},
		{"the name is taken again", "a:b,c:a", `{"c":"secret","a":1}`, "a=# b=1"},
	} {
		expect.Equal(t, shown(inserted(t, "mask=a; renames="+c.renames, plainRow(t, c.row))), c.want, c.name)
	}
}

func TestOnlyACompleteObjectIsOpened(t *testing.T) {
	t.Parallel()

	for _, text := range []string{`{a:1}`, `{"a":}`, `{"a":1`, `{"a":1} and more`} {
		_, ok := new(opener).object(text)
		expect.Equal(t, ok, false, text)
	}
	expect.Equal(t, shown(plainRow(t, `{"\u0061":1,"b":2,"a":3} `)), "a=3 b=2")
}

func TestEachRenamedTopicIsRouted(t *testing.T) {
	t.Parallel()

	router := TableRouter(map[string]string{TableRenamesKey: "db.a:db.x,db.b:db.y"})
	expect.Equal(t, []string{router.Route("db.a"), router.Route("db.b"), router.Route("db_a")}, []string{"db.x", "db.y", "db_a"})
}

func TestAMemberIsNotLiftedOutOfAColumnThatIsMaskedUnderItsFormerName(t *testing.T) {
	t.Parallel()

	got := inserted(t, "mask=old; renames=old:new; types=new.n:long", plainRow(t, `{"old":{"n":1}}`))
	expect.Equal(t, got.Shape.Names, []string{"new"})
}
