package smt

import (
	"encoding/json"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/continued"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachGeneratedColumnHasItsTypeAndZone(t *testing.T) {
	t.Parallel()

	all := expect.Must(json.Marshal([]continued.Generated{
		{Layout: "2006-01", Type: "string"},
		{Layout: time.DateOnly, Type: "date"},
		{Layout: time.DateOnly, Type: "date", IsLocal: true},
		{Layout: "2006-01-02 15", Type: "timestamp"},
		{Layout: "15", Type: "integer"},
	}))
	columns := expect.Must(generatedColumns(map[string]string{continued.GeneratedKey: string(all)}))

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
