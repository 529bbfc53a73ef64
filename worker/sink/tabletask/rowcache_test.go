package tabletask

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table/rowcache"
)

// An erasure relies on the end of the run to remove the copies.
func TestCopiesBelongToARunWhoseMergesReadStoredRows(t *testing.T) {
	for settings, hasCopies := range map[string]bool{"silver.scd.type=2 ": true, "silver.change.data.feed=true ": true, "": false} {
		withBothRouters(t, settings, func(t *testing.T, r *rig) {
			r.owner.RowCache = rowcache.New(rowcache.Options{
				Dir:        t.TempDir(),
				Limit:      math.MaxInt64,
				Memory:     64 << 20,
				IndexBytes: func() int64 { return 0 },
				Disk:       func() resource.DiskUsage { return resource.DiskUsage{Bytes: 1 << 40, FreeBytes: 1 << 40} },
			})

			r.send("t", 0, "a1 a2 a3 a4 a5 a6 a7 a8 a9")
			r.start("")
			r.settle()
			for id := 1; id <= 8; id++ {
				r.send("t", 0, fmt.Sprintf(`+a%d,"n":5`, id))
				r.settle()
			}

			running := r.rowCacheMetrics()
			expect.Equal(t, running["bytes"] > 0, hasCopies, settings, running)
			expect.Equal(t, running["hits_total"] > 0, hasCopies, settings, running)
			expect.Equal(t, running["misses_total"] > 0, hasCopies, settings, running)

			r.stop()
			running["bytes"] = 0
			expect.Equal(t, r.rowCacheMetrics(), running, settings)
		})
	}
}

// rowCacheMetrics returns the owner's metrics of the row cache, by the end of their names.
func (r *rig) rowCacheMetrics() map[string]float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(r.owner.Metrics())

	values := map[string]float64{}
	for _, family := range expect.Must(registry.Gather()) {
		if name, ok := strings.CutPrefix(family.GetName(), "sluice_row_cache_"); ok {
			sample := family.GetMetric()[0]
			values[name] = sample.GetGauge().GetValue() + sample.GetCounter().GetValue()
		}
	}
	return values
}
