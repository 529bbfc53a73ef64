package evolve

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// objects returns a row whose columns a, b and so on have some JSON values.
func objects(texts ...string) connectors.Row {
	var pairs []any
	for i, text := range texts {
		pairs = append(pairs, string(rune('a'+i)), connectors.JSON(text))
	}
	return row(nil, pairs...)
}

func TestNestedColumnsFollowThePolicyWithOrWithoutACachedPlan(t *testing.T) {
	t.Parallel()

	const first, same = `{"n":1,"l":[]}`, "n: long, l: array<string>"
	large := Policy{MayWiden: func(_, _ schema.Type) bool { return false }}
	for name, c := range map[string]struct {
		policy                  Policy
		value, members, refusal string
		fits                    bool
	}{
		"a new member":        {Policy{}, `{"m":1}`, same + ", m: long", "", true},
		"an ignored member":   {Policy{Add: Ignore}, `{"m":1}`, same, "", true},
		"a refused member":    {Policy{Add: Reject}, `{"m":1}`, same, "has a new field", false},
		"no room":             {Policy{MaxColumns: 5}, `{"m":1}`, same, "", false},
		"room for one":        {Policy{MaxColumns: 6}, `{"m":1,"o":1}`, same + ", m: long", "", false},
		"a fraction":          {Policy{Add: Reject, Type: Reject}, `{"n":1.5}`, "n: double, l: array<string>", "", true},
		"an ignored fraction": {Policy{Widen: Ignore}, `{"n":1.5,"l":[1]}`, same, "", false},
		"a refused fraction":  {Policy{Widen: Reject}, `{"n":1.5}`, same, "from long to double", false},
		"no fraction":         {Policy{Widen: Reject}, `{"m":1}`, same + ", m: long", "", true},
		"a first element":     {Policy{}, `{"l":[1]}`, "n: long, l: array<long>", "", true},
		"a misfit":            {Policy{}, `{"n":"x"}`, same, "", false},
		"a refused misfit":    {Policy{Type: Reject}, `{"n":"x","m":1}`, same, "does not fit", false},
		"no JSON":             {Policy{Type: Reject}, `{"n":`, same, "does not fit", false},
		"a large table":       {large, `{"n":1.5,"l":[1],"m":1}`, same + ", m: long", "", false},
		"its first element":   {large, `{"l":[1]}`, same, "", true},
	} {
		for _, isCached := range []bool{false, true} {
			c.policy.InfersStructs = true
			r := objects(`[1]`, first)
			columns, _ := observed(c.policy, r)
			if isCached {
				columns.Observe(r, false)
			}

			r.Values[1] = connectors.JSON(c.value)
			_, refusal := columns.Observe(r, false)
			expect.Contains(t, refusal, c.refusal, name)
			expect.Prints(t, columns.Source[1].Type, "struct<"+c.members+">", name)
			expect.Equal(t, columns.FitsJSON(1, &r.Values[1], columns.ObservedJSONFits()), c.fits, name)
			_, waits := columns.Deferred(1)
			expect.Equal(t, waits, name == "a large table", name)

			r.Values[1] = connectors.JSON(first)
			_, refusal = columns.Observe(r, false)
			expect.Equal(t, refusal, "", name, "the next row")
		}
	}
}

func TestTheMembersOfAllColumnsShareTheLimit(t *testing.T) {
	t.Parallel()

	const one, many = `{"m":1}`, `{"m":1,"n":1,"o":1,"p":1,"q":1}`
	for want, all := range map[string][]connectors.Row{
		"[4 1 3]": {objects(many, one, many, many)},
		"[4 3 1]": {objects(one, one, one), objects(many, many, many, one)},
	} {
		c, _ := observed(Policy{InfersStructs: true, MaxColumns: 8}, all...)
		var widths []int
		for i, column := range c.Source {
			widths = append(widths, len(column.Type.Fields))
			expect.Equal(t, c.IsFull(i), true, want)
		}
		expect.Prints(t, widths, want)
	}
}

func TestAValueThatDoesNotFitIsRescuedAsJSON(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{InfersStructs: true}, objects(`{"n":1}`))
	for text, want := range map[string]string{`{"n":2}`: "", `{ "n": "x" }`: `{"n":"x"}`, `7`: `"7"`, `{`: `"{"`} {
		_, rescued := c.ReadJSON(0, text)
		expect.Equal(t, rescued, want, text)
	}
}

func TestARewriteReadsRescuedValuesAgain(t *testing.T) {
	t.Parallel()

	columns, _ := observed(Policy{InfersStructs: true}, objects(`[true]`, `{"n":1}`))
	columns.PrepareRewrite()
	expect.Equal(t, columns.Schema.Index(lakeformat.ColRescued), -1)
	columns.Observe(objects(`[true]`, `{"n":1.5}`), false)
	columns.PrepareRewrite()
	expect.Equal(t, columns.Schema.Index(lakeformat.ColRescued), 2)

	for _, c := range []struct {
		stored  int64
		rescued string
		want    connectors.Value
		remains string
	}{
		{2, "", connectors.Float(2), ""},
		{1<<53 + 1, "", connectors.NullValue(), `{"n":9007199254740993}`},
		{0, `{"n":1.5}`, connectors.Float(1.5), ""},
		{0, `{"n":1.5,"m":1}`, connectors.Float(1.5), `{"n":1.5,"m":1}`},
		{2, `"text"`, connectors.Float(2), `"text"`},
	} {
		stored := connectors.Nested(schema.Struct, []connectors.Value{connectors.Int(schema.Long, c.stored)})
		got, remains := Reread(stored, c.rescued, columns.Widened["b"], columns.Source[1].JSON)
		expect.Equal(t, got.Kids(), []connectors.Value{c.want}, c)
		expect.Equal(t, remains, c.remains, c)
	}
}

func TestARebuiltColumnBeginsWithItsFormerTypeAndNotes(t *testing.T) {
	t.Parallel()

	old, _ := observed(Policy{InfersStructs: true}, objects(`[{"n":1,"a b":[]}]`), objects(`[{"c d":1}]`))
	copied := declaring(connectors.Declaration{JSONTypes: map[string]string{StoredType: DescribeNested(&old.Schema.Fields[0])}}, objects(`[]`))

	rebuilt, _ := observed(Policy{}, copied)
	expect.Equal(t, rebuilt.Schema.String(), old.Schema.String())
	expect.Equal(t, rebuilt.Source[0].JSON.Check(`[{"a b":[1],"c d":2}]`), nestedjson.FirstElement)

	asKey, _ := observed(Policy{Named: []string{"a"}}, copied)
	expect.Equal(t, names(asKey), "a string")
}

func TestATypedMemberGetsAColumnUnlessItsParentIsAStruct(t *testing.T) {
	t.Parallel()

	one := connectors.Int(schema.Long, 1)
	typed := declaring(connectors.Declaration{TypedMemberOf: "a"}, row(nil, "a.n", one, "a", connectors.JSON(`{"n":1}`)))
	for name, c := range map[string]struct {
		policy Policy
		first  connectors.Row
		want   bool
	}{
		"a new struct":      {Policy{InfersStructs: true}, row(nil, "id", one), false},
		"a struct":          {Policy{InfersStructs: true}, objects(`{"n":1}`), false},
		"new text":          {Policy{}, row(nil, "id", one), true},
		"text":              {Policy{InfersStructs: true}, row(nil, "a", connectors.Text("x")), true},
		"an existing copy":  {Policy{InfersStructs: true}, row(nil, "a.n", one), true},
		"an omitted parent": {Policy{InfersStructs: true, Include: []string{"id", "a.n"}}, row(nil, "id", one), true},
	} {
		columns, _ := observed(c.policy, c.first)
		expect.Equal(t, columns.Wants("a.n", typed.Shape), c.want, name)
	}
}

func TestOnlyAWiderMemberNeedsARewrite(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{InfersStructs: true, MaxColumns: 100, Add: Evolve}, objects(`[{"n":1}]`, `[]`))
	c.Observe(objects(`[{"m":1}]`, `["a"]`), false)
	c.Observe(objects(`[]`, `[1]`), false)
	expect.Equal(t, len(c.Widened), 0)
	expect.Equal(t, c.Room(), 97)

	c.Observe(objects(`[{"n":0.5}]`), false)
	c.PrepareRewrite()
	expect.Equal(t, names(c), "a array<struct<n: double, m: long>>, b array<string>, _rescued_data string")
}

func TestAMisfitInAnyNestedColumnIsNoticed(t *testing.T) {
	t.Parallel()

	for place := range 2 {
		for _, value := range []string{`["x"]`, `[0.5,"x"]`} {
			c, r := New(schema.Schema{}, Policy{InfersStructs: true}), objects(`[1]`, `[1]`)
			c.Observe(r, false)
			c.Observe(r, false)
			expect.Equal(t, c.ObservedJSONFits(), true)

			r.Values[place] = connectors.JSON(value)
			c.Observe(r, false)
			expect.Equal(t, c.ObservedJSONFits(), false, place, value)
		}
	}
}

func TestANestedColumnTakesNullAndDeclaredMembersButNoScalar(t *testing.T) {
	t.Parallel()

	policy := Policy{InfersStructs: true, Type: Reject}
	added := schema.Field{Name: "m", Type: schema.Of(schema.Date)}
	wider := schema.ArrayOf(schema.StructOf(schema.Field{Name: "n", Type: schema.Of(schema.Long)}, added))
	dates := connectors.Declaration{JSONTypes: map[string]string{"m": "date"}}
	withSchema := row([]schema.Type{wider}, "a", connectors.NullValue())
	for _, r := range []connectors.Row{withSchema, declaring(dates, objects(`[{"m":"2026-03-14"}]`))} {
		c, refusal := observed(policy, objects(`[{"n":1}]`), r, row(nil, "a", connectors.NullValue()))
		expect.Equal(t, names(c)+refusal, "a array<struct<n: long, m: date>>")

		_, refusal = c.Observe(row(nil, "a", connectors.Bool(true)), false)
		expect.Contains(t, refusal, "does not fit")
	}
}

func TestADeferredFractionIsNoMisfitAndLeavesTheRoomAsItIs(t *testing.T) {
	t.Parallel()

	large := Policy{InfersStructs: true, Type: Reject, MaxColumns: 4, MayWiden: func(_, _ schema.Type) bool { return false }}
	c, refusal := observed(large, objects(`{"n":1}`), objects(`{"n":1.5,"m":1}`, `{"n":1}`, `{"n":1}`, `{"n":1}`))
	expect.Equal(t, refusal, "")
	expect.Equal(t, len(c.Source), 3, names(c))
}

func TestAnObjectInAKeyStaysText(t *testing.T) {
	t.Parallel()

	c := New(schema.Schema{}, Policy{InfersStructs: true})
	c.Observe(objects(`{"n":1}`), true)
	expect.Equal(t, names(c), "a string")
}

func TestMalformedJSONChangesNoType(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{InfersStructs: true, Type: Reject}, objects(`{"n":1}`), objects(`{"n":1.5,"m":1,`))
	expect.Equal(t, names(c), "a struct<n: long>")
}
