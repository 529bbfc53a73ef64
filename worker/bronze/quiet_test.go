package bronze

import (
	"context"
	"runtime"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// TestFewRowsTakeFewBytes: a file of one row does not cost columns of thousands.
func TestFewRowsTakeFewBytes(t *testing.T) {
	schema, err := columnar.ArrowSchema(bronzeSchema)
	if err != nil {
		t.Fatal(err)
	}

	r := &rows{}
	b := columnar.NewBuilder(storedSchema)
	r.add(b, row{record: &connectors.Record{Topic: "topic", Value: []byte("x")}})
	r.seal(b)

	cost := func(longest int) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 20 {
			if rec := newRowWriter(schema, "connector", "topic", longest).record(r, 1, time.Now()); rec.NumRows() != 1 {
				t.Fatalf("%d rows", rec.NumRows())
			}
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := cost(1), cost(4*windowRows); few > many/4 {
		t.Errorf("a row takes %d bytes, where a window of %d takes %d", few/20, 4*windowRows, many/20)
	}
}

// TestChunksWaitForTheirTurn: a chunk is committed when it is due, and at once where it is full or its partition leaves.
func TestChunksWaitForTheirTurn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		due  time.Duration
		most int64
		want bool
	}{"due": {due: 0, most: 1 << 20, want: true}, "full": {due: time.Hour, most: 100, want: true}, "waits": {due: time.Hour, most: 1 << 20}} {
		l := makeLog(1, 20)
		o := options(mem.New("lake"), l)
		o.MaxBytes = c.most
		o.Due = func(first time.Time) time.Time { return first.Add(c.due) }
		a := New(o)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		part, err := a.Join(ctx, 0, 1)
		if err != nil {
			t.Fatal(err)
		}

		part.Begin(0)
		if err := part.Add(ctx, l.from(0, 0, 1000)); err != nil {
			t.Fatal(err)
		}

		for end := time.Now().Add(time.Minute); c.want && a.Stats().Commits == 0 && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}

		if !c.want {
			time.Sleep(20 * time.Millisecond)
		}
		if got := a.Stats().Commits > 0; got != c.want {
			t.Errorf("%s: committed %t, want %t", name, got, c.want)
		}
		if err := part.Leave(ctx); err != nil || part.Committed() != l.end(0) {
			t.Errorf("%s: a partition left and is committed to %d of %d: %v", name, part.Committed(), l.end(0), err)
		}

		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
}

// TestNewTableIsNotAReplacement: a partition that is busy with its first commit while Notice looks does not start again.
func TestNewTableIsNotAReplacement(t *testing.T) {
	t.Parallel()
	a := New(options(mem.New("lake"), makeLog(1, 1)))
	p, err := a.Join(t.Context(), 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	p.mu.Lock()
	noticed := make(chan struct{})
	go func() { defer close(noticed); a.Notice() }()
	time.Sleep(10 * time.Millisecond) // it waits for the partition
	table, err := a.opts.Tables.OpenOrCreate(t.Context(), a.opts.Bucket, a.opts.Path, a.createOptions())
	if err != nil {
		t.Fatal(err)
	}

	p.setTableID(table.Cached().Metadata.ID)
	p.mu.Unlock()
	<-noticed
	if err := context.Cause(p.Context()); err != nil {
		t.Errorf("the partition starts again: %v", err)
	}
}

func TestAnOrdinaryDecoderGetsTheWholeValue(t *testing.T) {
	t.Parallel()
	a := New(Options{Connector: "c", Topic: "t", Bucket: mem.New("lake"), MaxBytes: 1 << 30})
	dec, _ := newText()
	p := &Partition{appender: a, decoder: dec, builder: columnar.NewBuilder(storedSchema)}
	guard, err := a.bans.NewGuard(t.Context(), p.decode)
	if err != nil {
		t.Fatal(err)
	}
	p.guard = guard

	rec := &connectors.Record{Topic: "t", ValuePrefix: "shared ", Value: []byte("own")}
	add := func() error { return p.addOne(&buffer{partition: p, rows: &rows{}}, rec) }
	if err := guard.Resolve(t.Context(), add()); err != nil { // The first record of a table makes the guard read the lake's bans.
		t.Fatal(err)
	}
	if err := add(); err != nil {
		t.Fatal(err)
	}
	if rec := p.scratch[0].Record; rec.ValuePrefix != "" || string(rec.Value) != "shared own" {
		t.Errorf("the decoder has got %+v", rec)
	}
}

// Between two chunks a partition holds no memory for rows, since no budget would count that.
func TestSealedRowsLeaveNoMemoryInTheirBuilder(t *testing.T) {
	const partitions, rowBytes = 100, 256 << 10
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}

	record := &connectors.Record{Topic: "topic", Value: make([]byte, rowBytes)}
	builders := make([]*columnar.Builder, partitions)
	before := live()
	for i := range builders {
		builders[i] = columnar.NewBuilder(storedSchema)
		r := &rows{}
		r.add(builders[i], row{record: record})
		r.seal(builders[i])
	}

	if each := (live() - before) / partitions; each > rowBytes/2 {
		t.Errorf("each builder holds %d bytes", each)
	}
	runtime.KeepAlive(builders)
}
