package bronze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/tableio"
)

const (
	testTopic    = "shop.t"
	testPath     = "bronze/t"
	testInterval = 10 * time.Second
)

// simulate runs a test in simulated time, with an empty lake.
func simulate(t *testing.T, test func(t *testing.T, lake objstore.Bucket)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, mem.New("lake")) })
}

// pass lets simulated time pass.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// hookedLake names the requests to a lake by what they mean to an Appender.
type hookedLake struct{ *storetest.Bucket }

var verbs = map[storetest.Op]string{
	storetest.Get:         "read",
	storetest.Put:         "upload",
	storetest.PutIfAbsent: "commit",
	storetest.Delete:      "delete",
}

// intercept lets hook decide what becomes of each request, which do executes. nil removes the hook.
func (l hookedLake) intercept(hook func(verb, key string, do func() error) error) {
	l.Around(storetest.Any, func(_ context.Context, r storetest.Request, do func() error) error {
		if hook == nil || verbs[r.Op] == "" {
			return do()
		}
		return hook(verbs[r.Op], r.Key, do)
	})
}

// refuse makes the requests with a verb fail.
func (l hookedLake) refuse(refused string, err error) {
	l.intercept(func(verb, _ string, do func() error) error {
		if verb == refused {
			return err
		}
		return do()
	})
}

// node is a running Appender. It records what the Appender announces. Its methods wait until nothing more happens at the present time.
type node struct {
	*Appender
	t      *testing.T
	lake   hookedLake
	memory *kafka.Budget
	stop   func() error

	mu         sync.Mutex
	announced  []string
	letterErr  error // the answer to dead letters
	unfollowed bool  // nobody wants the changes
}

func startNode(t *testing.T, lake objstore.Bucket, changes ...func(*Options)) *node {
	n := &node{t: t, lake: hookedLake{storetest.Wrap(lake)}}
	o := Options{
		Connector:   "c",
		Topic:       testTopic,
		TopicID:     topicA,
		Interval:    testInterval,
		MaxBytes:    1 << 20,
		Bucket:      n.lake,
		Path:        testPath,
		Tables:      tableio.NewTables(nil),
		NewDecoder:  newText,
		DeadLetters: n,
		ChangeCache: unpackingCache{n},
		Memory:      kafka.NewBudget(1 << 30),
		Mirror:      func(topic string, next map[int32]int64) { n.announce("mirror %s %v", topic, next) },
		Refused:     func() { n.announce("refused") },
	}

	for _, change := range changes {
		change(&o)
	}

	n.Appender, n.memory = New(o), o.Memory
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	n.stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})

	t.Cleanup(func() { _ = n.stop() }) // tests that expect an error ask for it
	return n
}

func (n *node) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

func (n *node) announce(format string, args ...any) {
	n.set(func() { n.announced = append(n.announced, fmt.Sprintf(format, args...)) })
}

func (n *node) Write(_ context.Context, letters []connectors.DeadLetter, ranges []Range) (err error) {
	var ids []string
	for _, l := range letters {
		ids = append(ids, l.Connector+":"+placeOf(l.Record))
	}
	n.announce("letters %v in %v", ids, ranges)
	n.set(func() { err = n.letterErr })
	return err
}

func (n *node) Wanted() (wanted bool) {
	n.set(func() { wanted = !n.unfollowed })
	return wanted
}

func (n *node) Offer(_ string, version int64, changes [][]connectors.Change, _ int64, _ time.Duration) {
	n.announce("offer %d [%s]", version, placesOf(slices.Concat(changes...)))
}

func (n *node) Skip(_ string, version int64) { n.announce("skip %d", version) }

// takeAnnounced returns what was announced since the previous call.
func (n *node) takeAnnounced() (announced []string) {
	synctest.Wait()
	n.set(func() { announced, n.announced = n.announced, nil })
	return announced
}

func (n *node) wantAnnounced(want ...string) {
	n.t.Helper()
	if got := n.takeAnnounced(); !slices.Equal(got, want) {
		n.t.Fatalf("the appender has announced %q, want %q", got, want)
	}
}

func (n *node) wantNoMemoryHeld() {
	n.t.Helper()
	synctest.Wait()
	if used := n.memory.Used(); used != 0 {
		n.t.Errorf("%d bytes of the memory budget were not given back", used)
	}
}

// join joins a partition, which begins at 0 if it was never read.
func (n *node) join(partition int32) *Partition {
	n.t.Helper()
	p, err := n.Join(n.t.Context(), partition, 1)
	if err != nil {
		n.t.Fatal(err)
	}
	p.Begin(0)
	return p
}

func (n *node) add(p *Partition, records ...connectors.Record) {
	n.t.Helper()
	if err := p.Add(n.t.Context(), batchOf(records...)); err != nil {
		n.t.Fatal(err)
	}
	synctest.Wait()
}

// commit appends records of any partitions in one commit, a second after the previous one.
func (n *node) commit(records ...connectors.Record) {
	n.t.Helper()
	pass(time.Second)
	joined := map[int32]*Partition{}
	for _, r := range records {
		if joined[r.Partition] == nil {
			joined[r.Partition] = n.join(r.Partition)
		}
		n.add(joined[r.Partition], r)
	}

	for _, p := range joined {
		if err := p.Leave(n.t.Context()); err != nil {
			n.t.Fatal(err)
		}
	}
	synctest.Wait()
}

func record(partition int32, offset int64, value string) connectors.Record {
	return connectors.Record{
		Topic:       testTopic,
		Partition:   partition,
		Offset:      offset,
		TimestampMs: offset,
		Key:         fmt.Appendf(nil, "k%d", offset),
		Value:       []byte(value),
	}
}

// records returns the records of a partition with the offsets [from, to).
func records(partition int32, from, to int64) (out []connectors.Record) {
	for offset := from; offset < to; offset++ {
		out = append(out, record(partition, offset, "v"))
	}
	return out
}

func batchOf(records ...connectors.Record) kafka.Batch {
	return kafka.Batch{Records: records, Next: records[len(records)-1].Offset + 1}
}

// placeOf returns the partition and the offset of a record, as in 0@17.
func placeOf(r *connectors.Record) string { return fmt.Sprintf("%d@%d", r.Partition, r.Offset) }

func placesOf(changes []connectors.Change) string {
	var places []string
	for _, c := range changes {
		places = append(places, placeOf(c.Record))
	}
	return strings.Join(places, " ")
}

// snapshotOf returns the newest version of the table as a new reader sees it, or nil if there is no table.
func snapshotOf(t *testing.T, lake objstore.Bucket) *delta.Snapshot {
	t.Helper()
	table, err := delta.Open(t.Context(), lake, testPath)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	return table.Cached()
}

// selectRows returns some columns of all rows, sorted, with the values of a row joined by sep.
func selectRows(t *testing.T, lake objstore.Bucket, sep string, columns ...string) (rows []string) {
	t.Helper()
	s := snapshotOf(t, lake)
	if s == nil {
		return nil
	}

	for b, err := range deltarows.Scan(t.Context(), s, deltarows.Options{Columns: columns}) {
		if err != nil {
			t.Fatal(err)
		}

		for row := range int(b.Record.NumRows()) {
			var values []string
			for i, name := range columns {
				field := bronzeSchema.Fields[bronzeSchema.Index(name)]
				values = append(values, textOf(columnar.ValueAt(b.Record.Column(i), field.Type, row)))
			}
			rows = append(rows, strings.Join(values, sep))
		}
	}

	slices.Sort(rows)
	return rows
}

func textOf(v connectors.Value) string {
	switch {
	case v.State == connectors.Null:
		return "NULL"
	case v.Str != "":
		return v.Str
	}
	return fmt.Sprint(v.Int)
}

// wantTable checks which records the table holds, and its progress as fmt prints a map.
func wantTable(t *testing.T, lake objstore.Bucket, places, progress string) {
	t.Helper()
	synctest.Wait()
	var next map[int32]int64
	if s := snapshotOf(t, lake); s != nil {
		next = Offsets(s, "c", testTopic)
	}
	if got := strings.Join(selectRows(t, lake, "@", "partition", "offset"), " "); got != places || fmt.Sprint(next) != progress {
		t.Fatalf("the table has the records %q and the progress %v, want %q and %s", got, next, places, progress)
	}
}

// keysOf returns the objects of the table.
func keysOf(t *testing.T, lake objstore.Bucket) (keys []string) {
	t.Helper()
	for info, err := range lake.List(t.Context(), testPath+"/", "") {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, info.Key)
	}
	return keys
}

func deleteTable(t *testing.T, lake objstore.Bucket) {
	t.Helper()
	for _, key := range keysOf(t, lake) {
		if err := lake.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
}

// decoderFunc is a decoder that cannot rebuild values.
type decoderFunc func([]connectors.Change, *connectors.Record) ([]connectors.Change, error)

func (f decoderFunc) Decode(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	return f(dst, r)
}

// strictDecoder is a textDecoder that has an error for some values. As a transform does, it returns the change with that error.
type strictDecoder struct {
	textDecoder
	errs map[string]error
}

func (d *strictDecoder) Decode(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	dst, err := d.textDecoder.Decode(dst, r)
	if err != nil {
		return dst, err
	}
	return dst, d.errs[string(r.Value)]
}

func decodingWith(dec connectors.Decoder) func(*Options) {
	return func(o *Options) { o.NewDecoder = func() (connectors.Decoder, error) { return dec, nil } }
}

var (
	errMalformed = connectors.Poison(connectors.ClassMalformed, "it is malformed")
	errTransform = &connectors.DecodeError{Stage: connectors.StageTransform, Class: connectors.ClassMalformed, Reason: "it is refused"}
)
