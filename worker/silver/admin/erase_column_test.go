package admin

import (
	"testing"

	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestAnErasedMemberLeavesPendingEventsAndTheirRescuedValues(t *testing.T) {
	t.Parallel()

	text := schema.Of(schema.String)
	user := schema.StructOf(schema.Field{Name: "city", Type: text}, schema.Field{Name: "pin", Type: text})
	edit := newColumnEdit(schema.Schema{Fields: []schema.Field{{Name: "user", Type: user}}}, &scrub.Column{Names: []string{"user.pin"}})
	ann := connectors.Nested(schema.Struct, []connectors.Value{connectors.Text("Ulm"), connectors.Text("1234")})
	row := &mergestate.Row{
		Names:  []string{"surplus", "user"},
		Values: []connectors.Value{connectors.Text("a"), ann},
		Rescue: []string{"7", `{"city":5,"pin":1234}`},
	}

	edit.pending(row)
	expect.Equal(t, row.Values[0], connectors.Text("a"))
	expect.Equal(t, row.Values[1].Kids(), []connectors.Value{connectors.Text("Ulm"), connectors.NullValue()})
	expect.Equal(t, row.Rescue, []string{"7", `{"city":5,"pin":null}`})
}

func TestARescuedValueOfARenamedColumnIsErasedUnderItsSourceName(t *testing.T) {
	t.Parallel()

	columns, _ := evolve.Mapped(schema.Schema{Fields: []schema.Field{{Name: "pin", Type: schema.Of(schema.Long)}}})
	columns.Fields[0].Name = "code"
	edit := newColumnEdit(columns, &scrub.Column{Names: []string{"pin"}})
	field := &schema.Field{Name: lakeformat.ColRescued, Type: schema.Of(schema.String)}

	for stored, want := range map[string]connectors.Value{
		`{"code":"x"}`:       connectors.NullValue(),
		`{"code":"x","n":1}`: connectors.Text(`{"n":1}`),
		`{"n":1}`:            connectors.Text(`{"n":1}`),
	} {
		texts := array.NewStringBuilder(memory.DefaultAllocator)
		texts.Append(stored)
		got, isChanged := edit.value(field, texts.NewArray(), 0)
		expect.Equal(t, got, want, stored)
		expect.Equal(t, isChanged, stored != want.Str, stored)
	}
}
