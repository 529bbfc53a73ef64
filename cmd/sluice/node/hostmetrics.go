package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/sys/resource"
)

var (
	descDiskFree = prometheus.NewDesc("sluice_disk_free_bytes", "Free space on the disk of data.dir.", nil, nil)
	descDiskSize = prometheus.NewDesc("sluice_disk_size_bytes", "Size of the disk of data.dir.", nil, nil)
)

// hostMetrics are metrics of the disk.
type hostMetrics struct{ s *settings.Settings }

// Describe implements prometheus.Collector.
func (m hostMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- descDiskFree
	out <- descDiskSize
}

// Collect implements prometheus.Collector. What can't be read has no figure.
func (m hostMetrics) Collect(out chan<- prometheus.Metric) {
	if disk, ok := resource.DiskUsageOf(m.s.DataDir); ok {
		out <- prometheus.MustNewConstMetric(descDiskFree, prometheus.GaugeValue, float64(disk.FreeBytes))
		out <- prometheus.MustNewConstMetric(descDiskSize, prometheus.GaugeValue, float64(disk.Bytes))
	}
}
