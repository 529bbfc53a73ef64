package mirror

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"
)

// soakSample is the state of a mirror after some number of commits.
type soakSample struct {
	commits int64
	values  map[string]float64 // by the names in soakFigures
}

const (
	figureBronze     = "bronze's rows, MB"
	figureDisk       = "disk without bronze's rows, MB"
	figureLogs       = "  of that Delta logs"
	figureTables     = "  of that other files of the lake"
	figureProcess    = "  of that broker and node"
	figureFiles      = "files"
	figureHeap       = "live heap, MB"
	figureGoroutines = "goroutines"
	figureCPU        = "CPU per commit, ms"
)

// soakFigures lists what is printed. A figure with a growth must not be larger at the end than that multiple of the middle; one that
// grew with the commits would almost double.
var soakFigures = []struct {
	name   string
	growth float64
}{
	{figureBronze, 0}, {figureDisk, 1.25}, {figureLogs, 0}, {figureTables, 0}, {figureProcess, 0},
	{figureFiles, 1.25}, {figureHeap, 1.25}, {figureGoroutines, 1.25}, {figureCPU, 1.4},
}

// cpuTime returns the CPU time of this process, which does not include the database.
func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// measure takes a sample. Files count with the blocks that they occupy.
func (s *soak) measure(commits int64, cpuPerCommit time.Duration) soakSample {
	const megabyte, blockSize = 1e6, 512
	values := map[string]float64{figureCPU: cpuPerCommit.Seconds() * 1000, figureGoroutines: float64(runtime.NumGoroutine())}
	lake := filepath.Join(s.data, "lake")

	for path := range s.tables {
		if !strings.HasPrefix(path, "bronze/") {
			continue
		}
		for f := range s.snapshot(path).Files() {
			values[figureBronze] += float64(f.Size) / megabyte
		}
	}

	values[figureTables] = -values[figureBronze]
	_ = filepath.WalkDir(s.data, func(path string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) != nil {
			return nil //nolint:nilerr // the file has just been deleted
		}
		part := figureProcess

		if strings.Contains(path, "_delta_log") {
			part = figureLogs
		} else if strings.HasPrefix(path, lake) {
			part = figureTables
		}

		values[part] += float64(stat.Blocks) * blockSize / megabyte
		values[figureFiles]++
		return nil
	})

	values[figureDisk] = values[figureLogs] + values[figureTables] + values[figureProcess]
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	values[figureHeap] = float64(memory.HeapAlloc) / megabyte
	return soakSample{commits: commits, values: values}
}

// reportSoak prints the figures, and fails for those that have not levelled off. Versions expire in steps, so each figure is the mean of
// a period: the first twentieth of the run, the fifth around its middle, and its last fifth.
func reportSoak(b *testing.B, samples []soakSample) {
	n := len(samples)
	periods := [][]soakSample{samples[:max(n/20, 1)], samples[n*2/5 : n*3/5+1], samples[n*4/5:]}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprint(w, "\n\tstart\tmiddle\tend\ncommits")
	for _, period := range periods {
		fmt.Fprintf(w, "\t%d to %d", period[0].commits, period[len(period)-1].commits)
	}

	for _, figure := range soakFigures {
		fmt.Fprint(w, "\n", figure.name)
		var means []float64
		for _, period := range periods {
			mean := 0.0
			for _, sample := range period {
				mean += sample.values[figure.name] / float64(len(period))
			}
			means = append(means, mean)
			fmt.Fprintf(w, "\t%.1f", mean)
		}

		if figure.growth > 0 && means[2] > figure.growth*means[1] {
			b.Errorf("%s does not level off: %.1f in the middle, %.1f at the end", figure.name, means[1], means[2])
		}
	}

	fmt.Fprintln(w)
	if err := w.Flush(); err != nil {
		b.Error(err)
	}
}
