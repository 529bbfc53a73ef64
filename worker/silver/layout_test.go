package silver_test

import (
	"context"
	"encoding/base64"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
)

// orders merges into a table whose rows are so large that a few thousand of them make files of a size that matters for compaction. The
// column at holds the offset of the row's change.
type orders struct {
	*bench
	random *rand.ChaCha8
	offset int64
	next   int64             // the number of the next order
	key    func(int64) int64 // returns the key of an order
	live   map[int64]int64   // the offset of each key's row
}

// smallLayout makes 2 MiB a full file, and each step of a compaction as short as possible.
var smallLayout = compact.Options{StepBytes: 2 << 20, PieceTime: 1, Manual: true}

func newOrders(t *testing.T, change func(*config.Sink), u compact.Options) *orders {
	x := &orders{bench: newBench(t, change), random: rand.NewChaCha8([32]byte{}), live: map[int64]int64{}}
	x.key = func(order int64) int64 { return order }
	conf := sinkConfig()
	if change != nil {
		change(conf)
	}

	var err error
	x.m, err = silver.Open(context.Background(), silver.Options{Bucket: x.b, Path: "silver/t", Connector: "c", Config: conf, Maintenance: u})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func (x *orders) change(op connectors.Op, order int64) connectors.Change {
	x.offset++
	key := x.key(order)
	if op == dOp {
		delete(x.live, key)
		return rec(op, x.offset, key)
	}

	x.live[key] = x.offset
	payload := make([]byte, 600) // no codec stores it in fewer bytes
	_, _ = x.random.Read(payload)
	return rec(op, x.offset, key, "at", long(x.offset), "payload", text(base64.StdEncoding.EncodeToString(payload)), "p", long(order%2))
}

// commit inserts some orders, and updates or deletes some of any age.
func (x *orders) commit(inserts, scattered int) {
	x.t.Helper()
	var in []connectors.Change
	for i := range scattered {
		order := int64(x.random.Uint64() % uint64(x.next))
		if _, there := x.live[x.key(order)]; there {
			in = append(in, x.change([]connectors.Op{uOp, uOp, dOp}[i%3], order))
		}
	}

	for range inserts {
		in = append(in, x.change(cOp, x.next))
		x.next++
	}
	x.merge(in...)
}

// maintain does some steps of maintenance, or fewer if nothing is left.
func (x *orders) maintain(steps int) {
	x.t.Helper()
	for range steps {
		did, err := x.m.Maintain(context.Background())
		if err != nil {
			x.t.Fatal(err)
		}
		if !did {
			return
		}
	}
}

const allSteps = 10_000

// age copies some orders, and then adds as many in small commits. Compactions span several of them, so rows are deleted meanwhile.
func (x *orders) age(scattered int) {
	x.t.Helper()
	for range 6 {
		x.commit(1000, 0)
	}
	for range 60 {
		x.commit(100, scattered)
		x.maintain(12)
	}
	x.maintain(allSteps)
}

// column returns a column of all rows in a file, including the deleted ones.
func (x *orders) column(s *delta.Snapshot, a *delta.Add, name string) (values []int64) {
	x.t.Helper()
	ctx := context.Background()
	f, err := rows.OpenFile(ctx, s.Table(), a)
	if err != nil {
		x.t.Fatal(err)
	}

	target := s.Schema()
	mapping, err := rows.MappingOf(s.Metadata)
	if err != nil {
		x.t.Fatal(err)
	}

	for b, err := range f.Read(ctx, columnar.ReadOptions{Columns: []string{name}, Target: &target, Mapping: mapping}) {
		if err != nil {
			x.t.Fatal(err)
		}
		for i := range int(b.Record.NumRows()) {
			values = append(values, columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Long), i).Int)
		}
	}

	return values
}

// check compares the newest row of each key with the model, and the index with the table.
func (x *orders) check(history bool) {
	x.t.Helper()
	x.sound()
	s := x.snapshot()
	found := map[int64]int64{}

	count := 0
	for a := range s.Files() {
		deleted, err := rows.DeletedRows(context.Background(), s.Table(), a)
		if err != nil {
			x.t.Fatal(err)
		}

		offsets := x.column(s, a, "at")
		for i, key := range x.column(s, a, "id") {
			if deleted == nil || !deleted.Contains(uint64(i)) {
				found[key] = max(found[key], offsets[i])
				count++
			}
		}
	}

	for key, offset := range x.live {
		if found[key] != offset {
			x.t.Fatalf("key %d has the row of offset %d, want %d", key, found[key], offset)
		}
	}
	if stats := x.m.Stats(); (!history && count != len(x.live)) || stats.Mismatches != 0 || stats.Rebuilds > 1 {
		x.t.Fatalf("%d rows, want %d; %+v", count, len(x.live), stats)
	}
}

// readShare returns which part of the table's bytes is, on average, in the files whose range of a column contains one of its values.
func (x *orders) readShare(name string) float64 {
	s := x.snapshot()
	var all []int64
	ranges := map[*delta.Add][2]int64{}
	for a := range s.Files() {
		values := x.column(s, a, name)
		all = append(all, values...)
		ranges[a] = [2]int64{slices.Min(values), slices.Max(values)}
	}

	bytes := int64(0)
	for _, value := range all {
		for a, r := range ranges {
			if r[0] <= value && value <= r[1] {
				bytes += a.Size
			}
		}
	}
	return float64(bytes) / float64(len(all)) / float64(s.SizeBytes())
}

// Updates of old rows arrive in the same files as new rows. Compaction separates them, so that a lookup skips most of the table.
func TestCompactionKeepsKeyRangesNarrow(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*config.Sink){
		"current rows":   nil,
		"column mapping": full,
		"history":        func(c *config.Sink) { c.SilverSCDType = 2 },
		"partitions":     func(c *config.Sink) { c.SilverPartitionBy = []string{"p"} },
		"copy-on-write":  func(c *config.Sink) { c.SilverMergeMode = "copy-on-write" },
	} {
		t.Run(name, func(t *testing.T) {
			x := newOrders(t, change, smallLayout)
			x.age(3)
			x.check(name == "history")
			share, files := x.readShare("id"), x.m.Stats().Files
			t.Logf("a lookup reads %.2f of %d files", share, files)
			limit := 0.3
			if name == "partitions" { // each of the two has the key in its ranges
				limit *= 2
			}
			if share > limit || files > 40 {
				t.Errorf("a lookup reads %.2f of the table, which has %d files", share, files)
			}
		})
	}
}

// The commits of a backlog are too large to be joined, so each is split on its own.
func TestCompactionSplitsLargeCommits(t *testing.T) {
	t.Parallel()
	x := newOrders(t, nil, smallLayout)
	x.commit(1000, 0)
	for range 9 {
		x.commit(1000, 20)
	}

	before := x.readShare("id")
	x.maintain(allSteps)
	x.check(false)
	if after, compactions := x.readShare("id"), x.m.Stats().Compactions; before < 0.5 || after > 0.15 || compactions > 9 {
		t.Errorf("a lookup read %.2f of the table, and %.2f after %d compactions", before, after, compactions)
	}
}

// Rows with random keys stay in the order of their arrival, so that queries by time skip files.
func TestCompactionKeepsTheOrderOfArrival(t *testing.T) {
	t.Parallel()
	x := newOrders(t, nil, smallLayout)
	x.key = func(order int64) int64 { return rand.New(rand.NewPCG(uint64(order), 1)).Int64() }
	x.age(3)
	x.check(false)
	s := x.snapshot()

	var spans [][]int64
	for a := range s.Files() {
		offsets := x.column(s, a, "at")
		// The rows of one commit, which has about 100, are in any order.
		for i := 1; i < len(offsets); i++ {
			if len(offsets) > 1000 && offsets[i] < offsets[i-1]-110 {
				t.Fatalf("%s has the change %d after %d", a.Path, offsets[i], offsets[i-1])
			}
		}
		spans = append(spans, []int64{slices.Min(offsets), slices.Max(offsets)})
	}

	slices.SortFunc(spans, slices.Compare)
	for i := 1; i < len(spans); i++ {
		if spans[i][0] < spans[i-1][1] {
			t.Errorf("one file has the changes %v, and another %v", spans[i-1], spans[i])
		}
	}
	if x.m.Stats().Compactions < 2 {
		t.Errorf("only %d compactions", x.m.Stats().Compactions)
	}
}

// A file that is much larger than a full one, such as one of an earlier release, is cut when its deleted rows are dropped.
func TestCompactionCutsLargeFiles(t *testing.T) {
	t.Parallel()
	x := newStepper(t, compact.Options{StepBytes: 64 << 10})
	var in []connectors.Change
	for id := range int64(100_000) {
		x.off++
		in = append(in, rec(cOp, x.off, id, "a", long(x.rng.Int64())))
	}

	x.merge(in...)
	in = nil
	for id := int64(0); id < 100_000; id += 10 {
		x.off++
		in = append(in, rec(dOp, x.off, id))
	}

	x.merge(in...)
	for x.step() {
	}
	x.sound()
	if s := x.m.Stats(); s.Files < 4 || s.Rows != 90_000 {
		t.Errorf("%d rows in %d files", s.Rows, s.Files)
	}
}

// A change of the columns rewrites all files, and must not join them.
func TestWideningKeepsKeyRanges(t *testing.T) {
	t.Parallel()
	x := newOrders(t, nil, smallLayout)
	for range 4 {
		x.commit(1000, 0)
	}

	widening := x.change(cOp, x.next)
	widening.After.Values[3] = connectors.Float(0.5)
	x.merge(widening)
	x.check(false)
	if x.field("p").Type.Kind != schema.Double || strings.Count(x.files(), "opt-") != 4 {
		t.Fatalf("the column is %s, in the files %s", x.field("p").Type, x.files())
	}
	if share := x.readShare("id"); share > 0.3 {
		t.Errorf("a lookup reads %.2f of the table", share)
	}
}
