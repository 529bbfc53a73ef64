package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/demo/ordertable"
)

// childEnv marks a process that a bench has started.
const childEnv = "SLUICE_BENCH_CHILD"

// lakeEnv names the URL of an object store, below which each run of a worker leaves its lake. The benchmarks of package e2e set it.
const lakeEnv = "SLUICE_BENCH_LAKE"

// Child does the work of a process that a benchmark has started, and reports whether this is such a process. A main
// function (or TestMain) that Run may start must call it first.
func Child(ctx context.Context, args []string, in io.Reader, out io.Writer) (bool, error) {
	if os.Getenv(childEnv) == "" || len(args) < 2 || args[0] != "bench" {
		return false, nil
	}

	switch args[1] {
	case "broker-process":
		return true, brokerMain(ctx, args[2:], in, out)
	case "worker-process":
		return true, workerMain(ctx, args[2:], in, out)
	case "topics-process":
		return true, topicsMain(ctx, args[2:], in, out)
	case "store-process":
		return true, storeMain(ctx, args[2:], in, out)
	case "node-process":
		return true, nodeMain(ctx, args[2:], out)
	}

	return false, nil
}

// Options select the measurements.
type Options struct {
	// Figures are "bronze", "backlog" and "fresh", and also "orders", "append", "many" and "events", which are measured only if
	// they are named.
	Figures []string
	// Runs is the number of runs, of which the median is printed; 0: 3.
	Runs int
	// Events of bronze and of backlog or the rebuild of a read model; 0: 4 million and 1 million.
	BronzeEvents, BacklogEvents int
	// OrderEvents is the number of events of "orders"; 0: 400,000.
	OrderEvents int
	// FreshSeconds is the duration of "fresh" and "many"; 0: 30.
	FreshSeconds int
	// Tables is the number of tables for "many"; 0: 300.
	Tables int
	// Idle makes "many" measure tables without events, and compare them with a tenth as many.
	Idle bool
	// MemoryLimit of the worker; 0: the default of memory.limit.
	MemoryLimit int64
	// Dir is the folder for lakes, which are removed afterwards; empty: the system's folder for temporary files.
	Dir string
	// Interval is commit.interval.ms, MaxBytes commit.max.bytes; 0: the defaults.
	Interval, MaxBytes int64
	// Format is the format of the events for "backlog": json, json-schema, or avro, which is compared with json-schema;
	// empty: json. For "orders", it is the name of an ordertable.Form, or all.
	Format string
	// Kafka is a broker for "events"; empty: one in memory. Postgres is a server to compare with, as libpq names it;
	// empty: none.
	Kafka, Postgres string
	// Readers is the folder of delta-rs and Polars, with which "orders", and "backlog" in json, are compared; empty: none.
	Readers string
	// Profile is the start of the names of CPU profiles; empty: none.
	Profile string
	Out     io.Writer
}

func (o *Options) fill() {
	o.Runs = cmp.Or(o.Runs, 3)
	o.BronzeEvents = cmp.Or(o.BronzeEvents, 4_000_000)
	o.BacklogEvents = cmp.Or(o.BacklogEvents, 1_000_000)
	o.OrderEvents = cmp.Or(o.OrderEvents, 400_000)
	o.FreshSeconds = cmp.Or(o.FreshSeconds, 30)
	o.Format = cmp.Or(o.Format, formatJSON)
	o.Tables = cmp.Or(o.Tables, 300)
	if len(o.Figures) == 0 {
		o.Figures = []string{"bronze", "backlog", "fresh"}
	}
}

// result is one run.
type result struct {
	measured
	brokerCPU float64
	peak      int64 // bytes
}

// Run measures and prints.
func Run(ctx context.Context, o Options) error {
	o.fill()
	if o.MemoryLimit == 0 {
		s, err := settings.Load(settings.Sources{})
		if err != nil {
			return err
		}
		o.MemoryLimit = s.MemoryLimit
	}

	fmt.Fprintln(o.Out, machine())
	for _, f := range o.Figures {
		measure := func() error { return figure(ctx, o, f, formatJSON) }
		if f == "backlog" && o.Format != formatJSON {
			measure = func() error { return backlogIn(ctx, o) }
		}

		switch f {
		case "orders":
			measure = func() error { return ordersFigure(ctx, o) }
		case "append":
			measure = func() error { return appendFigure(ctx, o) }
		case "many":
			measure = func() error { return many(ctx, o) }
		case "events":
			measure = func() error { return eventStore(ctx, o) }
		}

		if err := measure(); err != nil {
			return fmt.Errorf("measure %s: %w", f, err)
		}
	}

	return nil
}

// backlogIn measures backlog with events in another format. Avro is compared with the same events as JSON with schemas.
func backlogIn(ctx context.Context, o Options) error {
	formats := []string{o.Format}
	switch o.Format {
	case formatAvro:
		formats = []string{formatSchema, formatAvro}
	case formatSchema:
	default:
		return fmt.Errorf("unknown format %q; use %s, %s or %s", o.Format, formatJSON, formatSchema, formatAvro)
	}

	for _, f := range formats {
		fmt.Fprintln(o.Out, "events in", f)
		if err := figure(ctx, o, "backlog", f); err != nil {
			return err
		}
	}
	return nil
}

func figure(ctx context.Context, o Options, what, format string) error {
	events, partitions := o.BacklogEvents, 4
	hasPeer := what == "backlog" && format == formatJSON
	var form *ordertable.Form
	switch what {
	case "orders":
		named, err := ordertable.Named(format)
		if err != nil {
			return err
		}
		form = &named
		events = o.OrderEvents
		hasPeer = deltaRSReads(named)
	case "bronze":
		events, partitions = o.BronzeEvents, 16
	case "fresh":
		events = 10_000
	case "backlog":
	default:
		return fmt.Errorf("unknown figure %q; use bronze, backlog, orders, append, fresh, many or events", what)
	}

	broker, err := spawn(ctx, nil, "bench", "broker-process", what, strconv.Itoa(events), strconv.Itoa(partitions), format)
	if err != nil {
		return err
	}
	defer broker.end()

	addr, err := broker.line("ready")
	if err != nil {
		return err
	}
	var theirs *deltaRS

	if hasPeer && o.Readers != "" {
		theirs, err = newDeltaRS(ctx, o)
		if err != nil {
			return err
		}
	}

	var runs []result
	for i := range o.Runs {
		j := job{
			What:       what,
			Broker:     addr,
			Events:     int64(events),
			Partitions: int32(partitions),
			Memory:     o.MemoryLimit,
			Interval:   o.Interval,
			MaxBytes:   o.MaxBytes,
			Format:     format,
			Form:       form,
		}

		r, err := once(ctx, o, what, broker, j, i)
		if err != nil {
			return err
		}

		if what == "fresh" {
			events += int(r.Events)
		}

		runs = append(runs, r)
		print(o.Out, what, fmt.Sprintf("  run %d", i+1), r)

		if theirs != nil { // in turns, so that both meet the same load of the machine
			before := broker.cpu()
			r, err = theirs.run(ctx, j, r.Rows)
			if err != nil {
				return err
			}
			r.brokerCPU = broker.cpu() - before
			theirs.runs = append(theirs.runs, r)
			print(o.Out, what, "  delta-rs", r)
		}
	}

	ours := median(runs)
	print(o.Out, what, "median "+what, ours)

	if theirs != nil {
		m := median(theirs.runs)
		print(o.Out, what, "median delta-rs", m)
		line := fmt.Sprintf("Sluice does %.1f times the events per CPU second of delta-rs with Polars", m.CPU/ours.CPU)
		if ours.RestCPU > 0 {
			line += fmt.Sprintf(", and %.1f times until it is at rest", m.CPU/ours.RestCPU)
		}
		fmt.Fprintln(o.Out, line)
	}

	return nil
}

// once runs one worker process on an empty lake.
func once(ctx context.Context, o Options, what string, broker *process, j job, n int) (result, error) {
	dir, err := os.MkdirTemp(o.Dir, "sluice-bench-")
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(dir)

	j.Lake = filepath.Join(dir, "lake")
	if base := os.Getenv(lakeEnv); base != "" {
		j.LakeURL, err = url.JoinPath(base, filepath.Base(dir))
		if err != nil {
			return result{}, fmt.Errorf("%s is not a URL: %w", lakeEnv, err)
		}
	}

	if o.Profile != "" {
		j.Profile = fmt.Sprintf("%s-%s-%d.prof", o.Profile, what, n)
		if j.Form != nil {
			j.Profile = fmt.Sprintf("%s-%s-%s-%d.prof", o.Profile, what, j.Form.Name, n)
		}
	}

	text, err := json.Marshal(j)
	if err != nil {
		return result{}, err
	}

	before := broker.cpu()
	w, err := spawn(ctx, nil, "bench", "worker-process", string(text))
	if err != nil {
		return result{}, err
	}

	if what == "fresh" {
		if _, err := w.line("up"); err != nil {
			return result{}, err
		}
		before = broker.cpu()
		if _, err := broker.ask(fmt.Sprintf("rate 5000 %d", o.FreshSeconds), "done"); err != nil {
			return result{}, err
		}
		time.Sleep(2 * time.Second) // the last ones arrive
		_ = w.in.Close()
	}

	output, err := w.line("measured")
	if err != nil {
		return result{}, err
	}
	var r result
	if err := json.Unmarshal([]byte(output), &r.measured); err != nil {
		return result{}, err
	}

	r.brokerCPU = broker.cpu() - before
	if err := w.end(); err != nil {
		return result{}, err
	}
	r.peak = peakMemory(w.cmd.ProcessState)
	return r, nil
}

// peakMemory returns the most bytes that were resident in a process that has ended.
func peakMemory(p *os.ProcessState) int64 {
	u, ok := p.SysUsage().(*syscall.Rusage)
	if !ok {
		return 0
	}
	if runtime.GOOS == "darwin" { // which counts bytes, and others KiB
		return u.Maxrss
	}
	return u.Maxrss << 10
}

// median returns the median of the runs for each figure.
func median(runs []result) result {
	of := func(get func(result) float64) float64 {
		v := make([]float64, len(runs))
		for i, r := range runs {
			v[i] = get(r)
		}
		slices.Sort(v)
		return v[len(v)/2]
	}

	var m result
	m.Events = int64(of(func(r result) float64 { return float64(r.Events) }))
	m.Seconds = of(func(r result) float64 { return r.Seconds })
	m.CPU = of(func(r result) float64 { return r.CPU })
	m.RestCPU = of(func(r result) float64 { return r.RestCPU })
	m.Commits = int64(of(func(r result) float64 { return float64(r.Commits) }))
	m.Merges = int64(of(func(r result) float64 { return float64(r.Merges) }))
	m.Rows = int64(of(func(r result) float64 { return float64(r.Rows) }))
	m.P50, m.P99 = of(func(r result) float64 { return r.P50 }), of(func(r result) float64 { return r.P99 })
	m.P999 = of(func(r result) float64 { return r.P999 })
	m.brokerCPU = of(func(r result) float64 { return r.brokerCPU })
	m.peak = int64(of(func(r result) float64 { return float64(r.peak) }))
	return m
}

func print(out io.Writer, what, name string, r result) {
	line := fmt.Sprintf("%-16s %9d events in %6.2f s: %8.0f events/s, %6.2f CPU s = %8.0f events per CPU second, peak %d MB, broker "+
		"%5.2f CPU s, %d bronze commits",
		name, r.Events, r.Seconds, float64(r.Events)/r.Seconds, r.CPU, float64(r.Events)/r.CPU, r.peak>>20, r.brokerCPU, r.Commits)

	switch what {
	case "backlog", "orders", "append":
		line += fmt.Sprintf(", %d merges, %d rows", r.Merges, r.Rows)
	case "fresh":
		line = fmt.Sprintf("%-16s %9d events in %6.2f s: p50 %.0f ms, p99 %.0f ms, p99.9 %.0f ms, %.3f cores, peak %d MB, broker %.3f "+
			"cores, %d bronze commits, %d merges",
			name, r.Events, r.Seconds, r.P50, r.P99, r.P999, r.CPU/r.Seconds, r.peak>>20, r.brokerCPU/r.Seconds, r.Commits, r.Merges)
	}

	if r.RestCPU > 0 {
		line += fmt.Sprintf("; until the lake is at rest %.2f CPU s = %.0f events per CPU second", r.RestCPU, float64(r.Events)/r.RestCPU)
	}
	fmt.Fprintln(out, line)
}

// machine describes the machine of the measurements.
func machine() string {
	model, memory := "unknown CPU", ""
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.SplitSeq(string(text), "\n") {
			if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
				model = strings.TrimSpace(value)
				break
			}
		}
	}

	if text, err := os.ReadFile("/proc/meminfo"); err == nil {
		if _, rest, ok := strings.Cut(string(text), "MemTotal:"); ok {
			kb, _ := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
			memory = fmt.Sprintf(", %d GB", kb>>20)
		}
	}
	return fmt.Sprintf("machine: %d CPUs (%s)%s, %s/%s, %s", runtime.NumCPU(), model, memory, runtime.GOOS, runtime.GOARCH, runtime.Version())
}
