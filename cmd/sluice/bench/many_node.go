package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// nodeJob is the job of a node's process.
type nodeJob struct {
	Broker, Dir string
	Tables      int
	Seconds     int
	Idle        bool   // each table gets only one event
	Interval    int64  // commit.interval.ms; 0: the default
	Profile     string // start of the names of profiles; empty: none
}

// warmUp limits how long a node runs before it is measured, once all tables exist. The warm-up takes as long as
// creating them did.
const warmUp = 10 * time.Second

// nodeMain is the process of a node as sluice serve runs it, with the defaults of everything but addresses.
func nodeMain(ctx context.Context, args []string, out io.Writer) error {
	if len(args) != 1 {
		return errors.New("bench node: a job is needed")
	}
	var j nodeJob
	if err := json.Unmarshal([]byte(args[0]), &j); err != nil {
		return err
	}

	n, life, stop, err := startNode(ctx, j.Broker, j.Dir)
	if err != nil {
		return err
	}
	return errors.Join(j.measure(life, n, out), stop())
}

// startNode runs a node as sluice serve does, with its data and its lake in a folder. life ends with the node, and stop ends it.
func startNode(ctx context.Context, broker, dir string) (n *node.Node, life context.Context, stop func() error, err error) {
	s, err := settings.Load(settings.Sources{Flags: map[string]string{
		"node.id":                 "bench",
		"data.dir":                filepath.Join(dir, "data"),
		"lake.url":                "file://" + filepath.Join(dir, "lake"),
		"kafka.bootstrap.servers": broker,
		"rest.listen":             "127.0.0.1:0",
		"peer.listen":             "127.0.0.1:0",
		"peer.advertised":         "127.0.0.1:1",
		"log.level":               "error", // The events have no schemas, and a warning about that for each table would bury the figures.
	}})
	if err != nil {
		return nil, nil, nil, err
	}

	node.Prepare(s.MemoryLimit)
	n, err = node.Start(ctx, node.Options{
		Settings: s,
		Version:  "bench",
		Log:      slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.Level(-100)}),
	})
	if err != nil {
		return nil, nil, nil, err
	}

	life, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { defer cancel(); ended <- n.Run(life) }()
	return n, life, func() error { cancel(); return <-ended }, nil
}

// measure creates the connector, waits for all tables, and prints the measurements that follow.
func (j nodeJob) measure(ctx context.Context, n *node.Node, out io.Writer) error {
	select {
	case <-n.Ready():
	case <-ctx.Done():
		return ctx.Err()
	}

	conf := map[string]string{"connector.class": "LakehouseSink", "topics.regex": `many\.public\..*`}
	if j.Interval > 0 {
		conf["commit.interval.ms"] = strconv.FormatInt(j.Interval, 10)
	}
	if err := put(ctx, n.URL()+"/connectors/many/config", conf); err != nil {
		return err
	}

	for fresh := 0; fresh < j.Tables; {
		if err := nap(ctx, 100*time.Millisecond); err != nil {
			return err
		}

		st := n.Stats()
		fresh = 0
		for _, t := range st.Tables {
			if t.Events > 0 {
				fresh++
			}
		}

		for _, t := range st.Tasks {
			if t.State == cluster.Failed {
				return fmt.Errorf("task %s: %s", t.Task, t.Trace)
			}
		}
	}

	settle := time.Duration(j.Seconds) * time.Second // Idle tables need all of it, since they are first vacuumed after a minute or two.
	if !j.Idle {
		settle = min(settle, warmUp)
	}
	if err := nap(ctx, settle); err != nil {
		return err
	}

	fmt.Fprintln(out, "up")
	if j.Profile != "" {
		end, err := cpuProfile(j.Profile + ".cpu")
		if err != nil {
			return err
		}
		defer end()
	}

	parts := max(1, min(j.Seconds/10, 10))
	first := taken(n)
	var p50, p99 []time.Duration
	for i := range parts {
		n.ResetFreshness()
		before := taken(n)
		if err := nap(ctx, time.Duration(j.Seconds)*time.Second/time.Duration(parts)); err != nil {
			return err
		}

		p := taken(n).since(before)
		fresh := n.Freshness(0.5, 0.99)
		p.P50, p.P99 = fresh[0], fresh[1]
		p50, p99 = append(p50, p.P50), append(p99, p.P99)
		if err := say(out, p); err != nil {
			return err
		}

		if i == parts-1 {
			p = taken(n).since(first)
			slices.Sort(p50)
			p.Last, p.P50, p.P99 = true, p50[parts/2], slices.Max(p99)
			if err := say(out, p); err != nil {
				return err
			}
		}
	}

	if j.Profile == "" {
		return nil
	}
	f, err := os.Create(j.Profile + ".heap")
	if err != nil {
		return err
	}
	runtime.GC()
	return errors.Join(pprof.Lookup("heap").WriteTo(f, 0), f.Close())
}

func say(out io.Writer, p part) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, "part", string(text))
	return err
}

func nap(ctx context.Context, d time.Duration) error {
	if !delay.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}

func put(ctx context.Context, url string, conf map[string]string) error {
	body, err := json.Marshal(conf)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return err
	}

	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("create the connector: %w", err)
	}
	defer resp.Body.Close()

	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096))
		return fmt.Errorf("create the connector: %s: %s", resp.Status, text)
	}
	return nil
}

// totals are the resources used and the work done so far.
type totals struct {
	at   time.Time
	part // except for the times
}

func taken(n *node.Node) totals {
	t := totals{at: time.Now(), CPU: cpuSeconds(), Goroutines: runtime.NumGoroutine()}
	t.RSS, t.Peak = resident()
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	t.Live = int64(live[0].Value.Uint64())
	st := n.Stats()
	for _, x := range st.Topics {
		t.Bronze += x.Commits
	}

	for _, x := range st.Tables {
		t.Merges += x.Merges
		if x.Lag > 10 {
			t.Behind++
		}
	}

	for _, r := range st.Requests {
		t.Writes += r.Writes
		t.Reads += r.Reads
	}
	return t
}

// since returns the difference to before, with the current memory.
func (t totals) since(before totals) part {
	p := t.part
	p.Seconds = t.at.Sub(before.at).Seconds()
	p.CPU -= before.CPU
	p.Bronze -= before.Bronze
	p.Merges -= before.Merges
	p.Writes -= before.Writes
	p.Reads -= before.Reads
	return p
}

// resident returns the resident memory of this process, now and at most.
func resident() (now, most int64) {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, 0
	}

	for line := range strings.SplitSeq(string(text), "\n") {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}

		kb, _ := strconv.ParseInt(f[1], 10, 64)
		switch f[0] {
		case "VmRSS:":
			now = kb << 10
		case "VmHWM:":
			most = kb << 10
		}
	}

	return now, most
}
