package bench

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
)

const customers = 20_000

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// randomID returns the UUID of the nth payment.
func randomID(n int64) string {
	rng := rand.NewPCG(uint64(n), 4)
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:], rng.Uint64())
	binary.BigEndian.PutUint64(id[8:], rng.Uint64())
	return id.String()
}

var (
	paymentShape = &connectors.Shape{
		Names: []string{"id", "customer", "status", "cents", "at"},
		Types: []schema.Type{schema.Of(schema.String), schema.Of(schema.Long), schema.Of(schema.String), schema.Of(schema.Long),
			schema.Of(schema.Timestamp)},
	}
	paymentKey = &connectors.Shape{Names: paymentShape.Names[:1], Types: paymentShape.Types[:1]}
)

// payments returns a generator of inserts. The rows are narrow, which makes filters relatively large.
func payments(id func(n int64) string) func(n int64) connectors.Change {
	rng := rand.New(rand.NewPCG(5, 6))
	return func(n int64) connectors.Change {
		atMs := started + 50*n + rng.Int64N(50)
		values := []connectors.Value{
			connectors.Text(id(n)), connectors.Int(schema.Long, rng.Int64N(customers)),
			connectors.Text([]string{"NEW", "PAID", "REFUNDED"}[rng.IntN(3)]),
			connectors.Int(schema.Long, rng.Int64N(50_000)), connectors.Int(schema.Timestamp, atMs*1000),
		}

		return connectors.Change{
			Kind:       connectors.RowChange,
			Op:         connectors.Insert,
			Source:     rowSource,
			PosQuality: connectors.Exact,
			Position:   connectors.Position(binary.BigEndian.AppendUint64(nil, uint64(64*(n+1)))),
			SourceTsNs: atMs * 1e6,
			Record:     &connectors.Record{Topic: "payments", Partition: int32(n % 4), Offset: n / 4, TimestampMs: atMs},
			Key:        connectors.Row{Shape: paymentKey, Values: values[:1]},
			After:      connectors.Row{Shape: paymentShape, Values: values},
		}
	}
}

// tableOptions returns the options for a table that has only the given properties.
func tableOptions(tb testing.TB, lake objstore.Bucket, path string, properties map[string]string) silver.Options {
	raw := map[string]string{"name": "bench", "connector.class": config.LakehouseClass, "topics": "payments", "lake.url": "mem://lake"}
	maps.Copy(raw, properties)
	conf, err := config.Parse(raw, config.Defaults{})
	must(tb, err)

	return silver.Options{
		Bucket:      lake,
		Path:        path,
		Connector:   conf.Name,
		DataDir:     tb.TempDir(),
		Config:      conf,
		Maintenance: compact.Options{Manual: true},
		DeadLetters: func(_ context.Context, l []connectors.DeadLetter) error {
			return fmt.Errorf("%d dead letters: %s", len(l), l[0].Reason)
		},
	}
}

// loadBacklog merges changes, and returns the table after the maintenance that is due an hour later.
func loadBacklog(tb testing.TB, o silver.Options, total, perCommit int64, change func(n int64) connectors.Change) *delta.Table {
	ctx := tb.Context()
	var skipped atomic.Int64
	o.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
	m, err := silver.Open(ctx, o)
	must(tb, err)

	for first := int64(0); first < total; first += perCommit {
		changes := make([]connectors.Change, min(perCommit, total-first))
		for i := range changes {
			changes[i] = change(first + int64(i))
		}
		_, err := m.Merge(ctx, packBatches(m.Progress(progressKey)+1, changes))
		must(tb, err)
	}

	skipped.Store(int64(time.Hour))
	_, err = maintain(ctx, m)
	must(tb, err)
	must(tb, m.Close(ctx))

	table, err := delta.Open(ctx, o.Bucket, o.Path)
	must(tb, err)
	return table
}

// filtersOf returns the Bloom filters of a table.
func filtersOf(t *testing.T, table *delta.Table) (filters []string) {
	for add := range table.Cached().Files() {
		content, err := table.Bucket().Get(t.Context(), table.Path()+"/"+add.Path)
		must(t, err)
		f, err := rows.OpenFile(t.Context(), table, add)
		must(t, err)

		for _, g := range f.Meta().RowGroups {
			for _, c := range g.Columns {
				if at := c.BloomFilter; at.Length > 0 {
					filters = append(filters, string(content[at.Offset:][:at.Length]))
				}
			}
		}
	}

	return filters
}

func TestOnlyRandomKeysGetFilters(t *testing.T) {
	timeOrdered := func(n int64) string { return fmt.Sprintf("%08x", n/10) + randomID(n)[8:] }
	for _, c := range []struct {
		name      string
		id        func(int64) string
		perCommit int64
		filters   int
	}{
		{"a backlog", randomID, 5000, 2},
		{"compacted small commits", randomID, 300, 1},
		{"keys that follow the time", timeOrdered, 5000, 0},
		{"the same compacted", timeOrdered, 300, 0},
	} {
		table := loadBacklog(t, tableOptions(t, mem.New("lake"), "t", nil), 9000, c.perCommit, payments(c.id))
		if got := len(filtersOf(t, table)); got != c.filters {
			t.Errorf("%s: %d filters in %d files, want %d", c.name, got, table.Cached().NumFiles(), c.filters)
		}
	}
}

func TestErasedKeyLeavesTheFilter(t *testing.T) {
	const kept = 4000
	load := func(total int64) *delta.Table {
		return loadBacklog(t, tableOptions(t, mem.New("lake"), "t", nil), total, total, payments(randomID))
	}
	want := filtersOf(t, load(kept))
	table := load(kept + 1)
	if slices.Equal(filtersOf(t, table), want) {
		t.Fatal("the last key has left no trace in the filter")
	}

	last := payments(randomID)(kept).Record.EventID()
	_, err := admin.EraseRows(t.Context(), table, func(o admin.Origin) bool { return o.Event == last }, nil)
	must(t, err)
	if !slices.Equal(filtersOf(t, table), want) {
		t.Error("the filter differs from that of a table that never had the key")
	}
}

// rangeMeter counts the bytes of the ranges that are read.
type rangeMeter struct {
	objstore.Bucket
	bytes atomic.Int64
}

func (b *rangeMeter) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	b.bytes.Add(length)
	return b.Bucket.ReadRange(ctx, key, offset, length)
}

// noPast is an empty bronze table.
type noPast struct{}

func (noPast) Changes(context.Context, func(connectors.Row) bool) iter.Seq2[silver.PastPiece, error] {
	return func(func(silver.PastPiece, error) bool) {}
}

func (noPast) Merged(context.Context, map[string]int64) func(*connectors.Record) bool {
	return func(*connectors.Record) bool { return true }
}

// countWhere reads the rows for which a condition in SQL is true, and returns their number.
func countWhere(tb testing.TB, s *delta.Snapshot, condition string) (n int64) {
	where, err := sql.Condition(condition, s.Schema())
	must(tb, err)
	for b, err := range rows.Scan(tb.Context(), s, rows.Options{Where: where}) {
		must(tb, err)
		n += b.Record.NumRows()
	}
	return n
}

func TestSQLAndWhyReadOneFileForARandomKey(t *testing.T) {
	lake := &rangeMeter{Bucket: mem.New("lake")}
	o := tableOptions(t, lake, "t", nil)
	s := loadBacklog(t, o, 70_000, 15_000, payments(randomID)).Cached()
	key := randomID(33_333)

	lake.bytes.Store(0)
	found := countWhere(t, s, "id = '"+key+"'")
	if read := lake.bytes.Swap(0); found != 1 || read > s.SizeBytes()/2 {
		t.Errorf("SQL finds %d rows in %d of %d bytes", found, read, s.SizeBytes())
	}

	story, err := silver.Explain(t.Context(), o, noPast{}, silver.Question{Key: map[string]string{"id": key}})
	must(t, err)
	if read := lake.bytes.Load(); !strings.Contains(string(story.InTable), key) || read > s.SizeBytes()/2 {
		t.Errorf("why finds %s in %d of %d bytes", story.InTable, read, s.SizeBytes())
	}
}
