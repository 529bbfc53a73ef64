package gather

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
)

func TestAContinuedColumnConvertsValuesAsTheIcebergSinkDid(t *testing.T) {
	t.Parallel()

	clock := columnOf("clock", schema.String)
	clock.Metadata = map[string]json.RawMessage{lakeformat.ColumnTimeOfDay: []byte("true")}
	columns := []schema.Field{clock, columnOf("text", schema.String), columnOf("local", schema.TimestampNTZ), columnOf("at", schema.Timestamp)}
	m := mergesWith("cdc.format=append")
	m.Table.Columns = evolve.New(evolve.Fix(schema.Schema{Fields: columns}, nil), evolve.Policy{})

	narrow := rowOf("clock=1500")
	narrow.Values[0].Kind = schema.Integer

	for name, c := range map[string]struct {
		row  connectors.Row
		want connectors.Value
	}{
		"midnight":           {rowOf("clock=0"), connectors.Text("00:00:00")},
		"the end of the day": {rowOf("clock=86399999"), connectors.Text("23:59:59.999")},
		"a whole day":        {rowOf("clock=86400000"), connectors.Text("86400000")},
		"a negative time":    {rowOf("clock=-1"), connectors.Text("-1")},
		"a declared long":    {withSchema(rowOf("clock=1500")), connectors.Text("00:00:00.0015")},
		"a declared integer": {withSchema(narrow), connectors.Text("00:00:01.5")},
		"another column":     {rowOf("text=1500"), connectors.Text("1500")},
		"a wall clock":       {rowOf("local=1970-01-01T00:00:02+05:00"), connectors.Int(schema.TimestampNTZ, 2e6)},
		"the first year":     {rowOf("local=0001-01-01T00:00:00-05:00"), connectors.Int(schema.TimestampNTZ, -62135596800e6)},
		"the last year":      {rowOf("local=9999-12-31T23:59:59+05:00"), connectors.Int(schema.TimestampNTZ, 253402300799e6)},
		"no time":            {rowOf("local=soon"), connectors.NullValue()},
		"a moment":           {rowOf("at=1970-01-01T05:00:02+05:00"), connectors.Int(schema.Timestamp, 2e6)},
		"a Unix time":        {rowOf("at=1766309213000"), connectors.Int(schema.Timestamp, 1766309213e6)},
	} {
		img := m.Image(new(insert("", "")), c.row, connectors.Row{})
		expect.Equal(t, img.Vals[m.Table.Columns.BySource(c.row.Shape.Names[0])], c.want, name)
	}
}

func TestEachPeriodOfAWallClockFollowsIt(t *testing.T) {
	t.Parallel()

	columns := schema.Schema{Fields: []schema.Field{columnOf("at_day", schema.Date), columnOf("at", schema.TimestampNTZ)}}
	m := mergesWith("cdc.format=append silver.partition.by=at,year(at),day(at)")
	m.Table.Columns = evolve.New(evolve.Fix(columns, nil), evolve.Policy{})
	img := m.Image(new(insert("", "")), rowOf("at=1970-01-02T00:00:00+05:00"), connectors.Row{})
	expect.Equal(t, img.Vals, []connectors.Value{connectors.Int(schema.Date, 1), connectors.Int(schema.TimestampNTZ, 86400e6)})
}

func TestOnlyAContinuedColumnOutsideTheKeyDropsAnOffset(t *testing.T) {
	t.Parallel()

	columns := schema.Schema{Fields: []schema.Field{
		columnOf("id", schema.TimestampNTZ), columnOf("own", schema.TimestampNTZ), columnOf("continued", schema.TimestampNTZ),
	}}
	m := mergesWith("")
	m.Table.Columns = evolve.New(evolve.Fix(columns, []string{"own"}), evolve.Policy{})
	m.next(insert("id=1970-01-01T00:00:00", ""))

	for i, column := range columns.Fields {
		_, drops := m.wallClock(connectors.Text("2025-01-01T03:00:00+05:00"), i)
		expect.Equal(t, drops, column.Name == "continued", column.Name)
	}
}
