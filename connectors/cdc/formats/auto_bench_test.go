package formats

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
)

// BenchmarkAuto compares plain rows, whose format is detected or given, with Debezium's events for the same rows.
func BenchmarkAuto(b *testing.B) {
	const row = `{"id":%d,"customer_id":4711,"status":"shipped","total":129.95,"currency":"EUR","note":"leave it at the front door",` +
		`"created_at":"2026-01-01T10:00:00Z","items":3,"is_gift":false,"coupon":null}`

	for _, c := range []struct{ name, format, value string }{
		{"rows", "auto", row},
		{"rows-undetected", "debezium-flat", row},
		{"rows-with-schema", "auto", withRowSchema(`{"id":%d,"note":"leave it at the front door","sum":129.95}`)},
		{"debezium", "auto", `{"before":null,"after":` + row + `,"source":` + postgresSource + `,"op":"c","ts_ms":1767225600003}`},
	} {
		b.Run(c.name, func(b *testing.B) {
			d, err := Default().New(c.format, cdc.Options{Config: map[string]string{"silver.keys": "id"}})
			if err != nil {
				b.Fatal(err)
			}
			records := make([]connectors.Record, 1000)
			for i := range records {
				records[i] = connectors.Record{Topic: "orders", Key: fmt.Appendf(nil, `{"id":%d}`, i), Value: fmt.Appendf(nil, c.value, i)}
			}

			var changes []connectors.Change
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				changes, err = d.Decode(changes[:0], &records[i%len(records)])
				if err != nil {
					b.Fatal(err)
				}
				connectors.Recycle(d)
			}
		})
	}
}
