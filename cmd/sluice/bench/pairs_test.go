package bench

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/internal/demo/devbroker"
)

// BenchmarkPairs compares two builds, which load the same backlogs in turns. Each run is a new sluice serve with default settings and an
// empty lake. It needs Linux, and these variables:
//
//	SLUICE_BINARY         the build to measure
//	SLUICE_BENCH_OLD      the build to compare it with, if any
//	SLUICE_BENCH_PAIRS    the number of runs of each build (5)
//	SLUICE_BENCH_PERCENT  the size of the backlogs (100)
//	SLUICE_BENCH_PROFILE  the start of the names of CPU profiles of SLUICE_BINARY, if any
//	READERS_HOME          the directory of delta-rs, Polars and confluent-kafka, if they are to load the main backlogs too
func BenchmarkPairs(b *testing.B) {
	builds := []string{os.Getenv("SLUICE_BINARY")}
	if builds[0] == "" {
		b.Skip("SKIPPED: SLUICE_BINARY does not name a build; make bench-pairs sets it")
	}
	if old := os.Getenv("SLUICE_BENCH_OLD"); old != "" {
		builds = append(builds, old)
	}

	fmt.Println(machine())
	pairs := numberIn(b, "SLUICE_BENCH_PAIRS", 5)
	for _, w := range workloads() {
		w.events = w.events * numberIn(b, "SLUICE_BENCH_PERCENT", 100) / 100
		b.Run(w.name, func(b *testing.B) { compareBacklogs(b, w, builds, pairs) })
	}

	if len(builds) > 1 {
		b.Run("fresh", func(b *testing.B) { compareFreshness(b, builds, pairs) })
	}
}

func numberIn(b *testing.B, variable string, otherwise int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), strconv.Itoa(otherwise)))
	check(b, err)
	return n
}

// samples has the figures of one build, each with a value for every run.
type samples struct {
	names  []string
	values map[string][]float64
}

func (s *samples) add(name string, value float64) {
	if s.values == nil {
		s.values = map[string][]float64{}
	}
	if s.values[name] == nil {
		s.names = append(s.names, name)
	}
	s.values[name] = append(s.values[name], value)
}

// printFigures prints the medians of the first build, and its ratios to the second.
func printFigures(workload string, builds []samples) {
	middle := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
	for _, name := range builds[0].names {
		values := builds[0].values[name]
		line := fmt.Sprintf("FIGURE %-23s %-42s %9.1f", workload, name, middle(values))

		for _, old := range builds[1:] {
			var ratios []float64
			for i, value := range old.values[name] {
				ratios = append(ratios, values[i]/value)
			}
			line += fmt.Sprintf(", old %9.1f, ratio %.2f of %.2f", middle(old.values[name]), middle(ratios), ratios)
		}

		fmt.Println(line)
	}
}

// compareBacklogs measures a workload, and checks that the first pair has the same rows, columns and notices.
func compareBacklogs(b *testing.B, w workload, builds []string, pairs int) {
	began := time.Now()
	broker, err := devbroker.Open(devbroker.Options{})
	check(b, err)
	defer broker.Close()
	w.bytes = w.produce(b, broker.Addr())

	figures := make([]samples, len(builds))
	peer := peerOf(b, w)
	var beside samples

	var outcomes []string
	for pair := range pairs {
		isCompared := pair == 0 && len(builds) > 1
		var rows int64
		for turn := range builds {
			build := (pair + turn) % len(builds) // Neither build always runs first.
			n := serve(b, builds[build], broker.Addr(), w)
			endProfile := func() {}
			if prefix := os.Getenv("SLUICE_BENCH_PROFILE"); prefix != "" && build == 0 {
				endProfile = n.profile(fmt.Sprintf("%s-%s-%d", prefix, w.name, pair))
			}

			notices := n.measure(&figures[build], isCompared || w.untilRest)
			endProfile()
			n.Kill()
			rows, _ = n.newest("silver").NumRecords()
			if isCompared {
				outcomes = append(outcomes, fmt.Sprintf("%s, %s, and the notices %q", n.digestOf(n.layers()...), n.columns(), notices))
			}
			check(b, os.RemoveAll(n.dir))
		}

		if peer == nil {
			continue
		}
		r, err := peer.run(b.Context(), job{Broker: broker.Addr(), Events: int64(w.events), Form: w.form}, rows)
		if err != nil {
			b.Error(err) // The figures of the builds are still of use.
			continue
		}

		cost := 1e6 * r.CPU / float64(r.Events)
		beside.add("delta-rs: CPU µs for an event", cost)
		beside.add("delta-rs: events a second", float64(r.Events)/r.Seconds)
		beside.add("delta-rs: peak memory in MB", float64(r.peak>>20))
		beside.add("times as fast as delta-rs per CPU second", cost/figures[0].values[cpuCost][pair])
	}

	printFigures(w.name, figures)
	printFigures(w.name, []samples{beside})
	fmt.Printf("FIGURE %-23s %d events of %d bytes, measured in %.0f s\n", w.name, w.events, w.bytes/w.events, time.Since(began).Seconds())
	if len(outcomes) == 0 {
		return
	}

	if outcomes[0] != outcomes[1] {
		b.Fatalf("the lakes differ:\nnew: %s\nold: %s", outcomes[0], outcomes[1])
	}
	fmt.Printf("FIGURE %-23s each lake has %s\n", w.name, outcomes[0])
}

// besidePeer names the workloads that delta-rs loads too. sluice bench orders compares the other forms with it.
var besidePeer = []string{"debezium", "orders-json", "orders-wide", "orders-append", "orders-append-sparse"}

// peerOf returns the pipeline that also loads a workload, or nil.
func peerOf(b *testing.B, w workload) *deltaRS {
	readers := os.Getenv("READERS_HOME")
	if readers == "" || !slices.Contains(besidePeer, w.name) {
		return nil
	}

	peer, err := newDeltaRS(b.Context(), Options{Readers: readers, Out: os.Stdout})
	check(b, err)
	return peer
}

// compareFreshness runs sluice bench fresh. That needs a fraction of a core, so both builds run at once.
func compareFreshness(b *testing.B, builds []string, pairs int) {
	figures := make([]samples, len(builds))
	for range pairs {
		var running sync.WaitGroup
		for i, binary := range builds {
			running.Go(func() {
				if err := measureFreshness(b, binary, &figures[i]); err != nil {
					b.Error(err)
				}
			})
		}

		running.Wait()
	}

	if !b.Failed() {
		printFigures("fresh", figures)
	}
}

func measureFreshness(b *testing.B, binary string, figures *samples) error {
	command := exec.CommandContext(b.Context(), binary, "bench", "fresh", "--runs", "1", "--seconds", "7", "--memory", "0")
	command.Env = append(os.Environ(), "GOGC=")
	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}

	var p50, p99 float64
	_, rest, _ := strings.Cut(string(output), "p50 ")
	_, err = fmt.Sscanf(rest, "%f ms, p99 %f ms", &p50, &p99)
	figures.add("ms at 5,000 events a second, p50", p50)
	figures.add("ms at 5,000 events a second, p99", p99)
	return err
}
