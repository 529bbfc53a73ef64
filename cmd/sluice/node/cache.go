package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/sys/memshare"
)

// newCache returns the cache that all readers of a node share, and registers its metrics.
func newCache(memoryLimit int64, metrics prometheus.Registerer) *cache.Cache {
	c := cache.New(memshare.Cache.Of(memoryLimit))
	metrics.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "sluice_cache_bytes",
			Help: "Bytes of files of object stores that this node holds in memory.",
		}, func() float64 { return float64(c.Stats().Bytes) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "sluice_cache_hits_total",
			Help: "Parts of files of object stores that were read from memory.",
		}, func() float64 { return float64(c.Stats().Hits) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "sluice_cache_misses_total",
			Help: "Parts of files that had to be read from an object store.",
		}, func() float64 { return float64(c.Stats().Misses) }),
	)
	return c
}
