package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/tableio"
)

// restingNode is a Node and a cluster without connectors.
type restingNode struct {
	class.Cluster
	lake objstore.Bucket
	cfg  *config.Sink
}

func (n restingNode) Lakes(context.Context) []objstore.Bucket { return []objstore.Bucket{n.lake} }

func (restingNode) Writers(context.Context, objstore.Bucket) ([]cluster.Connector, error) {
	return nil, nil
}

func (restingNode) Connector(string) (cluster.Connector, error) {
	return cluster.Connector{}, cluster.ErrNotFound
}

func (n restingNode) Reading(*delta.Snapshot) (*config.Sink, connectors.Decoder, error) {
	dec, err := n.decoder()
	return n.cfg, dec, err
}

func (n restingNode) decoder() (connectors.Decoder, error) {
	return formats.Default().New(n.cfg.Format, cdc.OptionsOf(n.cfg))
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// eventsPerKey is how often each row of the benchmark changes.
const eventsPerKey = 10

// BenchmarkErase erases 1 000 keys, whose events are spread over all files, from SLUICE_BENCH_EVENTS events.
func BenchmarkErase(b *testing.B) {
	events, err := strconv.Atoi(cmp.Or(os.Getenv("SLUICE_BENCH_EVENTS"), "100000"))
	must(b, err)

	for b.Loop() {
		lake, err := file.Open(b.TempDir())
		must(b, err)
		n := restingNode{lake: lake}
		n.cfg, err = config.Parse(map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "db"},
			config.Defaults{LakeURL: lake.URL()}.ForTasks())
		must(b, err)
		raw := n.fill(b, events)
		table := n.merge(b, raw)
		var keys []map[string]string
		for id := 0; id < events/eventsPerKey; id += max(events/eventsPerKey/1000, 1) {
			keys = append(keys, map[string]string{"id": strconv.Itoa(id)})
		}

		pass := func(columns []string) time.Duration {
			began := time.Now()
			for _, err := range rows.Scan(b.Context(), raw.Cached(), rows.Options{Columns: columns, Parallel: 1, Reuse: true}) {
				must(b, err)
			}
			return time.Since(began)
		}

		keyPass := pass([]string{"kafka_key"})
		fullPass := pass(nil)
		files := raw.Cached().NumFiles()
		size := raw.Cached().SizeBytes()

		debug.FreeOSMemory()
		peak := watchMemory()
		began := time.Now()
		last, took := began, map[string]time.Duration{}
		e := New(Options{
			Node:    n,
			Cluster: n,
			NodeID:  "n",
			Log:     slog.New(slog.DiscardHandler),
			Crash: func(phase string) {
				took[strings.TrimPrefix(phase, "erase-")], last = time.Since(last), time.Now()
			},
		})

		r, err := e.Request(b.Context(), table.Cached(), keys, "")
		must(b, err)
		_, err = e.runDue(b.Context(), lake)
		must(b, err)
		total, most := time.Since(began), peak()
		r, err = ReadReceipt(b.Context(), lake, r.ID)
		must(b, err)
		if r.State != Done || r.Records != len(keys)*eventsPerKey || r.Tables[1].Rows != int64(len(keys)) {
			b.Fatalf("%+v", r)
		}

		b.Logf("FIGURE %d keys from %d events in %d files of %d MB: %.1f s, peak memory %d MB", len(keys), events, files, size>>20,
			total.Seconds(), most>>20)
		b.Logf("FIGURE search %.1f s, rewriting bronze %.1f s, silver %.1f s", took["found"].Seconds(), took["rewritten"].Seconds(),
			(took["fenced"] + took["silver"]).Seconds())
		b.Logf("FIGURE one pass over the key column %.2f s, over all columns %.2f s", keyPass.Seconds(), fullPass.Seconds())
		must(b, lake.Close())
	}
}

// fill appends the events to bronze.
func (n restingNode) fill(b *testing.B, events int) *delta.Table {
	tables := tableio.NewTables(nil)
	a := bronze.New(bronze.Options{
		Connector:  "c",
		Topic:      "db",
		Interval:   time.Hour,
		MaxBytes:   64 << 20,
		Bucket:     n.lake,
		Path:       "bronze/db",
		Tables:     tables,
		NewDecoder: n.decoder,
	})

	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })
	defer func() { stop(); running.Wait(); tables.Wait() }()

	p, err := a.Join(ctx, 0, 1)
	must(b, err)
	p.Begin(0)

	var batch kafka.Batch
	for i := range events {
		id := i * 7919 % (events / eventsPerKey)
		batch.Records = append(batch.Records, connectors.Record{
			Topic:       "db",
			Offset:      int64(i),
			TimestampMs: int64(i),
			Key:         fmt.Appendf(nil, `{"id":%d}`, id),
			Value: fmt.Appendf(nil, `{"op":"u","before":null,"after":{"id":%d,"name":"person %[1]d",`+
				`"email":"p%x@example.org","visits":%d},"source":{"connector":"mysql","name":"s","db":"d","table":"t","ts_ms":%d,`+
				`"file":"b.000001","pos":%[4]d,"row":0}}`, id, i*2654435761, i, i+1),
		})

		batch.Next = int64(i + 1)
		if len(batch.Records) == 4096 || i == events-1 {
			must(b, p.Add(ctx, batch))
			batch = kafka.Batch{}
		}
	}

	must(b, p.Leave(ctx))
	return tables.Opened(n.lake, "bronze/db")
}

// merge merges bronze into silver.
func (n restingNode) merge(b *testing.B, raw *delta.Table) *delta.Table {
	ctx := b.Context()
	m, err := silver.Open(ctx, silver.Options{Bucket: n.lake, Path: "silver/db", Connector: "c", Config: n.cfg})
	must(b, err)
	dec, err := n.decoder()
	must(b, err)
	backlog, err := bronze.Since(ctx, nil, raw.Cached(), dec)
	must(b, err)
	defer backlog.Close()

	var batches []silver.Batch
	for end := false; !end; {
		changes, _, row, err := backlog.Next()
		end = errors.Is(err, io.EOF)
		if end {
			batches, err = append(batches, silver.Batch{ProgressKey: "bronze/db", Version: raw.Cached().Version}), nil
		} else {
			batches = append(batches, silver.Batch{ProgressKey: "bronze/db#rows", Version: row, Changes: changes})
		}

		must(b, err)
		if end || len(batches) == 64 {
			_, err = m.Merge(ctx, batches)
			must(b, err)
			batches = nil
		}
	}

	must(b, m.Close(ctx))
	t, err := delta.Open(ctx, n.lake, "silver/db")
	must(b, err)
	return t
}

// watchMemory returns a function that ends the watch, and returns the most memory that the process has held since.
func watchMemory() func() uint64 {
	stop, most := make(chan struct{}), make(chan uint64)
	go func() {
		samples, peak := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}, uint64(0)
		for {
			metrics.Read(samples)
			peak = max(peak, samples[0].Value.Uint64()-samples[1].Value.Uint64())
			select {
			case <-stop:
				most <- peak
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	return func() uint64 { close(stop); return <-most }
}
