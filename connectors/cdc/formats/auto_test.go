package formats

import (
	"testing"

	"sluice.io/sluice/connectors"
)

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
