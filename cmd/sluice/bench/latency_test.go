package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/s3"
	"sluice.io/sluice/worker/bronze"
)

// BenchmarkLatency measures how much S3's latencies slow down a backlog and a rebuild from bronze. It takes the variables of
// BenchmarkPairs, and these:
//
//	SLUICE_BENCH_EVENTS    the number of events (2 000 000)
//	SLUICE_BENCH_ENDPOINT  a server without delays in place of MinIO, which has a bucket "lake" and accepts any keys
func BenchmarkLatency(b *testing.B) {
	l := &latencyBench{builds: []string{os.Getenv("SLUICE_BINARY")}, workload: workloads()[0]}
	if l.builds[0] == "" {
		b.Skip("SKIPPED: SLUICE_BINARY does not name a build; make bench-latency sets it")
	}
	if old := os.Getenv("SLUICE_BENCH_OLD"); old != "" {
		l.builds = append(l.builds, old)
	}

	l.server = &s3.Server{Endpoint: os.Getenv("SLUICE_BENCH_ENDPOINT")}
	if l.server.Endpoint == "" {
		l.server = s3.Start(b, "minio")
	}
	l.slow = s3.Slowed(b, l.server.Endpoint)
	for name, value := range l.server.Env() {
		b.Setenv(name, value)
	}

	broker, err := devbroker.Open(devbroker.Options{})
	check(b, err)
	defer broker.Close()
	l.broker = broker.Addr()
	l.workload.events = numberIn(b, "SLUICE_BENCH_EVENTS", 2_000_000)
	l.workload.produce(b, l.broker)

	fmt.Println(machine())
	b.Run("backlog", l.backlogs)
	b.Run("rebuild", l.rebuilds)
	b.Run("loop", l.loopShares)
}

type latencyBench struct {
	builds   []string
	workload workload
	broker   string
	server   *s3.Server
	slow     *s3.Slow
	digest   string // of the rows that every silver table must have
}

// newBucket returns the URLs of an empty lake in object storage, without and with delays.
func (l *latencyBench) newBucket() (fast, slow string) {
	url := l.server.URL(fmt.Sprint(time.Now().UnixNano())) + "?endpoint="
	return url + l.server.Endpoint, url + l.slow.Endpoint
}

// inTurns measures each build several times, and prints the figures.
func inTurns(b *testing.B, name string, builds []string, measure func(binary string, figures *samples)) {
	figures := make([]samples, len(builds))
	for pair := range numberIn(b, "SLUICE_BENCH_PAIRS", 5) {
		for turn := range builds {
			build := (pair + turn) % len(builds)
			measure(builds[build], &figures[build])
		}
	}
	printFigures(name, figures)
}

// microdollars returns what S3 would charge for all requests so far.
func (l *latencyBench) microdollars() float64 {
	return 5*float64(l.slow.Writes.Load()+l.slow.Lists.Load()) + 0.4*float64(l.slow.Reads.Load())
}

func ordersSink() map[string]string {
	return map[string]string{"connector.class": "LakehouseSink", "topics": ordersTopic}
}

// keepingBronze returns a sink whose interval postpones the compaction of bronze beyond the end of a run.
func keepingBronze() map[string]string {
	config := ordersSink()
	config["commit.interval.ms"] = "4000"
	return config
}

// load creates the sink, and waits until silver has all events. It returns the events a second, in all and after the first merge.
func (l *latencyBench) load(n *servedNode, config map[string]string, place string, figures *samples) (rate, laterRate float64) {
	cpu, price := n.cpuSeconds(), l.microdollars()
	n.configure(config)
	began := time.Now()
	laterRate = n.awaitMerges()
	rate = float64(l.workload.events) / time.Since(began).Seconds()

	figures.add("events a second "+place, rate)
	figures.add("CPU seconds "+place, n.cpuSeconds()-cpu)
	figures.add("peak memory in MB "+place, n.megabytes("VmHWM"))
	if place == onS3 {
		figures.add("microdollars for requests", l.microdollars()-price)
	}
	return rate, laterRate
}

const onDisk, onS3 = "on a disk", "on S3"

func (l *latencyBench) backlogs(b *testing.B) {
	inTurns(b, "backlog", l.builds, func(binary string, figures *samples) {
		n := serve(b, binary, l.broker, l.workload)
		local, laterLocal := l.load(n, ordersSink(), onDisk, figures)
		n.Kill()
		check(b, os.RemoveAll(n.dir))

		fast, slow := l.newBucket()
		n = serveLake(b, binary, l.broker, l.workload, slow)
		remote, laterRemote := l.load(n, ordersSink(), onS3, figures)
		n.Kill()
		deleteObjects(b, fast, "")

		figures.add("percent of the disk's rate on S3", 100*remote/local)
		figures.add("the same after the first merge", 100*laterRemote/laterLocal)
	})
}

// rebuilds measures bronze as it was appended, and then compacted.
func (l *latencyBench) rebuilds(b *testing.B) {
	fast, slow := l.newBucket()
	writer := l.oldBronze(b, fast)
	defer deleteObjects(b, fast, "")

	rebuild := func(binary string, figures *samples) {
		deleteObjects(b, fast, "silver/")
		n := serveLake(b, binary, l.broker, l.workload, slow)
		l.load(n, keepingBronze(), onS3, figures)
		n.Kill()
		n.lake = writer.lake
		l.checkRows(n)
	}
	inTurns(b, "appended", l.builds, rebuild)

	for merged := true; merged; {
		var err error
		merged, err = bronze.Compact(b.Context(), writer.newest("bronze").Table())
		check(b, err)
	}
	inTurns(b, "compacted", l.builds, rebuild)
}

// loopShares measures the part of a rebuild that cannot use more than one core.
func (l *latencyBench) loopShares(b *testing.B) {
	lake := "file://" + b.TempDir()
	l.oldBronze(b, lake)

	inTurns(b, "loop", l.builds, func(binary string, figures *samples) {
		deleteObjects(b, lake, "silver/")
		n := serveLake(b, binary, l.broker, l.workload, lake, "GOMAXPROCS=8")
		prefix := filepath.Join(n.dir, "cpu")
		if kept := os.Getenv("SLUICE_BENCH_PROFILE"); kept != "" {
			prefix = fmt.Sprintf("%s-%s-%d", kept, filepath.Base(binary), n.Pid())
		}

		endProfile := n.profile(prefix)
		l.load(n, keepingBronze(), onDisk, figures)
		endProfile()
		n.Kill()
		l.checkRows(n)

		// An iterator that the loop pulls has a stack of its own, but the loop waits while it runs.
		profiles, err := filepath.Glob(prefix + "-*.prof")
		check(b, err)
		pprof := []string{"tool", "pprof", "-top", "-nodefraction=0", `-focus=\.mergeLoop$|^iter\.Pull`}
		top, err := exec.CommandContext(b.Context(), "go", slices.Concat(pprof, profiles)...).Output()
		check(b, err)
		figures.add("percent of CPU time in the merge loop", n.number(string(between(between(top, "accounting for", "\n"), ", ", "%"))))
	})
}

// oldBronze loads the events, and gives bronze so many versions that a rebuild reads its files, as it does for any real table. It returns
// the node, which has ended.
func (l *latencyBench) oldBronze(b *testing.B, lake string) *servedNode {
	n := serveLake(b, l.builds[len(l.builds)-1], l.broker, l.workload, lake)
	n.configure(keepingBronze())
	n.awaitMerges()
	n.Kill()
	l.checkRows(n)

	table := n.newest("bronze").Table()
	for version := range int64(300) {
		commit := table.NewCommit(table.Cached())
		commit.Progress("bench", version-1, version)
		check(b, commit.Do(b.Context()).Err)
	}
	return n
}

func (l *latencyBench) checkRows(n *servedNode) {
	digest := n.digestOf("silver")
	if l.digest != "" && digest != l.digest {
		n.b.Fatalf("the lake has %s instead of %s", digest, l.digest)
	}
	l.digest = digest
}

func deleteObjects(b *testing.B, lakeURL, prefix string) {
	lake, err := stores.Open(b.Context(), lakeURL)
	check(b, err)
	for object, err := range lake.List(b.Context(), prefix, "") {
		check(b, err)
		check(b, lake.Delete(b.Context(), object.Key))
	}
	check(b, lake.Close())
}
