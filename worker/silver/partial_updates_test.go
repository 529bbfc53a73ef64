package silver_test

import (
	"context"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/silver/admin"
)

// partialRec returns an update of the row 1 that leaves other columns unchanged. Each partition has one.
func partialRec(pos int64, kv ...any) connectors.Change {
	c := at(rec(uOp, pos, 1, kv...), int32(pos))
	c.Omitted = connectors.OmittedUnchanged
	return c
}

func TestAFullImageSetsALaterColumnToNull(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(at(rec(uOp, 5, 1, "a", long(5)), 5))
	x.merge(partialRec(7, "a", long(7)))
	x.merge(partialRec(3, "b", long(3)))
	x.want(`{"a":7,"b":null,"id":1}`)

	x.merge(partialRec(6, "b", long(6)))
	x.want(`{"a":7,"b":6,"id":1}`)
}

func TestALateValueReplacesTheDefaultOfItsColumn(t *testing.T) {
	t.Parallel()
	withDefault := func(c connectors.Change) connectors.Change {
		c.After.Shape.Types = slices.Repeat([]schema.Type{schema.Of(schema.Long)}, len(c.After.Values))
		c.After.Shape.Declared = map[string]connectors.Declaration{"b": {Default: long(99)}}
		return c
	}

	x := newBench(t, nil)
	x.merge(partialRec(5, "a", long(5)))
	x.merge(withDefault(at(rec(cOp, 7, 2, "a", connectors.NullValue(), "b", long(7)), 7)))
	x.want(`{"a":5,"b":99,"id":1}`, `{"a":null,"b":7,"id":2}`)

	x.merge(withDefault(partialRec(3, "b", long(3))))
	x.want(`{"a":5,"b":3,"id":1}`, `{"a":null,"b":7,"id":2}`)
}

func TestALateEventDoesNotFillAnErasedValue(t *testing.T) {
	t.Parallel()
	x := newBench(t, func(c *config.Sink) { c.CDCAbsent = "unchanged" })
	x.merge(partialRec(5, "a", long(5), "b", long(5)))

	table, err := delta.Open(context.Background(), x.b, "silver/t")
	expect.NoError(t, err)
	eraser := admin.ColumnEraser{Table: table, Column: &scrub.Column{Names: []string{"b"}}, Progress: func(_, _ int64) {}}
	_, err = eraser.Rows(context.Background())
	expect.NoError(t, err)

	x.reopen(func(c *config.Sink) { c.CDCAbsent = "unchanged" })
	x.merge(partialRec(3, "b", long(3), "c", long(3)))
	x.want(`{"a":5,"b":null,"c":3,"id":1}`)
}
