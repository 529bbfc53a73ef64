package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/source/checkpoint"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/tableio"
)

const (
	bronzePath = "bronze/db"
	silverPath = "silver/db"
	goldPath   = "gold/total"
)

// world is a lake with one table of each layer. Its methods start the real writers, let them take one step, and stop them.
type world struct {
	objstore.Bucket
	t   *testing.T
	ctx context.Context
	// history makes silver a history table.
	history bool
}

// inWorld runs a test with a lake that has three rows, and an empty destination, on a simulated clock. It does so once for each
// order of listings.
func inWorld(t *testing.T, test func(t *testing.T, lake, destination *world)) {
	t.Helper()
	t.Parallel()
	storetest.InBothOrders(t, func(t *testing.T, _ objstore.Order) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(t, newWorld(t, "lake").grow(3), newWorld(t, "destination")) })
	})
}

// newWorld returns an empty lake with tiny pages. It lists in the order after which its test is named.
func newWorld(t *testing.T, name string) *world {
	order := objstore.ByteOrder
	if strings.HasSuffix(t.Name(), "/"+objstore.DirectoryOrder.String()) {
		order = objstore.DirectoryOrder
	}
	lake := mem.New(name)
	lake.SetListing(order, 3)
	return &world{Bucket: lake, t: t, ctx: t.Context()}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) config() *config.Sink {
	cfg, err := config.Parse(map[string]string{"name": "sink", "connector.class": config.LakehouseClass, "topics": "db"},
		config.Defaults{LakeURL: w.URL()}.ForTasks())
	w.must(err)
	if w.history {
		cfg.SilverSCDType = 2
	}
	return cfg
}

func (w *world) decoder() (connectors.Decoder, error) {
	cfg := w.config()
	return formats.Default().New(cfg.Format, cdc.OptionsOf(cfg))
}

// grow takes new rows through all layers, one at a time.
func (w *world) grow(n int) *world {
	for range n {
		w.insert()
		w.merge()
		w.publishState()
		w.compute()
	}
	return w
}

// insert appends a row to bronze, whose id is its offset, and stores the source's position.
func (w *world) insert() {
	tables := tableio.NewTables(nil)
	defer tables.Wait()

	committed := make(chan int64, 1)
	a := bronze.New(bronze.Options{
		Connector:   "sink",
		Topic:       "db",
		TopicID:     pipe.TopicID,
		Interval:    time.Hour,
		MaxBytes:    1 << 20,
		Bucket:      w,
		Path:        bronzePath,
		Tables:      tables,
		NewDecoder:  w.decoder,
		Due:         func(first time.Time) time.Time { return first },
		DeadLetters: deadletter.New(deadletter.Options{Connector: "sink", Bucket: w, Tables: tables}),
		Mirror:      func(_ string, next map[int32]int64) { committed <- next[0] },
	})

	var running sync.WaitGroup
	defer running.Wait()

	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()

	running.Go(func() { _ = a.Run(ctx) })
	p, err := a.Join(ctx, 0, 1)
	w.must(err)
	p.Begin(0)
	id := p.Next()
	r := connectors.Record{
		Topic:  "db",
		Offset: id,
		Key:    fmt.Appendf(nil, `{"id":%d}`, id),
		Value:  cdctest.Event{After: cdctest.ID(id), LSN: int(id) + 1}.Bytes(),
	}

	w.must(p.Add(ctx, kafka.Batch{Records: []connectors.Record{r}, Next: id + 1}))
	for <-committed <= id {
		continue
	}
	_, err = w.positions().Update(ctx, func(c *checkpoint.Checkpoint) error {
		c.Topics["db"] = []checkpoint.Bronze{{Sink: "sink", ID: w.open(bronzePath).Metadata.ID, End: id + 1}}
		return nil
	})
	w.must(err)
}

func (w *world) positions() checkpoint.Store { return checkpoint.Store{Lake: w, Source: "source"} }
func (w *world) states() consistent.Store    { return consistent.Store{Lake: w, Connector: "sink"} }

func (w *world) merge() {
	m, err := silver.Open(w.ctx, silver.Options{
		Bucket:    w,
		Path:      silverPath,
		Connector: "sink",
		Config:    w.config(),
		Epoch:     1,
		DeadLetters: func(_ context.Context, letters []connectors.DeadLetter) error {
			return fmt.Errorf("dead letters: %v", letters)
		},
	})

	w.must(err)
	defer func() { w.must(m.Close(w.ctx)) }()

	source := w.open(bronzePath)
	w.must(m.Follow(w.ctx, bronzePath, source.Metadata.ID, bronze.TopicNumbers(source), source.Version))
	if m.Progress(bronzePath) == source.Version {
		return
	}

	decoder, err := w.decoder()
	w.must(err)
	backlog, err := bronze.OpenBacklog(w.ctx, source.Table(), decoder,
		bronze.BacklogOptions{After: m.Progress(bronzePath), Upto: source.Version})
	w.must(err)
	defer backlog.Close()

	batch := silver.Batch{ProgressKey: bronzePath, Version: source.Version}
	for {
		changes, _, _, err := backlog.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		w.must(err)
		batch.Changes = append(batch.Changes, changes...)
	}

	_, err = m.Merge(w.ctx, []silver.Batch{batch})
	w.must(err)
	w.must(m.Flush(w.ctx))
}

func (w *world) publishState() {
	last, err := w.states().Newest(w.ctx)
	if err != nil {
		last = &consistent.Object{Connector: "sink"}
	}
	s := w.open(silverPath)
	state := consistent.State{Tables: map[string]consistent.Table{silverPath: {ID: s.Metadata.ID, Version: s.Version}}}
	w.must(w.states().Write(w.ctx, last.Next(state, nil)))
}

func (w *world) compute() {
	k, err := gold.New(gold.Options{Connector: "total", Lake: w, Path: goldPath, Query: "SELECT count(*) AS n FROM silver.db"})
	w.must(err)
	defer k.Close()
	_, err = k.Step(w.ctx)
	w.must(err)
}

func (w *world) compact(path string) {
	_, err := optimize.Run(w.ctx, w.open(path).Table(), optimize.Options{TargetSize: 1 << 20, MinSize: 1 << 20})
	w.must(err)
}

// expire compacts the tables, adds a row, and deletes all earlier versions.
func (w *world) expire() {
	w.compact(bronzePath)
	w.compact(silverPath)
	w.grow(1)

	for _, path := range []string{bronzePath, silverPath, goldPath} {
		s := w.open(path)
		_, err := s.Table().Checkpoint(w.ctx, s, delta.CheckpointOptions{})
		w.must(err)
		_, err = vacuum.Expire(w.ctx, s, delta.VersionLimit{Max: 1}, time.Now().Add(time.Hour))
		w.must(err)
	}
}

func (w *world) open(path string) *delta.Snapshot {
	w.t.Helper()
	t, err := delta.Open(w.ctx, w, path)
	w.must(err)
	return t.Cached()
}

// column returns the sorted values of a column.
func (w *world) column(s *delta.Snapshot, name string) (values []string) {
	w.t.Helper()
	for b, err := range rows.Scan(w.ctx, s, rows.Options{Columns: []string{name}, Parallel: 1}) {
		w.must(err)
		for i := range int(b.Record.NumRows()) {
			values = append(values, b.Record.Column(0).ValueStr(i))
		}
	}
	slices.Sort(values)
	return values
}

// wantRows checks the number of rows in bronze, in silver, and that gold has counted.
func (w *world) wantRows(inBronze, inSilver, inGold int) {
	w.t.Helper()
	got := fmt.Sprint(len(w.column(w.open(bronzePath), "offset")), len(w.column(w.open(silverPath), "id")), w.column(w.open(goldPath), "n"))
	if want := fmt.Sprint(inBronze, inSilver, []int{inGold}); got != want {
		w.t.Fatalf("bronze, silver and gold of %s have %s rows, want %s", w.URL(), got, want)
	}
}

func (w *world) contents(prefix string) map[string]string {
	all := map[string]string{}
	for info, err := range w.List(w.ctx, prefix, "") {
		w.must(err)
		data, err := w.Get(w.ctx, info.Key)
		w.must(err)
		all[info.Key] = string(data)
	}
	return all
}

// replace makes the objects with a prefix equal to those of another lake.
func (w *world) replace(prefix string, from *world) *world {
	w.remove(prefix)
	for key, data := range from.contents(prefix) {
		w.must(w.Put(w.ctx, key, []byte(data)))
	}
	return w
}

func (w *world) remove(prefix string) { w.must(lakefiles.DeleteAll(w.ctx, w, prefix, "")) }
func (w *world) clone() *world        { return newWorld(w.t, "clone").replace("", w) }

// fileOf returns the key of the data file that a version has added.
func (w *world) fileOf(path string, version int64) (key string) {
	for c, err := range w.open(path).Table().Commits(w.ctx, version, version) {
		w.must(err)
		key = path + "/" + c.Adds[0].Path
	}
	return key
}

func (w *world) backUp(from objstore.Bucket) Result {
	w.t.Helper()
	result, err := Run(w.ctx, from, w, nil)
	w.must(err)
	return result
}

func (w *world) wantError(err error, text string) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("got the error %v, want %q", err, text)
	}
}

// unlisted is a lake whose listings omit the keys with a prefix.
type unlisted struct {
	objstore.Bucket
	prefix string
}

func (u unlisted) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		for info, err := range u.Bucket.List(ctx, prefix, after) {
			if !strings.HasPrefix(info.Key, u.prefix) && !yield(info, err) {
				return
			}
		}
	}
}

// readOnly returns the lake as a bucket that fails the test if it is written to.
func (w *world) readOnly() objstore.Bucket {
	return storetest.Wrap(w).Before(storetest.Write|storetest.Delete, func(_ context.Context, r storetest.Request) error {
		w.t.Errorf("%s of %s was written", r.Key, w.URL())
		return objstore.ErrPermission
	})
}

// create adds an empty table of another program.
func (w *world) create(path string) {
	_, err := delta.Create(w.ctx, w, path, delta.CreateOptions{Schema: w.open(goldPath).Schema()})
	w.must(err)
}
