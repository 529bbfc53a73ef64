package aggregate

import (
	"runtime"
	"slices"
	"testing"
)

// TestCostDoesNotGrowWithTheAggregate compares appends after 10 events and after 100 000. Reading or copying earlier events
// would show as allocated memory, which does not depend on the speed of the machine.
func TestCostDoesNotGrowWithTheAggregate(t *testing.T) {
	p, _ := start(t).own("t")
	version := int64(0)
	appendEvents := func(n int) {
		a, err := p.Do(t.Context(), add("C1", n, "", version))
		if err != nil {
			t.Fatal(err)
		}
		version = a.Version
	}

	medianBytes := func() uint64 {
		bytes := make([]uint64, 101)
		for i := range bytes {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			appendEvents(1)
			runtime.ReadMemStats(&after)
			bytes[i] = after.TotalAlloc - before.TotalAlloc
		}

		slices.Sort(bytes)
		return bytes[len(bytes)/2]
	}

	appendEvents(10)
	short := medianBytes()
	for version < 100_000 {
		appendEvents(100)
	}
	if long := medianBytes(); long > 3*short {
		t.Errorf("an append allocates %d bytes after %d events, and %d after 10", long, version, short)
	}
}
