package typed

import (
	"math"
	"slices"
	"strconv"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// rowSchema returns the schema of a row with the one column a.
func rowSchema(column string) string {
	return `{"type":"struct","fields":[{"field":"a",` + column + `}]}`
}

func TestOnlyATextThatIsExactlyAnExpectedRowTakesTheShortcut(t *testing.T) {
	t.Parallel()

	var r js.Reader
	e := Expected{Schema: rowSchema(`"type":"string"`)}
	e.Type = expect.Must(Compile(e.Schema))
	for _, known := range slices.Repeat([]string{`{"a":1}`, `{}`, `{"payload":1}`, `{ "schema":1}`}, 2) {
		r.PlainRow(known, 0, &e.Slot)
	}

	wrapper := `{"schema":` + e.Schema + `,"payload":`
	for text, want := range map[string]bool{
		`{"a":"x"}`:                       true,
		wrapper + `{"a":"x"}}`:            true,
		"{\"a\":\"\xff\"}":                false,
		`{}`:                              false,
		`{"payload":1}`:                   false,
		`{ "schema":1}`:                   false,
		wrapper + "{\"a\":\"\xff\"}}":     false,
		wrapper + `{"a":1}}`:              false,
		wrapper + `{"a":"x"},"b":1}`:      false,
		`{"schema":,"payload":{"a":"x"}}`: false,
		`{"schema":` + e.Schema + `{}}`:   false,
	} {
		_, got := e.Read(&r, text, new(connectors.Row))
		expect.Equal(t, got, want, text)
		expect.Error(t, r.Err, "", text)

		_, got = new(Expected).Read(&r, text, new(connectors.Row))
		expect.Equal(t, got, false, text, "nothing is expected yet")
	}
}

func TestWhichTextsFitAType(t *testing.T) {
	t.Parallel()

	const boolean, plain = `"type":"boolean"`, `"type":"string"`
	const instant, date, uuid = plain + `,"name":"io.debezium.time.ZonedTimestamp"`, plain + `,"name":"io.debezium.time.IsoDate"`,
		plain + `,"name":"io.debezium.data.Uuid"`

	var refused connectors.Value
	placeholder := expect.Must(js.NewPlaceholder(""))
	for _, c := range []struct {
		column, text string
		want         connectors.Value
	}{
		{boolean, "1", connectors.Bool(true)},
		{boolean, "2", refused},
		{boolean, "0.5", refused},
		{`"type":"float"`, "0.1", connectors.Int(schema.Float, int64(math.Float64bits(float64(float32(0.1)))))},
		{instant, `"1970-01-01 01:00+01"`, connectors.Int(schema.Timestamp, 0)},
		{instant, `"1970-01-01_01:00Z"`, refused},
		{instant, `"1970-01-01"`, refused},
		{instant, `"1970-01-01T01:00 01"`, refused},
		{date, `"1970-01-03"`, connectors.Int(schema.Date, 2)},
		{date, `"1970-01-03T"`, refused},
		{date, `"soon"`, refused},
		{plain, strconv.Quote(placeholder.Text), connectors.UnavailableValue()},
		{plain, strconv.Quote(placeholder.UUID), connectors.Text(placeholder.UUID)},
		{uuid, strconv.Quote(placeholder.UUID), connectors.UnavailableValue()},
		{uuid, `"a"`, connectors.Text("a")},
	} {
		r := js.Reader{Placeholder: placeholder, Detect: true}
		got, _ := expect.Must(Compile(rowSchema(c.column))).Row(&r, `{"a":`+c.text+`}`, 0)
		expect.Equal(t, got.Get("a"), c.want, c.column, c.text)
		expect.Equal(t, got.IsZero(), c.want == refused, c.column, c.text)
	}
}
