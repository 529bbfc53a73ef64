package evolve

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
)

// observed returns the columns of a new table after some rows, and the reason for which it has rejected the last one.
func observed(p Policy, all ...connectors.Row) (c *Columns, reason string) {
	c = New(schema.Schema{}, p)
	for _, r := range all {
		_, reason = c.Observe(r, false)
		c = New(c.Schema, p)
	}
	return c, reason
}

func declaring(d connectors.Declaration, r connectors.Row) connectors.Row {
	r.Shape.Declared = map[string]connectors.Declaration{r.Shape.Names[0]: d}
	return r
}

func TestOnlyDeclaredFieldsAndKeysPassTheLimit(t *testing.T) {
	t.Parallel()

	one, long := connectors.Int(schema.Long, 1), schema.Of(schema.Long)
	for name, c := range map[string]struct {
		row   connectors.Row
		isKey bool
		want  string
	}{
		"a scalar":        {row(nil, "b", one), false, "a long"},
		"an object":       {row(nil, "b", connectors.JSON(`{"n":1}`)), false, "a long"},
		"a key":           {row(nil, "b", one), true, "a long, b long"},
		"a schema":        {row([]schema.Type{long}, "b", one), false, "a long, b long"},
		"a declared type": {declaring(connectors.Declaration{Type: long}, row(nil, "b", one)), false, "a long, b long"},
	} {
		full, _ := observed(Policy{MaxColumns: 1, InfersStructs: true}, row(nil, "a", one))
		takes, _ := full.Takes(c.row, false)
		expect.Equal(t, takes, false, name)

		full.Observe(c.row, c.isKey)
		expect.Equal(t, names(full), c.want, name)
	}
}

func TestAnObjectStaysTextIfASchemaOrASettingNeedsThat(t *testing.T) {
	t.Parallel()

	object, text := connectors.JSON(`{"n":1}`), schema.Of(schema.String)
	p := Policy{InfersStructs: true, Needed: func(name string) bool { return name == "key" }}

	for want, r := range map[string]connectors.Row{
		"typed string":    row([]schema.Type{text}, "typed", object),
		"declared string": declaring(connectors.Declaration{Type: text}, row(nil, "declared", object)),
		"key string":      declaring(connectors.Declaration{JSONTypes: map[string]string{"": "struct<n:long>"}}, row(nil, "key", object)),
	} {
		c, _ := observed(p, r)
		expect.Equal(t, names(c), want)
	}
}

func TestANewMemberFollowsThePolicyForNewColumns(t *testing.T) {
	t.Parallel()

	for policy, want := range map[string]int{"": 2, Evolve: 2, Ignore: 1, Reject: 1} {
		first, second := row(nil, "a", connectors.JSON(`{"n":1}`)), row(nil, "a", connectors.JSON(`{"n":1.5,"m":1}`))
		c, reason := observed(Policy{InfersStructs: true, Add: policy}, first, second)
		expect.Equal(t, len(c.Source[0].Type.Fields), want, policy)
		expect.Equal(t, reason != "", policy == Reject, policy)
	}
}

func TestAnyOfSeveralNullFieldsMayGetTheFirstValue(t *testing.T) {
	t.Parallel()

	for i, want := range []string{"a boolean", "b boolean"} {
		c, r := New(schema.Schema{}, Policy{}), row(nil, "a", connectors.NullValue(), "b", connectors.NullValue())
		c.Observe(r, false)

		r.Values[i] = connectors.Bool(true)
		c.Observe(r, false)
		expect.Equal(t, names(c), want)
	}
}

func TestAColumnThatWidensTwiceRemembersTheTypeOfItsFiles(t *testing.T) {
	t.Parallel()

	of := func(k schema.Kind) connectors.Row { return row([]schema.Type{schema.Of(k)}, "a", connectors.Int(k, 1)) }
	c, _ := observed(Policy{}, of(schema.Short))
	c.Observe(of(schema.Integer), false)
	c.Observe(of(schema.Long), false)
	expect.Prints(t, c.Widened, "map[a:short]")
}

func TestAListedNameMeansAnotherColumnOnlyIfItHasNoneOfItsOwn(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{}, row(nil, "a", connectors.Bool(true)))
	both := &connectors.Shape{Names: []string{"b", "new"}}
	both.Declared = map[string]connectors.Declaration{"new": {Aliases: []string{"b", "old"}}}

	for pair, want := range map[[2]string]bool{
		{"a", "A"}:     false,
		{"b", "B"}:     false,
		{"c", "C"}:     true,
		{"b", "new"}:   false,
		{"old", "new"}: true,
	} {
		expect.Equal(t, c.Calls(pair[:1], pair[1], both), want, pair)
	}
}

func TestAConfiguredColumnIsHeldOnlyIfItsMemberIsInDoubt(t *testing.T) {
	t.Parallel()

	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "columns.new": "review"}
	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	holds := []hiding.Hold{{Column: "a", Paths: []string{"a.pin"}}, {Column: "b.pin"}}
	c := New(schema.Schema{}, Policy{Held: hiding.NewHeld(cfg, []string{"t"}, holds)})

	for name, want := range map[string]bool{"a.pin": true, "b.pin": true, "a.city": false} {
		lifted := declaring(connectors.Declaration{Lifted: true}, row(nil, name, connectors.Bool(true)))
		expect.Equal(t, c.IsHeld(name, lifted.Shape), want, name)
	}
	expect.Equal(t, c.IsHeld(lakeformat.ColShard, nil), false)
}

func TestNamesAndNewPartsAreFoundAtAnyDepth(t *testing.T) {
	t.Parallel()

	member := schema.Field{Name: "mail", Metadata: map[string]json.RawMessage{columnar.KeyPhysicalName: []byte(`"former"`)}}
	list := schema.ArrayOf(schema.StructOf(member, member))
	for _, f := range RememberNames([]schema.Field{member, {Type: list}})[1].Type.Elem.Fields {
		expect.Equal(t, columnar.SourceName(&f), "mail")
	}

	grown := schema.ArrayOf(schema.MapOf(schema.Of(schema.String), list))
	expect.Prints(t, newParts("a", &list, &grown), "[a.element.key a.element.value a.element.value.element]")
}

func TestFieldsBeyondTheLimitKeepAllTheirDigits(t *testing.T) {
	t.Parallel()

	half := connectors.Float(0.5)
	r := row(nil, "a", half, "null", connectors.NullValue(), "b", half, "c", half, "at", half)
	r.SetRescued([]connectors.Rescued{{Column: 0, Text: "0.51"}, {Column: 3, Text: "0.52"}})
	c, _ := observed(Policy{MaxColumns: 1, Needed: func(name string) bool { return name == "at" }}, r)
	expect.Equal(t, names(c), "a double, at double")
	expect.Equal(t, c.Surplus(r), Rescue{"b": "0.5", "c": `"0.52"`})
	expect.Equal(t, c.HasSurplus(row(nil, "null", connectors.NullValue())), false)
	expect.Equal(t, c.HasSurplus(connectors.Row{}), false)

	ignoring := New(c.Schema, Policy{MaxColumns: 1, Add: Ignore})
	expect.Equal(t, ignoring.Surplus(r), nil)

	c.Declared(true)
	c.Observe(r, false)
	expect.Equal(t, len(c.Source), 4, "a database is not limited")
}

func TestAKeyWithoutASchemaOnlyAddsColumns(t *testing.T) {
	t.Parallel()

	integer, large := schema.Of(schema.Integer), connectors.Int(schema.Long, 1<<40)
	c := New(schema.Schema{Fields: []schema.Field{{Name: "id", Type: integer}, {Name: "a", Type: integer}}}, Policy{Add: Reject, Drop: Reject})
	c.Observe(row(nil, "id", large, "n", large), true)
	expect.Equal(t, names(c), "id integer, a integer, n long")
	c.Observe(row([]schema.Type{schema.Of(schema.Long)}, "id", large), true)
	expect.Equal(t, names(c), "id long, a integer, n long")
}

func TestAnOmittedTextGetsItsColumn(t *testing.T) {
	t.Parallel()

	c, r := New(schema.Schema{}, Policy{}), row(nil, "a", connectors.Value{State: connectors.Unavailable})
	for _, want := range []string{"", "a string"} {
		c.Observe(r, false)
		expect.Equal(t, names(c), want)
		r.Values[0].Kind = schema.String
	}
}

func TestALimitThatIsSetLaterAlsoStopsNestedColumns(t *testing.T) {
	t.Parallel()

	c := New(schema.Schema{}, Policy{InfersStructs: true})
	c.SetLimit(1)
	r := objects(`[1]`, `{"m":1}`)
	c.Observe(r, false)
	expect.Equal(t, names(c), "a array<long>")
	expect.Equal(t, c.HasSurplus(r), true)
}
