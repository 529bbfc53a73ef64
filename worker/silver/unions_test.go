package silver_test

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

// typedField is the schema of a field without its name, and a value.
type typedField struct{ schema, value string }

func structField(members ...string) string {
	var fields []string
	for i := 0; i < len(members); i += 2 {
		fields = append(fields, fmt.Sprintf(`{"field":%q,"optional":true,%s}`, members[i], members[i+1]))
	}
	return `"type":"struct","fields":[` + strings.Join(fields, ",") + `]`
}

// withField returns an event for each form of the field p. Their ids begin with 0.
func (w *watched) withField(forms ...typedField) (out []connectors.Change) {
	for id, form := range forms {
		event := cdctest.Event{
			After:  fmt.Sprintf(`{"id":%d,"p":%s}`, id, form.value),
			Fields: `{"type":"int32","field":"id"},{"field":"p","optional":true,` + form.schema + `}`,
			LSN:    10 + id,
		}
		out = append(out, w.w.record(fmt.Sprintf(`{"id":%d}`, id), event.String())...)
	}
	return out
}

func TestAFieldThatBecomesAUnionHasOneFormAfterTheSuggestedRebuild(t *testing.T) {
	t.Parallel()
	const str = `"type":"string"`
	card, bank := structField("last4", str), structField("iban", str)
	union := structField("Bank", bank, "Card", card)
	list := func(of string) string { return `"type":"array","items":{"optional":true,` + of + `}` }
	const single, branch = `{"last4":"1"}`, `{"Bank":null,"Card":{"last4":"1"}}`

	for _, c := range []struct {
		fix      string
		old, now typedField
	}{
		{"p:union(Card)", typedField{card, single}, typedField{union, branch}},
		{"p:union(Card)", typedField{union, branch}, typedField{card, single}},
		{"p:union(Card)", typedField{list(card), "[" + single + "]"}, typedField{list(union), "[" + branch + "]"}},
		{"p.q:union(Card)", typedField{structField("q", card), `{"q":` + single + `}`},
			typedField{structField("q", union), `{"q":` + branch + `}`}},
		{"p:union(string)", typedField{str, `"a"`}, typedField{structField("string", str, "Card", card), `{"string":"a","Card":null}`}},
	} {
		for _, together := range []bool{false, true} {
			x := newWatched(t)
			in := x.withField(c.old, c.now)
			if !together {
				x.merge(in[0])
				in = in[1:]
			}
			x.merge(in...)
			x.expect(c.fix, 2, "...,"+c.fix)
			expect.Equal(t, x.reporter.Keys("value-rescued"), nil, c.fix)

			x.set("silver.columns.types=" + c.fix)
			x.rebuild(x.withField(c.old, c.now))
			rows := strings.Split(x.rows(), "\n")
			expect.Equal(t, strings.Replace(rows[0], `"id":0`, `"id":1`, 1), rows[1], c.fix)
			expect.Equal(t, strings.Contains(rows[0], `"last4":"1"`) || strings.Contains(rows[0], `"string":"a"`), true, rows)
			x.rest()
			expect.Equal(t, x.reporter.Keys("type-not-applied"), nil, c.fix)
		}
	}
}

func TestOtherChangesOfAStructAreNoUnion(t *testing.T) {
	t.Parallel()
	const str = `"type":"string"`
	for _, forms := range [][]typedField{
		{{structField("a", str, "b", str), `{"a":"1","b":"2"}`}, {structField("A", structField("a", str), "b", str), `{"A":null,"b":"2"}`}},
		{{str, `"a"`}, {structField("street", str, "city", str), `{"street":"a","city":"b"}`}},
	} {
		x := newWatched(t)
		x.merge(x.withField(forms...)...)
		x.rest()
		expect.Equal(t, x.reporter.Keys("type-not-applied"), nil, forms)
	}
}

// A rebuild without bronze copies rows that have the members of both forms.
func TestStoredRowsWithBothFormsBecomeUnions(t *testing.T) {
	t.Parallel()
	const str = `"type":"string"`
	both := structField("last4", str, "Card", structField("last4", str), "Bank", structField("iban", str))
	stored, err := smt.NewStored(map[string]string{smt.TypesKey: "p:union(Card)"}, smt.TransformConfig{}, nil)
	expect.NoError(t, err)

	x := newWatched(t)
	in := x.withField(typedField{both, `{"last4":"0"}`}, typedField{both, `{"Card":{"last4":"1"}}`}, typedField{both, `{"Bank":{"iban":"2"}}`},
		typedField{both, `null`})
	for i := range in {
		_, err := stored.Apply(&in[i])
		expect.NoError(t, err)
	}

	x.merge(in...)
	x.want(`{"id":0,"p":{"Bank":null,"Card":{"last4":"0"}}}`, `{"id":1,"p":{"Bank":null,"Card":{"last4":"1"}}}`,
		`{"id":2,"p":{"Bank":{"iban":"2"},"Card":null}}`, `{"id":3,"p":null}`)
}
