package admin

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/privacy/scrub"
	"sluice.io/sluice/worker/silver/state"
)

func TestAnErasedMemberLeavesPendingEventsAndTheirRescuedValues(t *testing.T) {
	t.Parallel()

	text := schema.Of(schema.String)
	user := schema.StructOf(schema.Field{Name: "city", Type: text}, schema.Field{Name: "pin", Type: text})
	edit := newColumnEdit(schema.Schema{Fields: []schema.Field{{Name: "user", Type: user}}}, &scrub.Column{Names: []string{"user.pin"}})
	ann := connectors.Nested(schema.Struct, []connectors.Value{connectors.Text("Ulm"), connectors.Text("1234")})
	row := &state.Row{
		Names:  []string{"surplus", "user"},
		Values: []connectors.Value{connectors.Text("a"), ann},
		Rescue: []string{"7", `{"city":5,"pin":1234}`},
	}

	edit.pending(row)
	expect.Equal(t, row.Values[0], connectors.Text("a"))
	expect.Equal(t, row.Values[1].Kids(), []connectors.Value{connectors.Text("Ulm"), connectors.NullValue()})
	expect.Equal(t, row.Rescue, []string{"7", `{"city":5,"pin":null}`})
}
