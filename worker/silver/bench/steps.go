package bench

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// The table has ten columns; a Debezium event for it is about 600 bytes.
var (
	rowShape = &connectors.Shape{
		Names: []string{"id", "customer_id", "status", "amount", "quantity", "note", "created_at", "updated_at", "flag", "ratio"},
		Types: []schema.Type{schema.Of(schema.Long), schema.Of(schema.Long), schema.Of(schema.String),
			schema.DecimalOf(12, 2), schema.Of(schema.Integer),
			schema.Of(schema.String), schema.Of(schema.TimestampNTZ), schema.Of(schema.Timestamp),
			schema.Of(schema.Boolean), schema.Of(schema.Double)},
	}
	keyShape  = &connectors.Shape{Names: []string{"id"}, Types: []schema.Type{schema.Of(schema.Long)}}
	rowSource = &connectors.Source{Connector: "postgresql", Name: "shop", DB: "shop", Schema: "public", Table: "orders"}
)

const (
	progressKey = "bronze/orders"
	started     = int64(1_790_000_000_000)
)

// change makes the n-th event of the stream, for a key.
func change(n, key int64, op connectors.Op) connectors.Change {
	pos := binary.BigEndian.AppendUint64(make([]byte, 0, 25), uint64(34359738368+n/4*96))
	pos = binary.BigEndian.AppendUint64(pos, uint64(34359738368+n*64))
	pos = binary.BigEndian.AppendUint64(pos, 0)
	x := uint64(n) * 0x9E3779B97F4A7C15
	return connectors.Change{
		Kind:       connectors.RowChange,
		Op:         op,
		Source:     rowSource,
		PosQuality: connectors.Exact,
		Position:   connectors.Position(append(pos, 2)),
		Record:     &connectors.Record{Topic: "shop.public.orders", Partition: int32(key & 3), Offset: n, TimestampMs: started + n/1000},
		Key:        connectors.Row{Shape: keyShape, Values: []connectors.Value{connectors.Int(schema.Long, key)}},
		SourceTsNs: started*1e6 + n*1000,
		After: connectors.Row{
			Shape: rowShape,
			Values: []connectors.Value{
				connectors.Int(schema.Long, key), connectors.Int(schema.Long, int64(x>>50)), connectors.Text([]string{"NEW", "PAID", "SENT"}[n%3]),
				connectors.Dec(string([]byte{byte(x >> 33 & 0x7f), byte(x >> 40)}), 2), connectors.Int(schema.Integer, n%50),
				connectors.Text("note of order " + strconv.FormatInt(n, 10) + ", delivered to the back door"),
				connectors.Int(schema.TimestampNTZ, started*1000+n),
				connectors.Int(schema.Timestamp, started*1000+n), connectors.Bool(n%2 == 0), connectors.Float(float64(x>>40) / 7),
			},
		},
	}
}

// counted counts the bytes that are written.
type counted struct {
	middleware.Wrapper
	n atomic.Int64
}

func (c *counted) count(_ context.Context, r middleware.Request, next func() error) error {
	c.n.Add(int64(len(r.Data)))
	return next()
}

func open(ctx context.Context, dir string) (*silver.Merger, *counted, error) {
	return openWith(ctx, dir, compact.Options{Manual: true})
}

func openWith(ctx context.Context, dir string, maintenance compact.Options) (*silver.Merger, *counted, error) {
	b, err := file.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	return openAs(ctx, b, dir, maintenance, func(*config.Sink) {})
}

func openAs(ctx context.Context, b objstore.Bucket, dir string, maintenance compact.Options,
	set func(*config.Sink)) (*silver.Merger, *counted, error) {
	c := &counted{}
	c.Bucket = middleware.Wrap(b, middleware.Writes, c.count)
	m, err := silver.Open(ctx, mergerOptions(c, dir, maintenance, set))
	return m, c, err
}

func mergerOptions(b objstore.Bucket, dir string, maintenance compact.Options, set func(*config.Sink)) silver.Options {
	conf := &config.Sink{
		Name:                     "bench",
		Format:                   "debezium",
		SilverMergeMode:          "deletion-vectors",
		SilverSCDType:            1,
		SilverDeleteMode:         "hard",
		SilverTruncateMode:       "apply",
		SilverCompatibility:      "widest",
		SilverTombstoneRetention: 7 * 24 * time.Hour,
		EvolveAdd:                "evolve",
		EvolveWiden:              "evolve",
		EvolveDrop:               "evolve",
		EvolveType:               "evolve",
	}

	set(conf)
	return silver.Options{
		Bucket:      b,
		Path:        "ours",
		Connector:   "bench",
		DataDir:     filepath.Join(dir, "cache"),
		IndexMemory: indexMemory(),
		Maintenance: maintenance,
		Config:      conf,
		DeadLetters: func(_ context.Context, l []connectors.DeadLetter) error {
			return fmt.Errorf("%d dead letters: %s", len(l), l[0].Reason)
		},
	}
}

// indexMemory returns the limit set by SLUICE_BENCH_INDEX_BYTES, for measuring an index that spills, or nil.
func indexMemory() func() int64 {
	n, err := strconv.ParseInt(os.Getenv("SLUICE_BENCH_INDEX_BYTES"), 10, 64)
	if err != nil {
		return nil
	}
	return func() int64 { return n }
}

// usage returns the CPU seconds and the peak resident memory in MB.
func usage() (cpu, rss float64) {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0, 0
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9, float64(u.Maxrss) / 1024
}

func runStep(ctx context.Context, args []string) error {
	if len(args) < 3 {
		return fmt.Errorf("%s needs a folder and a number of rows", args[0])
	}

	var nums [3]int
	for i, s := range args[2:min(len(args), 5)] {
		n, err := strconv.Atoi(s)
		if err != nil {
			return err
		}
		nums[i] = n
	}

	if err := os.MkdirAll(args[1], 0o755); err != nil {
		return err
	}

	var out Ours
	var err error
	switch args[0] {
	case "step=load":
		return load(ctx, args[1], nums[0])
	case "step=load-lines":
		return loadLines(ctx, args[1], int64(nums[0]))
	case "step=lines":
		out, err := lineMerges(ctx, args[1], int64(nums[0]), nums[1], nums[2])
		if err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(out)
	case "step=ours":
		profile := ""
		if len(args) > 5 {
			profile = args[5]
		}
		out, err = rounds(ctx, args[1], nums[0], nums[1], nums[2], profile)
	case "step=takeover":
		profile := ""
		if len(args) > 5 {
			profile = args[5]
		}
		out, err = takeOver(ctx, args[1], nums[0], nums[1], nums[2], profile)
	case "step=skew":
		profile := ""
		if len(args) > 5 {
			profile = args[5]
		}
		out, err := skewStep(ctx, args[1], nums, profile)
		if err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(out)
	case "step=sustained":
		return sustainedStep(ctx, args[1], nums, args[5:])
	default:
		err = fmt.Errorf("%s is no step", args[0])
	}

	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(out)
}

// load creates the table, in batches like those of a source snapshot, and a copy without deletion vectors.
func load(ctx context.Context, dir string, rows int) error {
	m, _, err := open(ctx, dir)
	if err != nil {
		return err
	}

	const batch = 200_000
	version := int64(0)
	in := make([]connectors.Change, 0, batch)
	for at := 0; at < rows; {
		in = in[:0]
		for ; at < rows && len(in) < batch; at++ {
			in = append(in, change(int64(at), int64(at)+1, connectors.Insert))
		}
		if _, err := m.Merge(ctx, []silver.Batch{{ProgressKey: progressKey, Version: version, Changes: in}}); err != nil {
			return err
		}
		version++
	}

	if _, err := maintain(ctx, m); err != nil {
		return err
	}
	if err := m.Close(ctx); err != nil {
		return err
	}
	return plain(ctx, dir)
}

func maintain(ctx context.Context, m *silver.Merger) (time.Duration, error) {
	began := time.Now()
	for {
		did, err := m.Maintain(ctx)
		if err != nil || !did {
			return time.Since(began), err
		}
	}
}

// plain creates a table without deletion vectors that shares the data files of ours.
func plain(ctx context.Context, dir string) error {
	b, err := file.Open(dir)
	if err != nil {
		return err
	}

	from, err := delta.Open(ctx, b, "ours")
	if err != nil {
		return err
	}
	to, err := delta.Create(ctx, b, "theirs", delta.CreateOptions{Schema: from.Cached().Schema()})
	if err != nil {
		return err
	}

	snap, err := to.Snapshot(ctx)
	if err != nil {
		return err
	}

	c := to.NewCommit(snap)
	for a := range from.Cached().Files() {
		if a.DeletionVector != nil {
			return errors.New("the loaded table has deletion vectors")
		}
		if err := os.Link(filepath.Join(dir, "ours", a.Path), filepath.Join(dir, "theirs", a.Path)); err != nil {
			return err
		}
		x := *a
		c.Append(x)
	}

	return c.Do(ctx).Err
}

// updates returns the changes of a round.
func updates(rows, n, round int) []connectors.Change {
	rng := rand.New(rand.NewPCG(uint64(round), 11))
	seen := make(map[int64]bool, n)
	out := make([]connectors.Change, 0, n)
	for len(out) < min(n, rows) {
		key := rng.Int64N(int64(rows)) + 1
		if !seen[key] {
			seen[key] = true
			out = append(out, change(int64(rows)+int64(round)*int64(n)+int64(len(out)), key, connectors.Update))
		}
	}

	return out
}

// rounds opens the table and merges.
func rounds(ctx context.Context, dir string, rows, n, count int, profile string) (Ours, error) {
	var out Ours
	cpu0, _ := usage()
	began := time.Now()
	m, c, err := open(ctx, dir)
	if err != nil {
		return out, err
	}

	cpu1, _ := usage()
	out.OpenSeconds, out.OpenCPU = time.Since(began).Seconds(), cpu1-cpu0
	version := m.Progress(progressKey)
	stop, err := profileTo(profile)
	if err != nil {
		return out, err
	}
	defer stop()

	known := map[string]bool{}
	for round := range count {
		in := updates(rows, n, round)
		version++
		batches := packBatches(version, in)
		bytes := c.n.Load()
		cpu, _ := usage()
		began := time.Now()
		res, err := m.Merge(ctx, batches)
		if err != nil {
			return out, err
		}

		after, _ := usage()
		out.Seconds = append(out.Seconds, time.Since(began).Seconds())
		out.CPU = append(out.CPU, after-cpu)
		out.Bytes = append(out.Bytes, c.n.Load()-bytes)
		if !res.Committed || res.Upserted != len(in) {
			return out, fmt.Errorf("round %d: %+v, want %d rows in a commit", round, res, len(in))
		}

		out.Versions = append(out.Versions, res.Version)
		parts, err := filepath.Glob(filepath.Join(dir, "ours", "part-*.parquet"))
		if err != nil {
			return out, err
		}

		for _, p := range parts {
			if !known[p] && strings.HasPrefix(filepath.Base(p), fmt.Sprintf("part-%020d-", res.Version)) {
				known[p] = true
				out.Parts = append(out.Parts, p)
			}
		}

		took, err := maintain(ctx, m)
		if err != nil {
			return out, err
		}
		out.MaintenanceSeconds += took.Seconds()
	}

	if len(out.Parts) != count {
		return out, fmt.Errorf("%d data files of %d rounds", len(out.Parts), count)
	}
	out.recordSizes(m.Stats())
	_, out.RSS = usage()
	return out, m.Close(ctx)
}

// recordSizes copies the sizes of the table and of its index.
func (o *Ours) recordSizes(s silver.Stats) {
	o.Rows = s.Rows
	o.IndexBytes = s.IndexBytes
	o.IndexDisk = s.IndexDisk
	o.Files = s.Files
}

// profileTo writes a CPU profile until stop is called; an empty name writes none.
func profileTo(name string) (stop func(), err error) {
	if name == "" {
		return func() {}, nil
	}

	f, err := os.Create(name)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}

	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}, nil
}

// takeOver opens the table as a new owner and merges one more round.
func takeOver(ctx context.Context, dir string, rows, n, round int, profile string) (Ours, error) {
	var out Ours
	stop, err := profileTo(profile)
	if err != nil {
		return out, err
	}
	defer stop()

	in := updates(rows, n, round)
	cpu0, _ := usage()
	began := time.Now()
	m, _, err := open(ctx, dir)
	if err != nil {
		return out, err
	}

	cpu1, _ := usage()
	out.OpenSeconds, out.OpenCPU = time.Since(began).Seconds(), cpu1-cpu0
	if _, err := m.Merge(ctx, []silver.Batch{{ProgressKey: progressKey, Version: m.Progress(progressKey) + 1, Changes: in}}); err != nil {
		return out, err
	}

	cpu2, rss := usage()
	out.FirstSeconds = time.Since(began).Seconds()
	out.FirstCPU = cpu2 - cpu0
	out.RSS = rss
	out.recordSizes(m.Stats())
	return out, m.Close(ctx)
}

// packBatches packs changes, as a partition task does before their merge begins.
func packBatches(version int64, changes []connectors.Change) (batches []silver.Batch) {
	for _, p := range packed.Of(changes) {
		batches = append(batches, silver.Batch{ProgressKey: progressKey, Version: version, Pack: p})
	}
	return batches
}
