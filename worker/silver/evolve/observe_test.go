package evolve

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOneShapeIsExaminedAgainForEachUnexpectedValue(t *testing.T) {
	t.Parallel()

	one := connectors.Int(schema.Long, 1)
	for _, policy := range []string{Evolve, Reject} {
		for place := range 2 {
			c, r := New(schema.Schema{}, Policy{Widen: policy}), row(nil, "a", one, "b", one)
			c.Observe(r, false)
			expect.Equal(t, fmt.Sprint(c.Takes(r, true)), "true true")

			r.Values[place] = connectors.Float(0.5)
			expect.Equal(t, fmt.Sprint(c.Takes(r, true)), "false false")
			plan, refusal := c.Observe(r, false)
			expect.Equal(t, refusal != "", policy == Reject)
			expect.Equal(t, c.Source[place].Type.Kind == schema.Double, policy == Evolve)
			expect.Equal(t, plan.Mask[place], Direct(c.Source[place].Type))
			expect.Equal(t, len(c.Widened), 0, "a new table has no files to rewrite")
		}
	}
}

func TestAPlanFollowsTheColumnsAndKeepsItsRefusal(t *testing.T) {
	t.Parallel()

	longs, one := []schema.Type{schema.Of(schema.Long)}, connectors.Int(schema.Long, 1)
	first, second := row(longs, "a", one), row(longs, "b", one)
	c, _ := observed(Policy{Add: Reject}, first)
	c.Observe(first, false)
	for range 2 {
		_, refusal := c.Observe(second, false)
		expect.Contains(t, refusal, `column "b" is new`)
	}

	c.Observe(second, true)
	expect.Equal(t, c.Plan(first).Src, []int32{0, -1})
	plan, refusal := c.Observe(second, false)
	expect.Equal(t, refusal, "")
	expect.Equal(t, plan.Src, []int32{-1, 0})
}

func TestAnyPolicyAcceptsTheFirstMergeWithoutASchema(t *testing.T) {
	t.Parallel()

	c := New(schema.Schema{}, Policy{Add: Reject, Drop: Reject, InfersStructs: true, Exclude: []string{"a"}})
	for _, r := range []connectors.Row{objects(`[]`, `{"m":1}`), objects(`[]`, `{"n":1}`, `[1]`), objects(`[]`)} {
		_, refusal := c.Observe(r, false)
		expect.Equal(t, refusal, "")
	}
	expect.Equal(t, names(c), "b struct<m: long, n: long>, c array<long>")

	c.Sealed()
	_, refusal := c.Observe(row(nil, "b", connectors.NullValue()), false)
	expect.Contains(t, refusal, `column "c" is missing`)
}

func TestColumnsAndMembersAreNullableAndKeepTheirSourceNames(t *testing.T) {
	t.Parallel()

	nested := []schema.Type{schema.StructOf(schema.Field{Name: "a b", Type: schema.Of(schema.Long)})}
	for isMapped, name := range map[bool]string{true: "a b", false: EscapeName("a b")} {
		c, _ := observed(Policy{Mapped: isMapped}, row(nested, "a b", connectors.NullValue()),
			row(nested, lakeformat.ColSequence, connectors.NullValue()))
		for _, f := range []schema.Field{c.Schema.Fields[0], c.Source[0].Type.Fields[0]} {
			expect.Equal(t, []any{f.Name, columnar.SourceName(&f), f.Nullable}, []any{name, "a b", true})
		}
		expect.Equal(t, c.Source[1].Name, EscapeName(lakeformat.ColSequence))
	}
}

func TestOnlyADateThatIdentifiesOrPartitionsRowsOrIsAMemberStaysADate(t *testing.T) {
	t.Parallel()

	of := func(kind schema.Kind) connectors.Row {
		t, null := schema.Of(kind), connectors.NullValue()
		return row([]schema.Type{t, t, t, schema.ArrayOf(t)}, "id", null, "p", null, "a", null, "l", null)
	}
	policy := Policy{Partition: []string{"p"}, Identity: func(name string) bool { return name == "id" }}
	c, _ := observed(policy, of(schema.Date), of(schema.TimestampNTZ))
	expect.Equal(t, names(c), "id date, p date, a timestamp_ntz, l array<date>")
}

func TestARenameInTheSourceSparesPartitionsAndFixedSchemas(t *testing.T) {
	t.Parallel()

	yes := connectors.Bool(true)
	for name, c := range map[string]struct {
		policy Policy
		want   string
	}{
		"the default": {Policy{}, "new boolean"},
		"evolve":      {Policy{Add: Evolve}, "new boolean"},
		"ignore":      {Policy{Add: Ignore}, "old boolean"},
		"a partition": {Policy{Partition: []string{"old"}}, "old boolean"},
	} {
		columns, _ := observed(c.policy, row(nil, "old", yes))
		renamed := declaring(connectors.Declaration{Aliases: []string{"old"}}, row([]schema.Type{schema.Of(schema.Boolean)}, "new", yes)).Shape
		renamed.Forms, renamed.Record = []string{"form"}, "Order"

		spelled := columns.Spell(renamed)
		expect.Prints(t, []any{spelled.Names, spelled.Types, spelled.Forms, spelled.Record}, "[[old] [boolean] [form] Order]", name)
		columns.Rename()
		expect.Equal(t, names(columns), c.want, name)
		expect.Equal(t, New(columns.Schema, c.policy).Calls([]string{"new"}, "old", nil), true, name)
	}
}

func TestALargeTableWidensOnlyTheFieldsOfDocumentsAtOnce(t *testing.T) {
	t.Parallel()

	for want, forms := range map[string][]string{"a long, b long, _rescued_data string": nil, "a double, b double": {"", ""}} {
		of := func(v connectors.Value) connectors.Row {
			r := row(nil, "a", v, "b", v)
			r.Shape.Forms = forms
			return r
		}

		large := Policy{MayWiden: func(_, _ schema.Type) bool { return false }}
		c, _ := observed(large, of(connectors.Int(schema.Long, 1)), of(connectors.Float(0.5)))
		expect.Equal(t, names(c), want)
		_, waits := c.Deferred(1)
		expect.Equal(t, waits, forms == nil)
	}
}

func TestADeclaredTypeCountsBeforeTheFirstValue(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{}, declaring(connectors.Declaration{Type: schema.Of(schema.Date)}, row(nil, "a", connectors.NullValue())))
	expect.Equal(t, names(c), "a date")
}

func TestAPartialRowDropsNoColumn(t *testing.T) {
	t.Parallel()

	yes := connectors.Bool(true)
	for isPartial, want := range map[bool]string{true: "", false: `column "b" is missing`} {
		c, _ := observed(Policy{Drop: Reject}, row(nil, "a", yes, "b", yes))
		c.Partial(isPartial)
		_, refusal := c.Observe(row(nil, "a", yes), false)
		expect.Contains(t, refusal, want)
	}
}

func TestAMappedMemberRemembersItsSourceWhenItIsRenamed(t *testing.T) {
	t.Parallel()

	nested := []schema.Type{schema.StructOf(schema.Field{Name: "m", Type: schema.Of(schema.Long)})}
	c, _ := observed(Policy{Mapped: true}, row(nested, "a", connectors.NullValue()))
	member := c.Source[0].Type.Fields[0]
	member.Name = "renamed"
	expect.Equal(t, columnar.SourceName(&member), "m")
}

func TestAColumnThatIsExcludedLaterIsLeftOut(t *testing.T) {
	t.Parallel()

	r := row(nil, "a", connectors.Bool(true), "b", connectors.Bool(true))
	c, _ := observed(Policy{}, r)
	for _, policy := range []Policy{{Exclude: []string{"b"}}, {Include: []string{"a"}}} {
		expect.Equal(t, New(c.Schema, policy).Plan(r).Src, []int32{0, LeftOut})
	}
}
