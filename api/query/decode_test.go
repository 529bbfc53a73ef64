package query

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestRecordsAreDecodedWithTheSchemaThatBronzeStores(t *testing.T) {
	t.Parallel()
	const (
		decimal = `{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
		row     = `{"type":"struct","field":"after","fields":[` + decimal + `,"field":"total"},` +
			`{"field":"all","type":"array","items":` + decimal + `}}]}`
		envelope = `{"type":"struct","fields":[` + row + `]}`
	)

	avro := serde.Document{
		Type: serde.Avro,
		Skip: 1,
		Schema: `{"type":"record","name":"R","fields":[{"name":"n","type":"long"},` +
			`{"name":"day","type":{"type":"int","logicalType":"date"}}]}`,
	}
	protobuf := serde.Document{Type: serde.Protobuf, Message: "M", Schema: `syntax = "proto3"; message M { int64 n = 1; string s = 2; }`}

	h := New(Options{Catalog: sql.Lake{Bucket: lake(t, 1)}, May: open})
	answer := func(query string) string {
		return text(t, ask(t, h, "GET", "/sluice/v1/sql?sql="+url.QueryEscape(query), ""))
	}

	for _, c := range []struct{ function, data, schema, want string }{
		{"record", "\x00\x80\x02\x02", avro.Text(), `{"n":128,"day":"1970-01-02"}`},
		{"record", "\x08\x96\x01\x12\x01a", protobuf.Text(), `{"n":150,"s":"a"}`},
		{"record", `{"schema":` + row + `,"payload":{"total":"B9A=","all":["+w==", null]}}`, "", `{"total":20.00,"all":[-0.05, null]}`},
		{"record", ` {"id": 7}`, "", `{"id": 7}`},
		{"row", `{"total":"B9A=","other":"B9A="}`, envelope, `{"total":20.00,"other":"B9A="}`},
		{"row", `{"total":"no Base64","all":7}`, row, `{"total":"no Base64","all":7}`},
		{"row", `{"id":7}`, `{"fields":[null]}`, `{"id":7}`},
		{"row", `{"id":`, envelope, ""},
		{"record", "text", "", ""},
		{"record", "\x00\x80", avro.Text(), ""},
		{"record", "", avro.Text(), ""},
		{"record", "\x00", `{"schemaType":"AVRO","schema":"\"long\"","skip":-1}`, ""},
		{"record", "\x00", `{"schemaType":"AVRO","schema":"?"}`, ""},
	} {
		query := fmt.Sprintf("SELECT decode_%s(x'%x', nullif(CAST(x'%x' AS string), '')) AS v", c.function, c.data, c.schema)
		var rows []struct{ V string }
		expect.NoError(t, json.Unmarshal([]byte(answer(query)), &rows))
		expect.Equal(t, rows[0].V, c.want, c.data)
	}

	expect.Contains(t, answer("SELECT decode_record(NULL, NULL) AS v"), `{"v":null}`)
	expect.Contains(t, answer("SELECT decode_record(1, NULL)"), "needs text or bytes")

	_, err := sql.Prepare(t.Context(), "SELECT decode_record('1', NULL)", sql.Lake{}, sql.Options{Repeatable: true})
	expect.Error(t, err, "no table can be computed")
}
