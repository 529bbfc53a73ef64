package nestedjson

import (
	"math"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestMembersAtTheLimitsOfTheirTypes(t *testing.T) {
	t.Parallel()

	null := connectors.NullValue()
	for _, c := range []struct {
		typ, raw string
		want     connectors.Value
	}{
		{"boolean", "false", connectors.Bool(false)},
		{"long", "true", null},
		{"binary", "true", null},
		{"binary", "1234", null},
		{"double", "9007199254740992", connectors.Float(1 << 53)},
		{"double", "9007199254740993", null},
		{"double", "-9007199254740993", null},
		{"double", "1E2", connectors.Float(100)},
		{"double", "0.9", connectors.Float(0.9)},
		{"double", "-0.0", connectors.Float(math.Copysign(0, -1))},
		{"timestamp(s)", "-5", connectors.Int(schema.Timestamp, -5e6)},
	} {
		text := `{"a":` + c.raw + `}`
		l := New(Infer(text, Rules{Room: 9, Declared: map[string]string{"A": c.typ}}))

		got, found := new(Reader).Read(l, text)
		expect.Equal(t, got.Kids(), []connectors.Value{c.want}, c)
		expect.Equal(t, found.Has(Misfit), c.want == null, c)
		expect.Equal(t, l.Check(text), found, c)
	}
}

func TestLongIntegersAndDeepValuesBecomeText(t *testing.T) {
	t.Parallel()

	expect.Equal(t, typeOfValue("-"+strings.Repeat("9", maxDigits)), schema.DecimalOf(maxDigits, 0))
	expect.Equal(t, typeOfValue(strings.Repeat("9", maxDigits+1)), schema.Of(schema.String))
	expect.Equal(t, newPart("[]", maxDepth-1).kind, schema.Array)
	expect.Equal(t, newPart("[]", maxDepth).kind, schema.String)
}

func TestAValueOfAnotherKindDoesNotGrowAMember(t *testing.T) {
	t.Parallel()

	rules := Rules{Room: 9, Adds: true, Widens: true, Retypes: true}
	l := New(Infer(`{"object":{"n":1},"list":[1]}`, rules))
	grown, _ := l.Grow(`{"object":[1.5],"list":{"n":1.5}}`, rules)
	expect.Equal(t, grown, l.Type())
}

func TestAnotherUnitIsAnotherDeclaredType(t *testing.T) {
	t.Parallel()

	l := New(Infer(`{"a":1}`, Rules{Room: 9, Declared: map[string]string{"a": "timestamp(s)"}}))
	for entry, want := range map[string]bool{"a:timestamp(s)": false, "a:timestamp(ms)": true} {
		_, differs := l.Differs("a", expect.Must(smt.ParseTypes(entry))[0])
		expect.Equal(t, differs, want, entry)
	}
}

func TestANameWithSeparatorsCannotBeDeclared(t *testing.T) {
	t.Parallel()

	inferred, _ := Infer(`{"a":{"b,c":1}}`, Rules{Room: 9})
	_, ok := Fixes{}.Declaration(inferred)
	expect.Equal(t, ok, false)
}
