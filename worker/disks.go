package worker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
)

const kindDiskFull = "disk-nearly-full"

// diskCheckEvery is how often the disks are measured.
const diskCheckEvery = 10 * time.Second

// directory is a local directory that a node writes to.
type directory struct {
	setting string // data.dir or lake.url
	path    string
	// reference is the setting as it was submitted if it refers to a secret. Then the path must not be shown.
	reference string
}

// label is how metrics and notices name a directory.
type label struct{ setting, path string }

func (d directory) label() label { return label{d.setting, cmp.Or(d.reference, d.path)} }

// diskWatch measures the disks of data.dir and of local lakes. While one is nearly full, each connector that writes to it from this
// node has a notice.
type diskWatch struct {
	o     *Options
	lakes func(context.Context, cluster.Connector) []directory
	usage func(dir string) (resource.DiskUsage, bool)

	known    map[string]connectorLakes // by connector; only check uses it
	measured atomic.Pointer[map[label]resource.DiskUsage]
}

// connectorLakes are the local lakes of a version of a connector's configuration.
type connectorLakes struct {
	version uint64
	lakes   []directory
}

// diskUsage measures the disk of a directory, after the row cache has freed the space that other files need.
func (r *Runtime) diskUsage(dir string) (resource.DiskUsage, bool) {
	r.sinks.RowCache.GiveWay()
	return resource.DiskUsageOf(dir)
}

func (w *diskWatch) run(ctx context.Context) {
	tick := time.NewTicker(diskCheckEvery)
	defer tick.Stop()

	for {
		connectors, mine, _ := w.o.Ownership.Owned()
		w.check(ctx, connectors, mine)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// check measures the disks, and raises or clears this node's notices.
func (w *diskWatch) check(ctx context.Context, connectors []cluster.Connector, mine []cluster.Assignment) {
	runsHere := map[string]bool{}
	for _, a := range mine {
		runsHere[a.Task.ID.Connector] = true
	}

	measured := map[label]resource.DiskUsage{}
	measure := func(d directory) resource.DiskUsage {
		if _, done := measured[d.label()]; !done && d.path != "" {
			if u, ok := w.usage(d.path); ok {
				measured[d.label()] = u
			}
		}
		return measured[d.label()]
	}

	dataDir := directory{setting: "data.dir", path: w.o.DataDir}
	measure(dataDir)
	known := map[string]connectorLakes{}
	for _, c := range connectors {
		var open []notice.Notice
		if runsHere[c.Name] {
			known[c.Name] = w.lakesOf(ctx, c)
			for _, d := range append([]directory{dataDir}, known[c.Name].lakes...) {
				if u := measure(d); u.NearlyFull() {
					open = append(open, w.notice(d, u))
				}
			}
		}

		notice.Sync(w.o.Notices(c.Name, c.Version), notice.Where(kindDiskFull, w.isOwn), open...)
	}

	w.known = known
	w.measured.Store(&measured)
}

func (w *diskWatch) lakesOf(ctx context.Context, c cluster.Connector) connectorLakes {
	if known, ok := w.known[c.Name]; ok && known.version == c.Version {
		return known
	}
	return connectorLakes{c.Version, w.lakes(ctx, c)}
}

// isOwn reports whether a notice is about a disk of this node.
func (w *diskWatch) isOwn(k notice.Key) bool {
	_, node, _ := strings.Cut(k.Subject, " of ")
	return node == w.o.Node
}

// notice returns the notice about a directory. It contains no amounts, since the whole cluster agrees on each change of its text.
func (w *diskWatch) notice(d directory, u resource.DiskUsage) notice.Notice {
	resource, inspect := "space", "-h"
	if !u.LowOnBytes() {
		resource, inspect = "inodes", "-i"
	}
	advice := "Enlarge the disk or delete other files on it, or set a lower versions.max on the connector. The versions of " +
		"the last 30 minutes always stay, and a longer commit.interval.ms creates fewer of them."
	if d.setting == "data.dir" {
		advice = "Enlarge the disk or delete other files on it. It holds a copy of the key index of each large table."
	}

	repair := notice.Command("df", inspect, d.path)
	if d.reference != "" {
		repair = notice.Command("df", inspect)
	}

	return notice.Notice{
		Kind:    kindDiskFull,
		Subject: d.setting + " of " + w.o.Node,
		Text: fmt.Sprintf("The disk of %s (%s) on node %s is running out of %s. Writes will fail when it is full.",
			d.setting, d.label().path, w.o.Node, resource),
		Repair: notice.Advise(repair, advice),
	}
}

// localLakes returns the lakes of a connector that are local directories.
func (r *Runtime) localLakes(ctx context.Context, c cluster.Connector) (lakes []directory) {
	conn, _, err := classes.Parse(c, r.opts.Defaults)
	if err != nil { // Its tasks report that.
		return nil
	}
	var urls []string
	if p, ok := conn.(class.Placer); ok {
		urls = append(urls, p.Lake())
	}

	for _, claim := range conn.Claims(nil) {
		urls = append(urls, claim.Lake)
	}
	var reference string
	if submitted := c.Config["lake.url"]; config.HasReference(submitted) {
		reference = strings.TrimPrefix(submitted, "file://")
	}

	slices.Sort(urls)
	for _, url := range slices.Compact(urls) {
		if url == "" || (strings.Contains(url, "://") && !strings.HasPrefix(url, "file:")) {
			continue
		}

		b, err := r.lakes.get(ctx, url)
		if err != nil {
			continue
		}
		if path, local := strings.CutPrefix(b.URL(), "file://"); local {
			lakes = append(lakes, directory{setting: "lake.url", path: path, reference: reference})
		}
	}

	return lakes
}

// diskMetrics are the metrics of each directory.
var diskMetrics = []struct {
	desc  *prometheus.Desc
	value func(resource.DiskUsage) uint64
}{
	{diskDesc("sluice_directory_free_bytes", "Free space"), func(u resource.DiskUsage) uint64 { return u.FreeBytes }},
	{diskDesc("sluice_directory_size_bytes", "Total space"), func(u resource.DiskUsage) uint64 { return u.Bytes }},
	{diskDesc("sluice_directory_free_inodes", "Free inodes"), func(u resource.DiskUsage) uint64 { return u.FreeInodes }},
	{diskDesc("sluice_directory_inodes", "Total inodes (0: no limit)"), func(u resource.DiskUsage) uint64 { return u.Inodes }},
	{diskDesc("sluice_directory_nearly_full", "1 if space or inodes are running out"), func(u resource.DiskUsage) uint64 {
		if u.NearlyFull() {
			return 1
		}
		return 0
	}},
}

func diskDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help+" on the disk of data.dir or of a local lake.", []string{"setting", "path"}, nil)
}

// Describe implements prometheus.Collector.
func (w *diskWatch) Describe(out chan<- *prometheus.Desc) {
	for _, m := range diskMetrics {
		out <- m.desc
	}
}

// Collect implements prometheus.Collector.
func (w *diskWatch) Collect(out chan<- prometheus.Metric) {
	measured := w.measured.Load()
	if measured == nil {
		return
	}
	for d, u := range *measured {
		for _, m := range diskMetrics {
			out <- prometheus.MustNewConstMetric(m.desc, prometheus.GaugeValue, float64(m.value(u)), d.setting, strings.ToValidUTF8(d.path, "?"))
		}
	}
}
