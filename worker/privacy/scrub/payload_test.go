package scrub

import (
	"bytes"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyASchemaWithAPayloadIsAWrapper(t *testing.T) {
	t.Parallel()

	for value, want := range map[string]string{
		`{"schema":1,"payload":2}`:   `{"schema":1,"payload":0}`,
		`{"payload":2,"schema":1}`:   `{"payload":0,"schema":1}`,
		`{"schema":1,"mail":2}`:      "0",
		`{"mail":1,"payload":2}`:     "0",
		`{"mail":1,"schema":2}`:      "0",
		`{"schema":1,"payload":2} 3`: "0",
		`{"payload":1,"mail":2}`:     "0",
	} {
		expect.Equal(t, editPayload(value, func(string) string { return "0" }), want)
	}
}

func TestADeadLetterLosesAValueThatOnlyItsSchemaNames(t *testing.T) {
	t.Parallel()

	rec := &connectors.Record{Value: []byte("\x01secret"), Schemas: &connectors.Schemas{Value: `{"name":"mail"}`}}
	for column, want := range map[string]bool{"mail": false, "other": true} {
		got := newScrubber(t).undecodableWithout(rec, &Column{Names: []string{column}})
		expect.Equal(t, bytes.Contains(got.Value, []byte("secret")), want, column)
	}
}

// Python's json.dumps escapes every letter outside ASCII.
func TestDamagedJSONIsSearchedWithItsEscapesDecoded(t *testing.T) {
	t.Parallel()

	column := &Column{Names: []string{"prénom"}}
	rec := &connectors.Record{Key: []byte(`{"pr\u00e9nom":"secret"}`), Value: []byte(`{"pr\u00e9nom":"secret","path":"\x\u00","to":"Zo\u00eb`)}

	expect.Equal(t, bytes.Contains(newScrubber(t).undecodableWithout(rec, column).Value, []byte("secret")), false, "the value")
	expect.Equal(t, bytes.Contains(column.WithoutInKey(rec).Key, []byte("secret")), false, "the key")
	expect.Equal(t, column.HashesInText(string(rec.Value)), []string{Hash("secret")})
	expect.Equal(t, slices.Contains(Mentions(rec), "Zoë"), true, Mentions(rec))
}
