package formats

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
)

func TestARunOfFlattenedEventsEndsWhereTheFormatChanges(t *testing.T) {
	// With the text in place of the 0, most of these rows have another format or none.
	rows := [][2]string{
		{`"note":0`, "\"\xff\""},
		{`"note":0`, `1}`},
		{`"note":0`, `1,"isDdl":false,"type":"INSERT"`},
		{`"metadata":0`, `{"record-type":"data"}`},
		{`"op":"c","after":{"id":1},"source":0`, postgresSource},
		{`"op":"c","after":{"id":1},"\u0073ource":0`, postgresSource},
		{`"event_count":1,"status":0`, `"END"`},
		{`"table":"t","op_type":0`, `"I"`},
		{`"database":"d","table":"t","ts":1,"type":0`, `"insert"`},
	}

	rapid.Check(t, func(t *rapid.T) {
		for _, row := range rows {
			usual := fmt.Sprintf(`{"id":1,"__op":%q,%s}`, rapid.SampledFrom([]string{"c", "d"}).Draw(t, "op"), row[0])
			other := strings.Replace(usual, ":0", ":"+row[1], 1)
			texts := []string{usual, other, strings.Replace(usual, "__op", `\u005f_op`, 1), strings.Replace(other, `\u0073`, "s", 1),
				strings.Replace(usual, "__op", "__db", 1), strconv.Quote(usual), `{"schema":null,"payload":` + usual + "}", withRowSchema(usual)}

			var records []connectors.Record
			for _, text := range rapid.SliceOfN(rapid.SampledFrom(texts), 3, 3).Draw(t, "texts") {
				records = append(records, connectors.Record{Topic: "a", Value: []byte(text)})
			}
			compareWithNewDecoders(t, map[string]string{"cdc.format": "auto"}, records)
		}
	})
}

func TestDetectionDoesNotDependOnEarlierRecords(t *testing.T) {
	all := []connectors.Record{
		{Topic: "a", Value: []byte(`{"sku":1,"region":"eu"}`)},
		{Topic: "b", Value: []byte(`{"region":"eu","sku":2}`)},
		{Topic: "a", Value: []byte(`{"sku":null,"region":null}`)},
		{Topic: "a", Value: []byte(`{"sku":3}`)},
		{Topic: "a", Value: []byte(`{"sku":4,"region":"eu","__op":"d","__lsn":7}`)},
		{Topic: "a", Value: []byte(`{"sku":5,"region":"eu"`)},
		{Topic: "a", Value: []byte(`{"schema":"v1","payload":{"sku":6,"region":"eu"}}`)},
		{Topic: "a", Value: []byte(`{"type":"insert","data":{"sku":7,"region":"eu"}}`)},
		{Topic: "a", Value: []byte(`[8]`)},
	}

	for _, first := range all {
		for _, second := range all {
			compareWithNewDecoders(t, map[string]string{"cdc.format": "auto", "silver.keys": "region,sku"}, []connectors.Record{first, second})
		}
	}
}
