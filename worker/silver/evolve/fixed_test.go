package evolve

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyASchemaWidensAFixedColumn(t *testing.T) {
	t.Parallel()

	integer, long, large := schema.Of(schema.Integer), schema.Of(schema.Long), connectors.Int(schema.Long, 1<<40)
	member := schema.StructOf(schema.Field{Name: "s", Type: schema.Of(schema.String)}, schema.Field{Name: "n", Type: schema.ArrayOf(long)})
	list := schema.ArrayOf(member)
	old := schema.Schema{Fields: []schema.Field{{Name: "day", Type: integer}, {Name: "n", Type: integer}, {Name: "l", Type: list}}}
	c := New(Fix(old, []string{"DAY"}), Policy{})
	expect.Equal(t, c.Source[2].JSON.Notes().Declared, map[string]string{"n": "array<long>"})
	expect.Equal(t, len(old.Fields[1].Metadata), 0)

	c.Observe(row(nil, "n", large, "day", large), false)
	expect.Prints(t, c.Widened, "map[day:integer]")
	c.Observe(row([]schema.Type{long}, "n", large), false)
	expect.Prints(t, c.Widened, "map[day:integer n:integer]")
}

func TestAnotherCaseFillsAFixedColumnUnlessAnEventHasBoth(t *testing.T) {
	t.Parallel()

	text, v := schema.Of(schema.String), connectors.Text("x")
	for _, fields := range [][]schema.Field{{{Name: "userName", Type: text}}, {{Name: "id", Type: text}, {Name: "userName", Type: text}}} {
		c := Begin(Fix(schema.Schema{Fields: fields}, nil).Fields, Policy{Add: Reject, Mapped: true})
		expect.Equal(t, c.MaxID(), len(fields))

		both := row(nil, "userName", v, "USERNAME", v)
		_, refusal := c.Observe(both, false)
		expect.Equal(t, refusal, "")
		expect.Equal(t, c.Spell(both.Shape).Names, []string{"userName", "USERNAME"})
		expect.Equal(t, c.Spell(row(nil, "USERNAME", v).Shape).Names, []string{"userName"})
	}
}
