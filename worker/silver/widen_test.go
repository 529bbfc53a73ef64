package silver_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

var intType, longType = schema.Of(schema.Integer), schema.Of(schema.Long)

func integer(i int64) connectors.Value { return connectors.Int(schema.Integer, i) }

// openLarge gives the bench a Merger for which every table is too large to be rewritten between two merges. The previous one is abandoned.
func (x *bench) openLarge(change func(*config.Sink)) {
	x.t.Helper()
	x.openLargeIn(x.b, change)
}

func (x *bench) openLargeIn(lake objstore.Bucket, change func(*config.Sink)) {
	x.t.Helper()
	x.m.Abandon()
	conf := sinkConfig()
	if change != nil {
		change(conf)
	}

	m, err := silver.Open(context.Background(), silver.Options{
		Bucket:      lake,
		Path:        "silver/t",
		Connector:   "c",
		Config:      conf,
		Maintenance: compact.Options{RewriteBytes: 1, Manual: true},
		Compactions: memshare.NewPool(1 << 20),
		DeadLetters: func(_ context.Context, l []connectors.DeadLetter) error {
			x.letters = append(x.letters, l...)
			return nil
		},
	})
	if err != nil {
		x.t.Fatal(err)
	}

	x.m = m
	x.t.Cleanup(m.Abandon)
}

func (x *bench) maintainOnce() bool {
	x.t.Helper()
	did, err := x.m.Maintain(context.Background())
	if err != nil {
		x.t.Fatal(err)
	}
	synctest.Wait()
	return did
}

// finishWidening maintains the table until it rests, and checks that it then has the type of v, and no rescued value.
func (x *bench) finishWidening(to schema.Type) {
	x.t.Helper()
	for n := 0; x.maintainOnce(); n++ {
		if n == 50 {
			x.t.Fatal("the table does not come to rest")
		}
	}

	if got := x.field("v").Type; !got.Equal(to) || evolve.HasDeferred(x.snapshot().Schema()) || x.has(`"_rescued_data":"`) {
		x.t.Fatalf("v is %s in %s, with the rows %v", got, x.snapshot().Schema(), canonicalRows(x.t, x.b, "silver/t"))
	}
	if err := x.m.Scrub(context.Background(), math.MaxInt); err != nil {
		x.t.Fatal(err)
	}
}

// wideFiles returns the keys of the files with wider types, whether or not the table has them.
func (x *bench) wideFiles() (keys []string) {
	for info, err := range x.b.List(context.Background(), "silver/t/wide-", "") {
		if err != nil {
			x.t.Fatal(err)
		}
		keys = append(keys, info.Key)
	}
	return keys
}

// beginWidening makes a table whose column v has outgrown int, and copies its two files.
func beginWidening(t *testing.T, change func(*config.Sink)) *bench {
	x := newBench(t, change)
	x.openLarge(change)
	x.merge(typed(cOp, 1, 1, integer(-7), intType), typed(cOp, 2, 2, integer(2), intType), typed(cOp, 3, 3, integer(3), intType))
	x.merge(typed(cOp, 4, 4, long(1<<40), longType))
	for len(x.wideFiles()) == 0 {
		if !x.maintainOnce() {
			t.Fatal("no rewrite has begun")
		}
	}

	if !x.field("v").Type.Equal(intType) || len(x.wideFiles()) != 2 {
		t.Fatalf("v is %s, and there are the copies %v", x.field("v").Type, x.wideFiles())
	}
	return x
}

// A large table takes changes while it is rewritten, and ends up like a small one, which is widened at once.
func TestLargeTableIsWidenedInTheBackground(t *testing.T) {
	t.Parallel()
	dec := schema.DecimalOf
	structOf := func(types ...schema.Type) schema.Type {
		s := schema.StructOf()
		for i, t := range types {
			s.Fields = append(s.Fields, schema.Field{Name: fmt.Sprint("m ", i), Type: t, Nullable: true})
		}
		return s
	}

	nested := func(k schema.Kind, kids ...connectors.Value) connectors.Value { return connectors.Nested(k, kids) }
	stringType := schema.Of(schema.String)
	for _, c := range []struct {
		from, to schema.Type
		old, is  connectors.Value
	}{
		{intType, longType, integer(-7), long(1 << 40)},
		{longType, schema.Of(schema.Double), long(3), connectors.Float(1.5)},
		{dec(5, 1), dec(12, 2), connectors.Dec("\x0f", 1), connectors.Dec("\x7f", 2)},
		{schema.Of(schema.Date), schema.Of(schema.Timestamp), connectors.Int(schema.Date, 20443),
			connectors.Int(schema.Timestamp, 1766300000123456)},
		{schema.ArrayOf(intType), schema.ArrayOf(longType), nested(schema.Array, integer(1)),
			nested(schema.Array, long(1<<40), connectors.NullValue())},
		{schema.MapOf(stringType, intType), schema.MapOf(stringType, longType), nested(schema.Map, text("a"), integer(1)),
			nested(schema.Map, text("z"), long(1<<40), text("<b>"), long(2))},
		{structOf(intType), structOf(longType, stringType), nested(schema.Struct, integer(1)), nested(schema.Struct, long(5), text("x"))},
	} {
		for mode, set := range map[string]func(*config.Sink){
			"current rows":  nil,
			"history":       func(k *config.Sink) { k.SilverSCDType = 2 },
			"copy on write": func(k *config.Sink) { k.SilverMergeMode = "copy-on-write" },
			"full":          func(k *config.Sink) { k.SilverCompatibility, k.SilverCDF = "full", true },
		} {
			t.Run(c.to.String()+" "+mode, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					small, large := newBench(t, set), newBench(t, set)
					large.openLarge(set)
					both := func(changes ...connectors.Change) {
						small.merge(changes...)
						large.merge(changes...)
					}

					both(typed(cOp, 1, 1, c.old, c.from), typed(cOp, 2, 2, c.old, c.from), typed(cOp, 3, 3, c.old, c.from))
					both(typed(cOp, 4, 4, c.is, c.to))
					if mode != "full" && !large.field("v").Type.Equal(c.from) && c.from.Kind != schema.Struct {
						t.Fatal("the merge has rewritten the table")
					}

					large.maintainOnce()
					both(typed(uOp, 5, 2, c.is, c.to), rec(dOp, 6, 3), typed(cOp, 7, 5, c.is, c.to))
					large.finishWidening(small.field("v").Type)
					both(typed(uOp, 8, 4, connectors.UnavailableValue(), c.to), rec(dOp, 9, 5))
					large.want(strings.Split(small.rows(), "\n")...)
				})
			})
		}
	}
}

// The next owner continues without another event, and uses the copies that are there, with statistics that include the restored values.
func TestWideningSurvivesItsOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := beginWidening(t, nil)
		before := x.wideFiles()
		x.merge(rec(dOp, 5, 2))
		x.openLarge(nil)
		x.finishWidening(longType)
		x.want(`{"id":1,"v":-7}`, `{"id":3,"v":3}`, `{"id":4,"v":1099511627776}`)
		if after := x.wideFiles(); !slices.Equal(after, before) {
			t.Errorf("the copies were %v, and are %v", before, after)
		}

		hasBounds := func(a *delta.Add) bool {
			return strings.Count(a.Stats, `"v":1099511627776`) == 2 && strings.Count(a.Stats, `"id":4`) == 2
		}
		if files := slices.Collect(x.snapshot().Files()); !slices.ContainsFunc(files, hasBounds) {
			t.Errorf("statistics %s and %s", files[0].Stats, files[1].Stats)
		}
	})
}

// mortalLake lets an owner make some writes. The last one is applied but not answered, and nothing is written after it.
func mortalLake(b objstore.Bucket, writesLeft *atomic.Int64) objstore.Bucket {
	const writes = storetest.Put | storetest.PutIfAbsent | storetest.Delete
	return storetest.Wrap(b).Around(writes, func(_ context.Context, _ storetest.Request, do func() error) error {
		left := writesLeft.Add(-1)
		if left < 0 {
			return errKilled
		}
		if err := do(); err != nil || left > 0 {
			return err
		}
		return errKilled
	})
}

var errKilled = errors.New("the owner was killed")

// The owner is killed after each write of the rewrite in turn, up to its commit. Every row stays readable, and the next owner completes it.
func TestWideningSurvivesAKillAfterEachWrite(t *testing.T) {
	t.Parallel()
	kills := int64(0)
	for committed := false; !committed && !t.Failed(); {
		kills++
		synctest.Test(t, func(t *testing.T) {
			x := newBench(t, nil)
			x.openLarge(nil)
			x.merge(typed(cOp, 1, 1, integer(-7), intType), typed(cOp, 2, 2, integer(2), intType), typed(cOp, 3, 3, integer(3), intType))
			x.merge(typed(cOp, 4, 4, long(1<<40), longType), rec(dOp, 5, 2))
			var writesLeft atomic.Int64
			writesLeft.Store(kills)
			lake := mortalLake(x.b, &writesLeft)
			x.openLargeIn(lake, nil)

			for calls := 0; writesLeft.Load() > 0; calls++ {
				if _, err := x.m.Maintain(t.Context()); calls == 50 {
					t.Fatalf("the rewrite does not make %d writes: %v", kills, err)
				}
				synctest.Wait()
			}

			committed = x.field("v").Type.Equal(longType)
			if rows := canonicalRows(t, x.b, "silver/t"); len(rows) != 3 || !x.has("1099511627776") {
				t.Fatalf("after write %d, the rows are %v", kills, rows)
			}
			x.openLarge(nil)
			x.merge(typed(uOp, 6, 3, long(1<<41), longType))
			x.finishWidening(longType)
			x.want(`{"id":1,"v":-7}`, `{"id":3,"v":2199023255552}`, `{"id":4,"v":1099511627776}`)
		})
	}

	if kills < 4 {
		t.Errorf("only %d writes were seen, but two copies, a deletion vector and a commit are needed", kills)
	}
}

// Copies that are deleted or damaged are written again, and so are all that precede an erasure or column mapping.
func TestWideningReplacesUnusableCopies(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for name, spoil := range map[string]func(x *bench, key string) error{
		"deleted": func(x *bench, key string) error { return x.b.Delete(ctx, key) },
		"damaged": func(x *bench, key string) error { return x.b.Put(ctx, key, []byte("no Parquet")) },
		"erasure": func(x *bench, key string) error {
			x.alter(func(m *delta.Metadata, _ *schema.Schema) { m.Configuration[delta.PropHistoryDropped] = "2" })
			return nil
		},
		"column mapping": func(x *bench, key string) error {
			x.openLarge(full)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				x := beginWidening(t, nil)
				key := x.wideFiles()[0]
				if err := spoil(x, key); err != nil {
					t.Fatal(err)
				}

				x.merge(typed(cOp, 5, 5, long(5), longType))
				x.finishWidening(longType)
				x.want(`{"id":1,"v":-7}`, `{"id":2,"v":2}`, `{"id":3,"v":3}`, `{"id":4,"v":1099511627776}`, `{"id":5,"v":5}`)
				if strings.Contains(x.files(), strings.TrimPrefix(key, "silver/t/")) {
					t.Errorf("the table has %s", key)
				}
			})
		})
	}
}

// An owner that was replaced cannot commit its copies, since the other one has added a file with the old type.
func TestWideningOfAFormerOwnerIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := beginWidening(t, nil)
		former := x.m
		x.m = openSilver(t, x.b, func() *config.Sink { k := sinkConfig(); k.EvolveWiden = evolve.Ignore; return k }(), "silver/t")
		x.merge(typed(cOp, 5, 5, long(1<<41), longType))
		version := x.snapshot().Version
		if _, err := former.Maintain(context.Background()); x.snapshot().Version != version {
			t.Fatalf("the former owner has committed; its error is %v", err)
		}

		x.openLarge(nil)
		x.finishWidening(longType)
		x.want(`{"id":1,"v":-7}`, `{"id":2,"v":2}`, `{"id":3,"v":3}`, `{"id":4,"v":1099511627776}`, `{"id":5,"v":2199023255552}`)
	})
}

// A key or a partition value cannot be rescued. Those that fit are merged during the rewrite, and the first that does not waits for it.
func TestKeysAndPartitionsWaitForTheWiderType(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*config.Sink){
		"key":       func(k *config.Sink) { k.SilverKeys = []string{"v"} },
		"partition": func(k *config.Sink) { k.SilverPartitionBy = []string{"v"} },
	} {
		for _, gradual := range []bool{false, true} {
			t.Run(fmt.Sprint(name, gradual), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					x := newBench(t, set)
					x.openLarge(set)
					x.merge(typed(cOp, 1, 1, integer(1), intType))

					if gradual {
						x.merge(typed(uOp, 2, 1, long(1), longType))
						x.maintainOnce()
						if !x.field("v").Type.Equal(intType) {
							t.Fatal("a value that fits has waited")
						}
					}

					x.merge(typed(cOp, 3, 2, long(1<<40), longType), typed(uOp, 4, 1, long(1), longType))
					x.want(`{"id":1,"v":1}`, `{"id":2,"v":1099511627776}`)
					x.finishWidening(longType)
					if len(x.letters) > 0 {
						t.Error(x.letters)
					}
				})
			})
		}
	}
}

// Values that were rescued without a deferral, as earlier releases do, are restored without another event, and their notice ends.
func TestRescuedValuesOfEarlierReleasesAreRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newBench(t, func(k *config.Sink) { k.EvolveWiden = evolve.Ignore })
		reporter := &notice.List{}
		noticed := func() bool { return strings.Contains(fmt.Sprint(reporter.All()), "value-rescued") }
		x.m.Notify(reporter)
		x.merge(typed(cOp, 1, 1, integer(-7), intType))
		x.merge(typed(cOp, 2, 2, long(1<<40), longType))
		if !noticed() {
			t.Fatal("there is no notice")
		}

		x.openLarge(nil)
		x.m.Notify(reporter)
		x.finishWidening(longType)
		x.want(`{"id":1,"v":-7}`, `{"id":2,"v":1099511627776}`)
		if noticed() {
			t.Error("the notice is still there")
		}
	})
}

// The column's metadata is a stored format.
func TestStoredDeferral(t *testing.T) {
	t.Parallel()
	const stored = `"{\"type\":\"{\\\"type\\\":\\\"struct\\\",\\\"fields\\\":[{\\\"name\\\":\\\"to\\\",\\\"type\\\":\\\"long\\\",` +
		`\\\"nullable\\\":true,\\\"metadata\\\":{}}]}\"}"`
	synctest.Test(t, func(t *testing.T) {
		if got := string(beginWidening(t, nil).field("v").Metadata["sluice.widen"]); got != stored {
			t.Error(got)
		}
	})
}

// Without a key, a row that was stored with a rescued value is still found by its delete, during the rewrite and after it.
func TestKeylessTableIsWidenedInTheBackground(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		insert := func(off int64, v connectors.Value, t schema.Type) connectors.Change {
			c := typed(cOp, off, 1, v, t)
			c.Key = connectors.Row{}
			return c
		}

		remove := func(off int64, v connectors.Value) connectors.Change {
			c := rec(dOp, off, 1)
			c.Key, c.Before, c.BeforeQuality = connectors.Row{}, insert(off, v, longType).After, connectors.BeforeFull
			return c
		}

		x := newBench(t, nil)
		x.openLarge(nil)
		x.merge(insert(1, integer(1), intType), insert(2, integer(2), intType))
		x.merge(insert(3, long(1<<40), longType), insert(4, long(1<<41), longType), insert(5, long(1<<42), longType))
		x.maintainOnce()
		x.merge(remove(6, long(1<<41)))
		x.finishWidening(longType)
		x.merge(remove(7, long(1<<42)), remove(8, long(2)))
		x.want(`{"id":1,"v":1099511627776}`, `{"id":1,"v":1}`)
	})
}

// beforeRewrite is a bucket that calls a function before it stores the first file of a rewrite.
type beforeRewrite struct {
	objstore.Bucket
	call func()
}

func (b *beforeRewrite) Put(ctx context.Context, key string, data []byte) error {
	if call := b.call; call != nil && strings.Contains(key, "/opt-") {
		b.call = nil
		call()
	}
	return b.Bucket.Put(ctx, key, data)
}

// A file that another writer appends during the rewrite of a small table gets the wider type too.
func TestWideningIncludesAConcurrentAppend(t *testing.T) {
	t.Parallel()
	x := newBench(t, nil)
	x.merge(typed(cOp, 1, 1, integer(-7), intType))
	b := &beforeRewrite{x.b, func() { x.copies(func(*delta.Commit, *delta.Add, *delta.Add) {}) }}
	x.m.Abandon()
	m, err := silver.Open(t.Context(), silver.Options{Bucket: b, Path: "silver/t", Connector: "c", Config: sinkConfig()})
	if err != nil {
		t.Fatal(err)
	}

	x.m = m
	x.merge(typed(cOp, 2, 2, long(1<<40), longType))
	if b.call != nil || !x.field("v").Type.Equal(longType) || strings.Contains(x.files(), "twin-") {
		t.Errorf("v is %s, in the files %s", x.field("v").Type, x.files())
	}
}

// An event that waits in the state gets its rescued value back if the column has been widened for it.
func TestPendingEventsAreRestored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := beginWidening(t, nil)
		restored := func(raw string) (connectors.Value, string) {
			pending := &mergestate.Row{Names: []string{"v"}, Values: []connectors.Value{connectors.NullValue()}, Rescue: []string{raw}}
			w := gather.New(&x.m.Table, time.Now())
			img, v := w.FromRow(pending), x.m.Columns.BySource("v")
			return img.Vals[v], img.Rescue[v]
		}
		if v, rescued := restored("1099511627776"); v.State != connectors.Null || rescued != "1099511627776" {
			t.Errorf("before the widening: %v and %q", v, rescued)
		}

		x.finishWidening(longType)
		if v, rescued := restored("1099511627776"); v.Int != 1<<40 || rescued != "" {
			t.Errorf("after the widening: %v and %q", v, rescued)
		}
		x.merge(typed(cOp, 5, 5, connectors.Float(1.5), schema.Of(schema.Double)))
		x.finishWidening(schema.Of(schema.Double))
		if v, rescued := restored(`"NaN"`); v.State != connectors.Null || rescued != `"NaN"` {
			t.Errorf("a string: %v and %q", v, rescued)
		}
	})
}

// The files of a long key may have Bloom filters, which must not outlive its type.
func TestALongKeyIsNeverWidenedInPlace(t *testing.T) {
	t.Parallel()
	wider := schema.DecimalOf(20, 0)
	for _, key := range []string{"id", "v"} {
		for _, isLarge := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				set := func(k *config.Sink) {
					full(k)
					k.SilverKeys = []string{key}
				}

				x := newBench(t, set)
				if isLarge {
					x.openLarge(set)
				}
				x.merge(typed(cOp, 1, 1, long(1), longType))
				first := slices.Collect(x.snapshot().Files())[0]

				x.merge(typed(cOp, 2, 2, connectors.Dec("\x02", 0), wider))
				expect.Equal(t, evolve.HasDeferred(x.snapshot().Schema()), isLarge && key == "v", key, isLarge)

				x.finishWidening(wider)
				_, isKept := x.snapshot().File(first.Path)
				expect.Equal(t, isKept, key != "v", key, isLarge)
				x.want(`{"id":1,"v":"1"}`, `{"id":2,"v":"2"}`)
			})
		}
	}
}
