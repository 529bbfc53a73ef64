package smt

import (
	"encoding/json"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachGeneratedColumnHasItsTypeAndZone(t *testing.T) {
	t.Parallel()

	all := expect.Must(json.Marshal([]lakeformat.GeneratedColumn{
		{Layout: "2006-01", Type: "string"},
		{Layout: time.DateOnly, Type: "date"},
		{Layout: time.DateOnly, Type: "date", IsLocal: true},
		{Layout: "2006-01-02 15", Type: "timestamp"},
		{Layout: "15", Type: "integer"},
	}))
	columns := expect.Must(generatedColumns(map[string]string{lakeformat.GeneratedColumnsKey: string(all)}))

	var got []connectors.Value
	for _, c := range columns {
		got = append(got, c.value(connectors.Text("1970-01-03T01:30:00+02:00")))
		expect.Equal(t, c.value(connectors.Text("soon")), connectors.NullValue())
		expect.Equal(t, c.value(connectors.UnavailableValue()), connectors.UnavailableValue())
	}

	expect.Equal(t, got, []connectors.Value{
		connectors.Text("1970-01"), connectors.Int(schema.Date, 1), connectors.Int(schema.Date, 2),
		connectors.Int(schema.Timestamp, 47*time.Hour.Microseconds()), connectors.Int(schema.Integer, 23),
	})
}

// generatedYear is the setting for a column year that is generated from the column at.
var generatedYear = lakeformat.GeneratedColumnsKey + "=" +
	string(expect.Must(json.Marshal([]lakeformat.GeneratedColumn{{
		Column:  "year",
		Source:  "at",
		Layout:  "2006",
		Type:    "integer",
		IsLocal: true,
	}})))

func TestDerivedTimesHaveDeclaredTypesWithoutASchema(t *testing.T) {
	t.Parallel()

	got := inserted(t, generatedYear+"; silver.partition.by=day(at)", plainRow(t, `{"at":"1766300000"}`))
	expect.Equal(t, shown(got), "at=1766300000 year=2025 at_day=2025-12-21")
	expect.Equal(t, got.Shape.Declared, map[string]connectors.Declaration{
		"year":   {Type: schema.Of(schema.Integer)},
		"at_day": {Type: schema.Of(schema.Date)},
	})
}
