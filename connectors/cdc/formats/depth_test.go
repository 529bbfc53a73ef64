package formats

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestJSONThatIsTooDeepIsReportedAsSuch(t *testing.T) {
	t.Parallel()

	const envelope = `{"op":"c","after":{"id":1,"v":%s},"source":{"connector":"postgresql","lsn":1}}`
	for _, c := range []struct{ format, value string }{
		{"append", `{"id":1,"v":%s}`},
		{"debezium-flat", `{"id":1,"v":%s}`},
		{"debezium", envelope},
		{"auto", envelope},
		{"maxwell", `{"database":"d","table":"t","type":"insert","ts":1,"data":{"id":1,"v":%s}}`},
	} {
		decode := func(field string) string {
			d := expect.Must(Default().New(c.format, cdc.Options{Config: map[string]string{"cdc.format": c.format}}))
			_, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: fmt.Appendf(nil, c.value, field)})
			return fmt.Sprint(err)
		}
		nested := func(levels int) string { return strings.Repeat("[", levels) + strings.Repeat("]", levels) }

		expect.Equal(t, decode(nested(250)), "<nil>", c.format)
		expect.Contains(t, decode(nested(257)), "more than 256 levels")
		expect.Contains(t, decode(`["`+strings.Repeat("[", 300)+`",]`), "not JSON")
	}
}

func TestAKeyThatIsTooDeepIsReportedAsSuch(t *testing.T) {
	t.Parallel()

	decode := func(format, keyColumns string, levels int) error {
		key := `{"k":` + strings.Repeat("[", levels) + strings.Repeat("]", levels) + "}"
		d := expect.Must(Default().New(format, cdc.Options{Config: map[string]string{"cdc.format": format, "silver.keys": keyColumns}}))
		_, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(key), Value: []byte(`{"id":1}`)})
		return err
	}

	for _, keyColumns := range []string{"", "k"} {
		expect.NoError(t, decode("auto", keyColumns, 250))
		expect.Error(t, decode("auto", keyColumns, 257), "more than 256 levels")
	}
	expect.Error(t, decode("debezium-flat", "", 257), "more than 256 levels")

	// These rows do not need the record's key.
	expect.NoError(t, decode("auto", "id", 257))
	expect.NoError(t, decode("append", "", 257))
}
