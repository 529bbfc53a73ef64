package evolve

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// A column without a recorded form learns it once, from the next event with a schema. Two different forms are never confused.
func TestFormsAreLearned(t *testing.T) {
	t.Parallel()
	ntz := schema.Of(schema.TimestampNTZ)
	c := New(schema.Schema{Fields: []schema.Field{{Name: "at", Type: ntz, Nullable: true}}}, Policy{})
	c.Sealed()
	reported := func(form string) connectors.Row {
		return connectors.Row{
			Shape:  &connectors.Shape{Names: []string{"at"}, Types: []schema.Type{ntz}, Forms: []string{form}},
			Values: []connectors.Value{connectors.Int(schema.TimestampNTZ, 5)},
		}
	}

	plain := connectors.Row{
		Shape:  &connectors.Shape{Names: []string{"at"}},
		Values: []connectors.Value{connectors.Int(schema.Long, 1766300000123)},
	}
	if _, changed := c.Typed(plain); changed {
		t.Error("a number is taken for a time of unknown unit")
	}

	c.Observe(reported(connectors.FormMillis), false)
	gen := c.Gen
	c.Observe(reported(connectors.FormMillis), false)
	if row, changed := New(c.Schema, Policy{}).Typed(plain); !changed || row.Values[0].Int != 1766300000123000 || c.Gen != gen {
		t.Errorf("%+v, generation %d and %d", row, gen, c.Gen)
	}

	c.Observe(reported(connectors.FormMicros), false)
	c.Observe(reported(connectors.FormMillis), false)
	if _, changed := c.Typed(plain); changed || c.Gen != gen+1 {
		t.Errorf("a number is taken for one of two units, or the columns change all the time: generation %d and %d", gen, c.Gen)
	}
}

// encodedAs returns a row whose schema declares the column a with a form.
func encodedAs(kind schema.Kind, form string) connectors.Row {
	r := row([]schema.Type{schema.Of(kind)}, "a", connectors.NullValue())
	r.Shape.Forms = []string{form}
	return r
}

func TestRowsWithoutASchemaStayAsSentOnlyUntilAColumnHasAForm(t *testing.T) {
	t.Parallel()

	c := New(schema.Schema{}, Policy{})
	untyped, typed := row(nil, "a", connectors.Int(schema.Long, 1)), encodedAs(schema.Date, connectors.FormDays)
	c.Typed(untyped)
	expect.Equal(t, c.AsSent(untyped.Shape), true)
	expect.Equal(t, c.AsSent(&connectors.Shape{Forms: []string{""}}), false, "a document")

	c.Observe(typed, false)
	expect.Equal(t, c.AsSent(untyped.Shape), false)
	c.Typed(untyped)
	expect.Equal(t, c.AsSent(untyped.Shape), false)
	expect.Equal(t, c.AsSent(typed.Shape), true)
}

func TestANumberIsATimestampOnlyInTheYears1To9999(t *testing.T) {
	t.Parallel()

	const first, last = -62135596800000, 253402300799999
	for ms, want := range map[int64]bool{first - 1: false, first: true, last: true, last + 1: false} {
		for _, kind := range []schema.Kind{schema.Timestamp, schema.Long} {
			_, fits := fromNumber(ms, &Column{Type: schema.Of(kind), Form: connectors.FormMillis})
			expect.Equal(t, fits, want || kind == schema.Long, ms, kind)
		}
	}
}

func TestAWidenedColumnTakesTheFormOfItsNewType(t *testing.T) {
	t.Parallel()

	c, _ := observed(Policy{}, encodedAs(schema.Date, connectors.FormDays), encodedAs(schema.TimestampNTZ, connectors.FormMillis))
	expect.Equal(t, c.Source[0].Form, connectors.FormMillis)
}
