package eventkeys

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
)

// BenchmarkKeys reads the keys of a million aggregates, like a node that uses a store for the first time, and prints
// their memory.
func BenchmarkKeys(b *testing.B) {
	const n = 1_000_000
	m := masterOf(old)
	var before, after runtime.MemStats
	for b.Loop() {
		r := New(Options{Masters: []string{old}})
		runtime.GC()
		runtime.ReadMemStats(&before)

		for i := range n {
			key := recordKey(fmt.Sprint("customer/C", i), eventmodel.KeyID{1, byte(i)})
			value := m.wrap(key, bytes.Repeat([]byte{7}, eventmodel.KeySize))
			if err := r.take(&connectors.Record{Key: []byte(key), Value: value}); err != nil {
				b.Fatal(err)
			}
		}

		runtime.GC()
		runtime.ReadMemStats(&after)
		runtime.KeepAlive(r)
	}

	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/n, "B/aggregate")
}
