package silver_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// orderEvent returns an event of about 400 bytes, most of which are in objects and arrays.
func orderEvent(rng *rand.Rand, n int) []byte {
	cities := []string{"Porto", "Lund", "Graz", "Lyon", "Turku"}
	item := func() string {
		return fmt.Sprintf(`{"sku":"SKU-%05d","quantity":%d,"price":%d.%02d}`, rng.IntN(20000), 1+rng.IntN(5), rng.IntN(200), rng.IntN(100))
	}

	buyer := rng.IntN(1_000_000)
	return fmt.Appendf(nil, `{"n":%d,"kind":"order","at":%d,"buyer":{"id":%d,"name":"Buyer %[3]d","vip":%t,"address":{"city":%q,"zip":"%05d",`+
		`"geo":{"lat":%.4f,"lon":%.4f}}},"items":[%s,%s,%s],"tags":["gift","web"]}`, n, 1766300000000+n, buyer, buyer%9 == 0,
		cities[buyer%len(cities)], buyer%9000, 90*rng.Float64(), 90*rng.Float64(), item(), item(), item())
}

// BenchmarkNestedJSON measures the CPU time of decoding and merging appended events. It leaves out Kafka and bronze, which cost the same
// in all cases.
func BenchmarkNestedJSON(b *testing.B) {
	rng := rand.New(rand.NewPCG(1, 2))
	events := make([][]byte, 20_000)
	for n := range events {
		events[n] = orderEvent(rng, n)
	}

	for _, name := range []string{"text", "struct", "flatten"} {
		b.Run(name, func(b *testing.B) {
			props := map[string]string{
				"name":               "c",
				"connector.class":    config.LakehouseClass,
				"topics":             "t",
				"lake.url":           "mem://lake",
				"cdc.format":         "append",
				config.JSONNestedKey: name,
			}
			if name == "flatten" {
				props[config.JSONNestedKey] = "text"
				props["transforms"], props["transforms.flat.type"] = "flat", "Flatten$Value"
			}
			mergeEvents(b, props, events)
		})
	}
}

func mergeEvents(b *testing.B, props map[string]string, events [][]byte) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}

	conf, err := config.Parse(props, config.Defaults{})
	must(err)
	decoder, err := formats.Default().New(conf.Format, cdc.OptionsOf(conf))
	must(err)
	chain, err := conf.Chain()
	must(err)
	decoder = smt.Wrap(decoder, chain)

	options := silver.Options{
		Bucket:      mem.New("lake"),
		Path:        "silver/t",
		Connector:   "c",
		Config:      conf,
		Maintenance: compact.Options{Manual: true},
	}

	m, err := silver.Open(b.Context(), options)
	must(err)
	defer m.Abandon()

	records := make([]connectors.Record, len(events))
	var changes []connectors.Change
	version, start := 0, cpuTime()
	for b.Loop() {
		changes = changes[:0]
		for n, value := range events {
			records[n] = connectors.Record{Topic: "t", Offset: int64(version*len(events) + n), TimestampMs: 1766300000000, Value: value}
			changes, err = decoder.Decode(changes, &records[n])
			must(err)
		}

		_, err = m.Merge(b.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: int64(version), Changes: changes}})
		must(err)
		version++
	}

	b.ReportMetric(float64(cpuTime()-start)/float64(version*len(events)), "cpu-ns/event")
}
