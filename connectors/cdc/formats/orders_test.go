package formats

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/internal/demo/ordertable"
	"sluice.io/sluice/internal/testkit/expect"
)

func ordersIn(name string, n int) (format string, records []connectors.Record) {
	form := expect.Must(ordertable.Named(name))
	generator := ordertable.New(form)
	for range n {
		r := generator.Next()
		records = append(records, connectors.Record{Topic: "t", Key: r.Key, Value: r.Value})
	}

	if form.Envelope == ordertable.Plain {
		return "append", records
	}
	return "auto", records
}

func TestOrdersAreDecodedAlikeWithAndWithoutShortcuts(t *testing.T) {
	for _, name := range []string{"json", "flat", "mongodb", "append-sparse", "append-40-sparse"} {
		format, records := ordersIn(name, 200)
		compareWithNewDecoders(t, map[string]string{"cdc.format": format}, records)
	}
}

func BenchmarkOrders(b *testing.B) {
	for _, name := range []string{"json", "flat", "mongodb"} {
		format, records := ordersIn(name, 5000)
		b.Run(name, func(b *testing.B) {
			d := expect.Must(Default().New(format, cdc.Options{}))
			var changes []connectors.Change
			for i := 0; b.Loop(); i++ {
				changes = expect.Must(d.Decode(changes[:0], &records[i%len(records)]))
				connectors.Recycle(d)
			}
		})
	}
}

func TestDecodingAnOrderTakesFewAllocations(t *testing.T) {
	for name, limit := range map[string]float64{"json": 0, "wide": 0, "flat": 2, "mongodb": 3, "append-sparse": 2, "append-40-sparse": 2} {
		format, records := ordersIn(name, 2000)
		d := expect.Must(Default().New(format, cdc.Options{}))
		var changes []connectors.Change

		allocations := testing.AllocsPerRun(len(records)-1, func() {
			changes = expect.Must(d.Decode(changes[:0], &records[0]))
			if changes[0].Raw.Source != "" && !changes[0].Raw.Complete && name != "mongodb" {
				t.Fatalf("bronze would store all of %s", records[0].Value)
			}
			connectors.Recycle(d)
			records = records[1:]
		})
		if allocations > limit {
			t.Errorf("an order as %s takes %v allocations, want at most %v", name, allocations, limit)
		}
	}
}
