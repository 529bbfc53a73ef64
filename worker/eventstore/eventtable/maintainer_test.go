package eventtable

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const topic = "events.crm"

// log is the log of a store by partition, including records of other writers and of former owners.
type log struct {
	parts    [][]connectors.Record
	versions map[string]int64
	want     map[string]int // valid events by id
	rng      *rand.Rand
}

func newLog(partitions int) *log {
	return &log{
		parts:    make([][]connectors.Record, partitions),
		versions: map[string]int64{},
		want:     map[string]int{},
		rng:      rand.New(rand.NewPCG(1, 2)),
	}
}

func (l *log) add(p int, r connectors.Record) {
	r.Topic = topic
	r.Partition = int32(p)
	r.Offset = int64(len(l.parts[p]))
	r.TimestampMs = 1_790_000_000_000
	l.parts[p] = append(l.parts[p], r)
}

// event returns the record of the next event of an aggregate, for an offset.
func (l *log) event(t testing.TB, aggregateType, id string, at int) (connectors.Record, string) {
	t.Helper()
	key := eventmodel.Key(aggregateType, id)
	n := l.versions[key] + 1
	e := eventmodel.Event{
		ID:            fmt.Sprintf("%s#%d", key, n),
		Type:          "Changed",
		AggregateType: aggregateType,
		AggregateID:   id,
		Version:       n,
		Data:          json.RawMessage(fmt.Sprintf(`{"n":%d,"text":"%d"}`, n, n)),
		CreatedAt:     time.UnixMicro(1_790_000_000_000_000 + n).UTC(),
	}

	value, err := e.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return connectors.Record{
		Key:     []byte(key),
		Value:   value,
		Headers: []connectors.Header{{Key: eventmodel.HeaderAt, Value: fmt.Append(nil, at)}},
	}, e.ID
}

// grow writes n records to each partition: events, and now and then a barrier, a void record or one of a stranger.
func (l *log) grow(t testing.TB, n, aggregates int) {
	for p := range l.parts {
		for range n {
			aggregateType, id := "customer", fmt.Sprintf("%d-%04d", p, l.rng.IntN(aggregates))
			if l.rng.IntN(4) == 0 {
				aggregateType = "order"
			}

			at := len(l.parts[p])
			r, name := l.event(t, aggregateType, id, at)
			switch l.rng.IntN(20) {
			case 0:
				r = connectors.Record{}
			case 1:
				r.Headers[0].Value = fmt.Append(nil, at+1)
			case 2:
				r.Headers = nil
			default:
				l.versions[string(r.Key)]++
				l.want[name]++
			}

			l.add(p, r)
		}
	}
}

// world is a lake with bronze.
type world struct {
	t      testing.TB
	l      *log
	lake   *mem.Bucket
	tables *tableio.Tables
	id     string // of the topic
}

// toBronze appends the records that bronze does not have yet.
func (w *world) toBronze() {
	w.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	a := bronze.New(bronze.Options{
		Connector:  "crm",
		Topic:      topic,
		TopicID:    w.id,
		Interval:   time.Minute,
		MaxBytes:   1 << 20,
		Bucket:     w.lake,
		Path:       "bronze/" + topic,
		Tables:     w.tables,
		NewDecoder: func() (connectors.Decoder, error) { return events.New(cdc.Options{}) },
	})

	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()

	for id, recs := range w.l.parts {
		p, err := a.Join(ctx, int32(id), 1)
		if err != nil {
			w.t.Fatal(err)
		}

		p.Begin(0)
		if err := p.Add(ctx, kafka.Batch{Records: recs[p.Next():], Next: int64(len(recs))}); err != nil {
			w.t.Fatal(err)
		}
		if err := p.Leave(ctx); err != nil {
			w.t.Fatal(err)
		}
	}

	stop()
	if err := <-ended; err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) maintainer(maxBytes int64) *Maintainer {
	w.t.Helper()
	k, err := New(Options{
		Connector: "crm",
		Topic:     topic,
		Bucket:    w.lake,
		Path:      "events/crm",
		Bronze:    "bronze/" + topic,
		Tables:    w.tables,
		MaxBytes:  maxBytes,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return k
}

func (w *world) step(k *Maintainer) int64 {
	w.t.Helper()
	n, err := k.Step(context.Background())
	if err != nil {
		w.t.Fatal(err)
	}
	return n
}

func (w *world) table() *delta.Table {
	w.t.Helper()
	t, err := w.tables.Open(context.Background(), w.lake, "events/crm")
	if err != nil {
		w.t.Fatal(err)
	}
	return t
}

// check compares the table with the log.
func (w *world) check() {
	w.t.Helper()
	got := map[string]int{}
	for r, err := range rowsOf(context.Background(), w.table().Cached(), rows.Options{}) {
		if err != nil {
			w.t.Fatal(err)
		}
		got[r[events.ColEventID].Str]++
	}

	if !maps.Equal(got, w.l.want) {
		w.t.Fatalf("the table has %d different events, the store %d", len(got), len(w.l.want))
	}
	if r, err := Verify(context.Background(), w.table().Cached()); err != nil || r.Events != int64(len(got)) ||
		r.Doubled+r.Beyond+r.Incomplete != 0 {
		w.t.Fatalf("verify finds %+v, %v", r, err)
	}
}

// What is doubled or missing is found.
func TestVerify(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.l.grow(t, 40, 3)
	w.toBronze()
	w.step(w.maintainer(0))
	ctx, table := t.Context(), w.table()
	files := slices.Collect(table.Cached().Files())
	c := table.NewCommit(table.Cached())
	again := *files[0]
	again.Path += "-again"

	text, err := w.lake.Get(ctx, "events/crm/"+files[0].Path)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.lake.Put(ctx, "events/crm/"+again.Path, text); err != nil {
		t.Fatal(err)
	}

	c.Append(again)
	if out := c.Do(ctx); out.Kind != delta.Committed {
		t.Fatal(out.Err)
	}
	n, _ := files[0].NumRecords()
	if r, err := Verify(ctx, w.table().Cached()); err != nil || r.Doubled != n || r.Incomplete != 0 {
		t.Errorf("with %d events twice: %+v, %v", n, r, err)
	}
}

// TestVerifyMissesEvents checks that verification finds a commit whose files have disappeared from the log, whether or
// not there are later events of the same aggregates.
func TestVerifyMissesEvents(t *testing.T) {
	t.Parallel()
	for _, lost := range []int64{1, 3} {
		w := newWorld(t, 2)
		k := w.maintainer(0)
		for range 3 {
			w.l.grow(t, 40, 3)
			w.toBronze()
			w.step(k)
		}

		ctx, key := t.Context(), fmt.Sprintf("events/crm/_delta_log/%020d.json", lost)
		text, err := w.lake.Get(ctx, key)
		if err != nil {
			t.Fatal(err)
		}
		kept := slices.DeleteFunc(strings.SplitAfter(string(text), "\n"), func(line string) bool { return strings.HasPrefix(line, `{"add"`) })
		if err := w.lake.Put(ctx, key, []byte(strings.Join(kept, ""))); err != nil {
			t.Fatal(err)
		}

		table, err := delta.Open(ctx, w.lake, "events/crm")
		if err != nil {
			t.Fatal(err)
		}
		if r, err := Verify(ctx, table.Cached()); err != nil || r.Incomplete == 0 || r.Doubled+r.Beyond > 0 || r.Bronze == "" {
			t.Errorf("without the events of version %d: %+v, %v", lost, r, err)
		}
	}
}

func newWorld(t testing.TB, partitions int) *world {
	return &world{t: t, l: newLog(partitions), lake: mem.New("lake"), tables: tableio.NewTables(nil), id: "AAAAAAAAAAAAAAAAAAAAAQ"}
}

// With two nodes, restarts, compaction of both tables, and events split into files at arbitrary positions, the table
// has each event exactly once.
func TestEachEventOnce(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, 3)
	here := w.maintainer(0)
	if w.step(here) != 0 {
		t.Error("events without a bronze table")
	}
	there := w.maintainer(20 << 10)
	there.o.Tables, there.o.MaxCommit = tableio.NewTables(nil), 4<<10 // of another node

	for round := range 40 {
		w.l.grow(t, 1+w.l.rng.IntN(40), 30)
		w.toBronze()

		switch w.l.rng.IntN(5) {
		case 0:
			here = w.maintainer(20 << 10)
		case 1:
			w.step(there)
		case 2:
			if table, err := w.tables.Open(ctx, w.lake, "bronze/"+topic); err != nil {
				t.Fatal(err)
			} else if _, err := bronze.Compact(ctx, table); err != nil {
				t.Fatal(err)
			}
		}

		w.step(here)
		if _, err := Compact(ctx, w.table()); err != nil {
			t.Fatal(err)
		}
		if round%10 == 9 {
			w.check()
		}
	}

	if n := w.step(here) + w.step(there); n != 0 {
		t.Errorf("%d events were appended again", n)
	}
	s := w.table().Cached()
	if at := bronze.Offsets(s, "crm", topic); at[0] != int64(len(w.l.parts[0])) {
		t.Errorf("the table's progress is %v", at)
	}

	for key, n := range w.l.versions {
		aggregateType, id, _ := eventmodel.ParseKey(key)
		got, err := eventsOf(ctx, s, aggregateType, id, 1, math.MaxInt64)
		if err != nil || int64(len(got)) != n || (n > 0 && got[n-1].Version != n) {
			t.Fatalf("%s has %d events, and %d came (%v)", key, n, len(got), err)
		}
	}
}

// overtaken is a lake in which something else happens just before the first commit.
type overtaken struct {
	objstore.Bucket
	once  sync.Once
	first func()
}

func (b *overtaken) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "_delta_log/") {
		b.once.Do(b.first)
	}
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

// The other node may have read an older version of bronze, so the loser cannot tell how current the table is.
func TestALostCommitDoesNotCountAsHavingSeenBronze(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	winner := w.maintainer(0)
	w.l.grow(t, 20, 5)
	w.toBronze()
	w.step(winner)

	w.l.grow(t, 20, 5)
	w.toBronze()
	loser := w.maintainer(0)
	loser.o.Tables = tableio.NewTables(nil)
	loser.o.Bucket = &overtaken{Bucket: w.lake, first: func() { w.step(winner) }}

	w.step(loser)
	if version := loser.SeenVersion(); version != -1 {
		t.Errorf("the loser has seen version %d of bronze", version)
	}

	w.step(loser)
	if got, want := loser.SeenVersion(), winner.SeenVersion(); got != want || got < 1 {
		t.Errorf("after another step, the loser has seen version %d, and the winner %d", got, want)
	}
	w.check()
}

// A rebuilt bronze table does not lead to duplicate events, and a recreated topic is reported.
func TestBronzeRecreated(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, 2)
	w.l.grow(t, 50, 10)
	w.toBronze()
	k := w.maintainer(0)
	w.step(k)
	empty := func() {
		for o, err := range w.lake.List(ctx, "bronze/", "") {
			if err != nil {
				t.Fatal(err)
			}
			if err := w.lake.Delete(ctx, o.Key); err != nil {
				t.Fatal(err)
			}
		}
	}

	empty()
	w.l.grow(t, 50, 10)
	w.toBronze()
	w.step(k)
	w.check()

	empty()
	w.id = "BAAAAAAAAAAAAAAAAAAAAQ"
	w.toBronze()
	if _, err := k.Step(ctx); err == nil || tableio.Transient(err) || !strings.Contains(err.Error(), "events.path") {
		t.Errorf("events of another topic: %v", err)
	}
}

// A backlog is written in commits of limited size. An interrupted pass continues where it was.
func TestBacklogIsSeveralCommits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	for range 30 {
		w.l.grow(t, 20, 30)
		w.toBronze()
	}

	k := w.maintainer(0)
	k.o.MaxCommit = 20 << 10
	ctx, cancel := context.WithCancel(t.Context())
	commits := 0
	k.o.Bucket = storetest.Wrap(w.lake).Before(storetest.PutIfAbsent, func(ctx context.Context, _ storetest.Request) error {
		commits++
		if commits > 4 {
			cancel()
		}
		return ctx.Err()
	})

	if _, err := k.Step(ctx); err == nil {
		t.Error("nothing cut the pass off")
	}

	part := w.table().Cached()
	if n, _ := part.NumRecords(); n == 0 || n >= int64(len(w.l.want)) {
		t.Fatalf("%d of %d events are there after a pass that was cut off", n, len(w.l.want))
	}

	k = w.maintainer(0)
	k.o.MaxCommit = 20 << 10
	w.step(k)
	w.check()
	if v := w.table().Cached().Version; v < part.Version+3 {
		t.Errorf("the rest came in %d commits", v-part.Version)
	}
}

// The events of one aggregate are in few files, however many commits brought them.
func TestAnAggregateIsInFewFiles(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, 1)

	k := w.maintainer(0)
	for range 60 {
		w.l.grow(t, 20, 200)
		w.toBronze()
		w.step(k)

		for did := true; did; {
			var err error
			did, err = Compact(ctx, w.table())
			if err != nil {
				t.Fatal(err)
			}
		}
	}

	w.check()
	s := w.table().Cached()
	if s.NumFiles() > 2*(fanout-1) { // two types, and all is small
		t.Errorf("%d files", s.NumFiles())
	}

	for f := range s.Files() {
		if !strings.HasPrefix(f.Path, "aggregate_type=") {
			t.Errorf("a file exists at %s", f.Path)
		}
	}

	if got := expect.Must(eventsOf(ctx, s, "customer", "0-0007", 2, 2)); len(got) != 2 || got[0].Version != 2 ||
		string(got[0].Data) != `{"n":2,"text":"2"}` {
		t.Errorf("events 2 and 3: %+v", got)
	}
}

// A run that is larger than a file is split into files that do not overlap.
func TestRunsOfSeveralFiles(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.l.grow(t, 300, 50)
	w.toBronze()
	w.step(w.maintainer(0))

	s := w.table().Cached()
	for name, runs := range runsOf(s) {
		m := merge(context.Background(), s, runs)
		files, err := writeRun(context.Background(), s, name, 40, m.next)
		m.close()
		if err != nil || int64(len(files)) != (m.gave+39)/40 ||
			!slices.IsSortedFunc(files, func(a, b delta.Add) int { return strings.Compare(a.Path, b.Path) }) {
			t.Errorf("%d rows became %d files (%v)", m.gave, len(files), err)
		}
	}
}

// Errors of the store that leave the outcome of a commit open neither lose nor duplicate events.
func TestStoreThatFails(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for seed := range uint64(6) {
		w := newWorld(t, 2)
		broken := faultstore.Wrap(w.lake, faultstore.Options{
			Seed:        seed,
			Unavailable: 0.02,
			LostAnswer:  0.05,
			LostWrite:   0.05,
			Late:        0.03,
			Truncated:   0.01,
			Lag:         time.Millisecond,
		})

		k := w.maintainer(20 << 10)
		k.o.Bucket = broken
		k.o.Tables = tableio.NewTables(nil)
		k.o.MaxCommit = 1 << 10

		failed := 0
		for range 15 {
			w.l.grow(t, 20, 10)
			w.toBronze()

			for {
				_, err := k.Step(ctx)
				if err == nil {
					break
				}
				failed++
				if !tableio.Transient(err) || failed > 1000 {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}

			if table := k.o.Tables.Opened(broken, "events/crm"); table != nil {
				_, _ = Compact(ctx, table) // a failed compaction is repeated with the next events
			}
		}

		broken.Settle()
		if len(broken.Faults()) == 0 {
			t.Errorf("seed %d: nothing failed", seed)
		}
		k.o.Tables.Wait()
		k = w.maintainer(0)
		w.step(k)
		w.check()
	}
}
