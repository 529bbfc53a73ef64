package bench

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// This file has the steps of BenchmarkStoredRows, each of which runs in a process of its own.

// These are the kinds of tables whose merges read stored rows.
const (
	kindHistory = "history"
	// This history has only counters and other regular values, which compress much better in large pages.
	kindCounters = "counters"
	// In this kind, one row in documentEvery has a document of 2 kB. Only those rows are updated, and the updates omit the document.
	kindOmitted   = "omitted"
	documentEvery = 32
)

// storedStep loads a table if Updates is empty, and otherwise merges into it.
type storedStep struct {
	Kind, Dir string
	Rows      int
	Updates   []int  // of each round
	Remote    bool   // read the directory like an object store
	Profile   string // the file for a CPU profile of the rounds, if any
}

// storedRound is the cost of one merge.
type storedRound struct {
	Seconds, CPU, RSS float64
	Share             float64 // of the table's bytes that were read
	Requests          int64   // for data files
	Version           int64
}

// runStoredStep runs the step that a JSON object describes, and prints its rounds.
func runStoredStep(ctx context.Context, description string) error {
	var step storedStep
	if err := json.Unmarshal([]byte(description), &step); err != nil {
		return err
	}

	disk, err := file.Open(step.Dir)
	if err != nil {
		return err
	}

	reads := &readCounter{Bucket: disk, remote: step.Remote}
	if step.Remote {
		reads.Bucket = struct{ objstore.Bucket }{disk} // This hides ReadInto.
	}

	options := mergerOptions(cache.New(64<<20).Wrap(reads), step.Dir, compact.Options{Manual: true}, func(c *config.Sink) {
		if step.Kind != kindOmitted {
			c.SilverSCDType = 2
		}
	})

	m, err := silver.Open(ctx, options)
	if err != nil {
		return err
	}

	if len(step.Updates) == 0 {
		return errors.Join(step.load(ctx, m), m.Close(ctx))
	}
	return errors.Join(step.merge(ctx, m, reads), m.Close(ctx))
}

func (s storedStep) load(ctx context.Context, m *silver.Merger) error {
	const batch = 200_000
	changes := make([]connectors.Change, 0, min(batch, s.Rows))
	for from := 0; from < s.Rows; from += batch {
		changes = changes[:0]
		for n := from; n < min(from+batch, s.Rows); n++ {
			changes = append(changes, s.change(int64(n), int64(n)+1, connectors.Insert))
		}
		if _, err := m.Merge(ctx, packBatches(m.Progress(progressKey)+1, changes)); err != nil {
			return err
		}
	}

	if err := awaitRest(ctx, m); err != nil {
		return err
	}
	return plain(ctx, s.Dir)
}

func (s storedStep) merge(ctx context.Context, m *silver.Merger, reads *readCounter) error {
	table, err := delta.Open(ctx, reads, "ours")
	if err != nil {
		return err
	}

	stop, err := profileTo(s.Profile)
	if err != nil {
		return err
	}
	defer stop()

	var out struct{ Rounds []storedRound }
	events := int64(s.Rows)
	for _, count := range s.Updates {
		if err := awaitRest(ctx, m); err != nil {
			return err
		}

		batches := packBatches(m.Progress(progressKey)+1, s.updates(events, count))
		events += int64(count)

		reads.bytes.Store(0)
		reads.requests.Store(0)
		before, _ := usage()
		began := time.Now()
		result, err := m.Merge(ctx, batches)
		if err != nil {
			return err
		}

		after, rss := usage()
		out.Rounds = append(out.Rounds, storedRound{
			Seconds:  time.Since(began).Seconds(),
			CPU:      after - before,
			RSS:      rss,
			Share:    float64(reads.bytes.Load()) / float64(table.Cached().SizeBytes()),
			Requests: reads.requests.Load(),
			Version:  result.Version,
		})
	}

	return json.NewEncoder(os.Stdout).Encode(out)
}

// awaitRest maintains a table until the jobs of its key index have ended too, so that their CPU time does not count for a merge.
func awaitRest(ctx context.Context, m *silver.Merger) error {
	for {
		before, _ := usage()
		if _, err := maintain(ctx, m); err != nil {
			return err
		}

		time.Sleep(200 * time.Millisecond)
		if after, _ := usage(); after-before < 0.02 {
			return nil
		}
	}
}

// updates returns updates of different random rows. first is the number of the first event.
func (s storedStep) updates(first int64, count int) (changes []connectors.Change) {
	random := rand.New(rand.NewPCG(uint64(first), 11))
	seen := map[int64]bool{}
	for len(changes) < count {
		key := (random.Int64N(int64(s.Rows/documentEvery)) + 1) * documentEvery
		if !seen[key] {
			seen[key] = true
			changes = append(changes, s.change(first+int64(len(changes)), key, connectors.Update))
		}
	}

	return changes
}

var documentShape = &connectors.Shape{
	Names: append(slices.Clone(rowShape.Names), "document"),
	Types: append(slices.Clone(rowShape.Types), schema.Of(schema.String)),
}

func (s storedStep) change(n, key int64, op connectors.Op) connectors.Change {
	c := change(n, key, op)
	if s.Kind != kindCounters {
		randomize(&c, n)
	}
	if s.Kind != kindOmitted {
		return c
	}

	value := connectors.NullValue()
	if op == connectors.Update {
		value = connectors.UnavailableValue()
	} else if key%documentEvery == 0 {
		value = connectors.Text(document(key))
	}

	c.After = connectors.Row{Shape: documentShape, Values: append(c.After.Values, value)}
	return c
}

// randomize gives the nth change a random customer, amount, quantity and ratio, and times at irregular intervals.
func randomize(c *connectors.Change, n int64) {
	random := rand.New(rand.NewPCG(uint64(n), 13))
	micros := (started+n)*1000 + random.Int64N(1000)
	c.SourceTsNs = micros * 1000

	set := func(column string, v connectors.Value) { c.After.Values[slices.Index(rowShape.Names, column)] = v }
	set("customer_id", connectors.Int(schema.Long, random.Int64N(1_000_000)))
	set("amount", connectors.Dec(string([]byte{byte(random.IntN(128)), byte(random.IntN(256))}), 2))
	set("quantity", connectors.Int(schema.Integer, random.Int64N(50)))
	set("ratio", connectors.Float(random.Float64()))
	set("created_at", connectors.Int(schema.TimestampNTZ, micros))
	set("updated_at", connectors.Int(schema.Timestamp, micros))
}

// document returns a JSON array of the lines of an order.
func document(key int64) string {
	random := rand.New(rand.NewPCG(uint64(key), 12))
	text := []byte("[")
	for len(text) < 2048 {
		text = strconv.AppendUint(append(text, `{"article":"`...), random.Uint64(), 16)
		text = strconv.AppendInt(append(text, `","quantity":`...), random.Int64N(20), 10)
		text = strconv.AppendInt(append(text, `,"cents":`...), random.Int64N(100_000), 10)
		text = append(text, "},"...)
	}
	return string(text[:len(text)-1]) + "]"
}

// readCounter counts the reads of data files.
type readCounter struct {
	middleware.Wrapper
	remote          bool
	bytes, requests atomic.Int64
}

func (c *readCounter) URL() string {
	if c.remote {
		return "remote-" + c.Bucket.URL()
	}
	return c.Bucket.URL()
}

func (c *readCounter) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := c.Bucket.Get(ctx, key)
	c.count(key, data)
	return data, err
}

func (c *readCounter) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := c.Bucket.ReadRange(ctx, key, offset, length)
	c.count(key, data)
	return data, err
}

func (c *readCounter) ReadLocal(ctx context.Context, key string, p []byte, offset int64) (n int, err error) {
	n, err = c.Wrapper.ReadLocal(ctx, key, p, offset)
	c.count(key, p[:n])
	return n, err
}

func (c *readCounter) count(key string, data []byte) {
	if strings.HasSuffix(key, ".parquet") {
		c.bytes.Add(int64(len(data)))
		c.requests.Add(1)
	}
}
