package bench

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// SustainedOptions are the parameters of a steady stream of updates.
type SustainedOptions struct {
	// Keys is the size of the table. Rate is the number of changes per second, spread uniformly over the keys.
	Keys, Rate int
	// Seconds is the duration of the stream. Interval is how long a commit waits for changes.
	Seconds  int
	Interval time.Duration
	// Unpaced runs commits back to back, each with one interval's changes. The table reaches its final layout sooner, but the
	// freshness figures are meaningless.
	Unpaced bool
	Work    string
	Readers string
	Profile string
	Keep    bool // leave the tables in Work
}

// Window holds the measurements of one period of the stream.
type Window struct {
	Second             int
	P99, Slowest       float64 // freshness, seconds
	RSS                float64 // MB
	Files              int
	Batch, Maintenance float64 // largest batch, in changes; longest maintenance after a commit, seconds
	CPU                float64 // cores
	Compactions        int64
	IndexMB            float64
}

// SustainedResult holds the measurements of the whole stream.
type SustainedResult struct {
	Windows []Window
	Latencies
	Totals
	Settling
}

// Latencies holds the delays measured during a stream, in seconds.
type Latencies struct {
	// P50, P99 and Slowest measure freshness: the time from a change's arrival to its commit.
	P50, P99, Slowest float64
	// Merge is the duration of a merge including its index update, Maintenance that of the work after it, and Index that of the
	// index update alone. Each holds p50, p99 and the maximum.
	Merge, Maintenance, Index [3]float64
}

// Totals holds the work done and the resources used during a stream.
type Totals struct {
	Changes, Commits, Compactions int64
	Bytes                         int64 // bytes written
	CPU, Seconds                  float64
	RSS                           float64 // peak, in MB
}

// Settling describes the maintenance that the owner finishes after the stream has ended.
type Settling struct {
	Version      int64   // the table version at the end of the stream
	Settled      float64 // seconds until no maintenance was left
	SettledBytes int64   // bytes written in that time
}

func runSustained(ctx context.Context, args []string) error {
	var o SustainedOptions
	flags := flag.NewFlagSet("bench-sustained", flag.ContinueOnError)
	flags.IntVar(&o.Keys, "keys", 10_000_000, "rows of the table")
	flags.IntVar(&o.Rate, "rate", 20_000, "changes a second, spread uniformly over the keys")
	flags.IntVar(&o.Seconds, "seconds", 600, "how long")
	flags.DurationVar(&o.Interval, "interval", time.Second, "time between the starts of commits")
	flags.StringVar(&o.Work, "work", "", "folder to work in (default: a new one, removed afterwards)")
	flags.StringVar(&o.Readers, "readers", os.Getenv("READERS_HOME"), "folder of delta-rs and DuckDB")
	flags.StringVar(&o.Profile, "cpuprofile", "", "file for the CPU profile of the stream")
	flags.BoolVar(&o.Unpaced, "unpaced", false,
		"do not wait for changes: each commit takes those of one interval (freshness is then meaningless)")
	flags.BoolVar(&o.Keep, "keep", false, "leave the tables in -work, so that they need not be loaded again")
	if err := flags.Parse(args); err != nil {
		return err
	}

	if o.Work == "" {
		dir, err := os.MkdirTemp("", "bench-sustained")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		o.Work = dir
	}

	out, err := o.Measure(ctx)
	fmt.Print(out)
	return err
}

// Measure loads the table, runs the stream, and compares the time to read the result with that for a fresh delta-rs copy.
func (o *SustainedOptions) Measure(ctx context.Context) (string, error) {
	base, dir := filepath.Join(o.Work, "loaded"), filepath.Join(o.Work, "table")
	if _, err := os.Stat(filepath.Join(base, "ours")); err != nil {
		if err := self(ctx, nil, "load", base, strconv.Itoa(o.Keys)); err != nil {
			return "", fmt.Errorf("make a table of %d rows: %w", o.Keys, err)
		}
	}
	if err := errors.Join(os.RemoveAll(dir), linkTree(base, dir)); err != nil {
		return "", err
	}
	if !o.Keep {
		defer os.RemoveAll(dir)
	}

	var r SustainedResult
	if err := self(ctx, &r, "sustained", dir, strconv.Itoa(o.Keys), strconv.Itoa(o.Rate), strconv.Itoa(o.Seconds),
		o.Profile, o.Interval.String(),
		strconv.FormatBool(o.Unpaced)); err != nil {
		return "", fmt.Errorf("stream %d changes a second into %d rows: %w", o.Rate, o.Keys, err)
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%d changes/s over %d keys, commits every %v, for %d s\n\n", o.Rate, o.Keys, o.Interval, o.Seconds)
	fmt.Fprintf(&b, "%8s | %7s %7s | %9s %9s | %7s %6s %11s | %7s %8s\n", "second", "p99 s", "max s", "batch", "upkeep s", "RSS MB", "files",
		"compactions", "cores", "index MB")

	for _, w := range r.Windows {
		fmt.Fprintf(&b, "%8d | %7.2f %7.2f | %9.0f %9.2f | %7.0f %6d %11d | %7.2f %8.0f\n", w.Second, w.P99, w.Slowest, w.Batch, w.Maintenance,
			w.RSS, w.Files, w.Compactions, w.CPU, w.IndexMB)
	}

	fmt.Fprintf(&b, "\np50, p99, longest: merge %.2f s, upkeep after it %.2f s, index %.2f s\n", r.Merge, r.Maintenance, r.Index)
	fmt.Fprintf(&b, "freshness p50 %.2f s, p99 %.2f s, max %.2f s; %d changes in %d commits, %.0f MB written, %.2f cores with the "+
		"generator; peak memory %.0f MB; %d compactions\n",
		r.P50, r.P99, r.Slowest, r.Changes, r.Commits, float64(r.Bytes)/(1<<20), r.CPU/r.Seconds, r.RSS, r.Compactions)
	if o.Readers == "" {
		return b.String(), nil
	}

	then, err := o.read(ctx, dir, r.Version, "then")
	fmt.Fprintf(&b, "when the stream ended:  %s\n", then)
	if err != nil {
		return b.String(), err
	}
	after, err := o.read(ctx, dir, -1, "after")
	fmt.Fprintf(&b, "%4.0f s without changes: %s; %.0f MB written meanwhile\n", r.Settled, after, float64(r.SettledBytes)/(1<<20))
	return b.String(), err
}

// read has delta-rs copy the rows of a version to a fresh table, and times DuckDB reading both.
func (o *SustainedOptions) read(ctx context.Context, dir string, version int64, name string) (string, error) {
	var read struct {
		Rows                  int64
		Ours, Fresh           []float64
		OursCPU, FreshCPU     []float64
		OursMB, FreshMB       float64
		OursFiles, FreshFiles int
		Dead                  int64
		Equal                 bool
	}

	fresh := filepath.Join(dir, "fresh-"+name)
	if !o.Keep {
		defer os.RemoveAll(fresh)
	}
	if err := python(ctx, o.Readers, &read, "read.py", filepath.Join(dir, "ours"), fresh, strconv.FormatInt(version, 10)); err != nil {
		return "", fmt.Errorf("read the table: %w", err)
	}
	if !read.Equal || read.Rows != int64(o.Keys) {
		return "", fmt.Errorf("DuckDB reads %d rows, want %d; equal to those that delta-rs wrote: %v", read.Rows, o.Keys, read.Equal)
	}

	return fmt.Sprintf("DuckDB reads it in %.2f s, %.2f CPU s (%d files, %.0f MB, %.1f %% of the rows dead); rewritten by delta-rs: %.2f s, "+
		"%.2f CPU s (%d files, %.0f MB): %.2f times the time, %.2f times the CPU seconds",
		median(read.Ours), median(read.OursCPU), read.OursFiles, read.OursMB, 100*float64(read.Dead)/float64(read.Rows+read.Dead),
		median(read.Fresh), median(read.FreshCPU), read.FreshFiles,
		read.FreshMB, median(read.Ours)/median(read.Fresh), median(read.OursCPU)/median(read.FreshCPU)), nil
}

// freshBins counts changes by freshness in ms.
type freshBins [60_001]int64

// add counts n changes whose freshness is evenly spread from…to, in seconds.
func (f *freshBins) add(n int64, from, to float64) {
	const parts = 16
	for i := range int64(parts) {
		ms := int((from + (to-from)*(float64(i)+0.5)/parts) * 1000)
		f[max(0, min(ms, len(f)-1))] += n*(i+1)/parts - n*i/parts
	}
}

func (f *freshBins) quantile(q float64) float64 {
	total, seen := int64(0), int64(0)
	for _, n := range f {
		total += n
	}

	for ms, n := range f {
		seen += n
		if n > 0 && float64(seen) >= q*float64(total) {
			return float64(ms) / 1000
		}
	}

	return 0
}

func (f *freshBins) join(o *freshBins) {
	for i, n := range o {
		f[i] += n
	}
}

// resident returns the current resident memory in MB, or 0 if the system does not report it.
func resident() float64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}

	fields := strings.Fields(string(text))
	if len(fields) < 2 {
		return 0
	}
	pages, _ := strconv.ParseInt(fields[1], 10, 64)
	return float64(pages) * float64(os.Getpagesize()) / (1 << 20)
}

// stream merges a stream in which change i arrives i/rate seconds after the start. Each merge takes everything that has arrived
// and starts at least interval after the previous one. Maintenance runs after the commits, as in a worker.
func stream(ctx context.Context, dir string, keys, rate, seconds int, interval time.Duration, unpaced bool) (SustainedResult, error) {
	var out SustainedResult
	m, c, err := openWith(ctx, dir, compact.Options{})
	if err != nil {
		return out, err
	}

	var all freshBins
	window := &freshBins{}
	var merges, maintenances, indexes []float64
	w := Window{}
	rng := rand.New(rand.NewPCG(7, 7))
	every := max(seconds/30, 1)
	written := c.n.Load()
	cpu0, _ := usage()
	lastCPU, lastAt := cpu0, 0.0
	total := int64(rate) * int64(seconds)
	began := time.Now()

	in := make([]connectors.Change, 0, 2*rate)
	for next := began.Add(interval); out.Changes < total; next = delay.Later(next.Add(interval), time.Now()) {
		wait := time.Until(next)
		if unpaced {
			wait = 0
		}
		select {
		case <-ctx.Done():
			return out, ctx.Err()
		case <-time.After(wait):
		}

		arrived := min(int64(time.Since(began).Seconds()*float64(rate)), total)
		if unpaced {
			arrived = min(out.Changes+int64(interval.Seconds()*float64(rate)), total)
		}
		in = in[:0]
		for n := out.Changes; n < arrived; n++ {
			in = append(in, change(int64(keys)+n, rng.Int64N(int64(keys))+1, connectors.Update))
		}

		if len(in) == 0 {
			continue
		}

		res, err := m.Merge(ctx, []silver.Batch{{ProgressKey: progressKey, Version: m.Progress(progressKey) + 1, Changes: in}})
		if err != nil {
			return out, err
		}
		if !res.Committed {
			return out, fmt.Errorf("%d changes were not committed: %+v", len(in), res)
		}

		now := time.Since(began)
		merges = append(merges, (res.Took.Total() - res.Took.Maintenance).Seconds())
		maintenances, indexes = append(maintenances, res.Took.Maintenance.Seconds()), append(indexes, res.Took.Index.Seconds())
		at := (now - res.Took.Maintenance).Seconds()
		oldest, youngest := at-float64(out.Changes)/float64(rate), at-float64(arrived)/float64(rate)
		window.add(arrived-out.Changes, youngest, oldest)
		w.Slowest = max(w.Slowest, oldest)
		w.Batch = max(w.Batch, float64(len(in)))
		w.Maintenance = max(w.Maintenance, res.Took.Maintenance.Seconds())
		out.Changes = arrived
		out.Commits++

		if s := now.Seconds(); s >= float64(w.Second+every) || arrived == total {
			cpu, _ := usage()
			st := m.Stats()
			w.Second = int(s)
			w.P99 = window.quantile(0.99)
			w.RSS = resident()
			w.Files = st.Files
			w.CPU = (cpu - lastCPU) / (s - lastAt)
			w.Compactions, w.IndexMB = st.Compactions, float64(st.IndexBytes)/(1<<20)
			out.Windows = append(out.Windows, w)
			out.Slowest = max(out.Slowest, w.Slowest)
			all.join(window)
			window, w = &freshBins{}, Window{Second: w.Second}
			lastCPU, lastAt = cpu, s
		}
	}

	cpu, rss := usage()
	out.P50 = all.quantile(0.5)
	out.P99 = all.quantile(0.99)
	out.CPU = cpu - cpu0
	out.RSS = rss
	out.Seconds = time.Since(began).Seconds()
	out.Merge = spread(merges)
	out.Maintenance = spread(maintenances)
	out.Index = spread(indexes)
	out.Bytes = c.n.Load() - written
	out.Compactions = m.Stats().Compactions
	out.Version = m.Stats().Version
	written = c.n.Load()

	out.Settled, err = settle(ctx, m)
	if err != nil {
		return out, err
	}

	out.SettledBytes = c.n.Load() - written
	return out, m.Close(ctx)
}

// idleEvery is how often a worker with a one-second commit interval polls for changes. If there are none, it does a step of maintenance.
const idleEvery = 500 * time.Millisecond

// settle runs maintenance like an idle worker until none is left, and returns the seconds that took.
func settle(ctx context.Context, m *silver.Merger) (float64, error) {
	began := time.Now()
	for {
		did, err := m.Maintain(ctx)
		if err != nil || !did {
			return time.Since(began).Seconds(), err
		}
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-time.After(idleEvery):
		}
	}
}

func sustainedStep(ctx context.Context, dir string, nums [3]int, more []string) error {
	if len(more) < 3 {
		return errors.New("the step needs a file for the profile, an interval, and whether not to wait for changes")
	}
	interval, err := time.ParseDuration(more[1])
	if err != nil {
		return err
	}

	stop, err := profileTo(more[0])
	if err != nil {
		return err
	}

	out, err := stream(ctx, dir, nums[0], nums[1], nums[2], interval, more[2] == "true")
	stop()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(out)
}
