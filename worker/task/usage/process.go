package usage

import (
	"io/fs"
	"os"
	"runtime/metrics"
	"strconv"
	"strings"
	"syscall"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/resource"
)

// ProcessTime returns the CPU time of this process.
func ProcessTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// CPULimit returns the CPU that this process may use. Go rounds the limit of a container up to at least two cores, so it is read here.
func CPULimit() int64 { return limitIn(os.DirFS("/"), int64(resource.Cores())*cluster.Core) }

// limitIn lowers a limit to the lowest quota among the cgroups of this process. root is the file system.
func limitIn(root fs.FS, limit int64) int64 {
	for _, dir := range resource.Cgroups(root, "cpu") {
		limit = limitWith(resource.CgroupFile(root, dir, "cpu.max"), limit)
		limit = limitWith(resource.CgroupFile(root, dir, "cpu.cfs_quota_us")+" "+resource.CgroupFile(root, dir, "cpu.cfs_period_us"), limit)
	}
	return limit
}

// limitWith lowers a limit to the quota in the text of cpu.max, if it has one.
func limitWith(cpuMax string, limit int64) int64 {
	first, second, _ := strings.Cut(strings.TrimSpace(cpuMax), " ")
	quota, _ := strconv.ParseInt(first, 10, 64)
	period, _ := strconv.ParseInt(second, 10, 64)
	if quota <= 0 || period <= 0 {
		return limit
	}
	return min(limit, quota*cluster.Core/period)
}

// Memory returns the bytes that Go holds, and those of them that were in use at the last garbage collection.
func Memory() (held, live int64) {
	s := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() - s[1].Value.Uint64()), int64(s[2].Value.Uint64())
}
