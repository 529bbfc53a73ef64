package silver_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

// pendingLoad merges events that leave pending keys in the state.
type pendingLoad struct {
	tb      testing.TB
	conf    *config.Sink
	b       *mem.Bucket
	m       *silver.Merger
	rng     *rand.Rand
	n       int
	version int64
}

func newPendingLoad(tb testing.TB, scd int) *pendingLoad {
	l := &pendingLoad{tb: tb, conf: sinkConfig(), b: mem.New("lake"), rng: rand.New(rand.NewPCG(1, 2))}
	l.conf.SilverSCDType = scd
	l.open("silver/t")
	return l
}

func (l *pendingLoad) open(path string) { l.m = openSilver(l.tb, l.b, l.conf, path) }

func (l *pendingLoad) event(op connectors.Op, key int64) connectors.Change {
	l.n++
	return benchEvent(l.n, key, op, l.rng)
}

// each merges the changes that f returns for the keys from 0 to n-1.
func (l *pendingLoad) each(n int64, f func(key int64) []connectors.Change) {
	var in []connectors.Change
	for key := range n {
		in = append(in, f(key)...)
	}
	if _, err := l.m.Merge(context.Background(), []silver.Batch{{ProgressKey: "bronze/t", Version: l.version, Changes: in}}); err != nil {
		l.tb.Fatal(err)
	}
	l.version++
}

func (l *pendingLoad) insert(key int64) []connectors.Change {
	return []connectors.Change{l.event(connectors.Insert, key)}
}

func (l *pendingLoad) delete(key int64) []connectors.Change {
	return []connectors.Change{l.event(connectors.Delete, key)}
}

// rekey returns the halves of a key change that omits a value.
func (l *pendingLoad) rekey(key int64) []connectors.Change {
	row := func(id int64) connectors.Row {
		return connectors.Row{Shape: benchKey, Values: []connectors.Value{connectors.Int(schema.Long, id)}}
	}
	to := key + 1<<40
	first, second := l.event(connectors.Delete, key), benchEvent(l.n, to, connectors.Insert, l.rng)
	first.SetKeyHints(connectors.Row{}, row(to))
	second.SetKeyHints(row(key), connectors.Row{})
	second.After.Values[5] = connectors.UnavailableValue()
	return []connectors.Change{first, second}
}

// pendingKinds holds the loads that leave n pending keys.
var pendingKinds = []struct {
	name string
	scd  int
	fill func(l *pendingLoad, n int64)
}{
	{"key changes", 1, func(l *pendingLoad, n int64) { l.each(n, l.insert); l.each(n, l.rekey) }},
	{"shared keys", 1, func(l *pendingLoad, n int64) { l.each(n, l.insert); l.each(n, l.insert) }},
	{"deletes without a row", 2, func(l *pendingLoad, n int64) { l.each(1, l.insert); l.each(n, l.delete) }},
}

// small merges an insert, and a delete that changes the state.
func (l *pendingLoad) small() {
	l.each(1, func(int64) []connectors.Change {
		key := int64(l.n) + 1<<50
		return append(l.insert(key), l.delete(key+1)...)
	})
}

// However many keys are pending, a small merge writes little.
func TestPendingKeysCostLaterMergesNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range pendingKinds {
		l := newPendingLoad(t, kind.scd)
		kind.fill(l, 3000)
		stored := func() (bytes int64) {
			for info, err := range l.b.List(t.Context(), "silver/t/_sluice/", "") {
				bytes += info.Size
				if err != nil {
					t.Fatal(err)
				}
			}
			return bytes
		}

		before := stored()
		l.small()
		if wrote := stored() - before; wrote <= 0 || wrote > before/20 {
			t.Errorf("%s: a merge of two events wrote %d bytes of state, after %d before it", kind.name, wrote, before)
		}
	}
}

// The first halves of many key changes wait for the second ones through a rebuild, clean-ups and a new owner.
func TestPendingKeysOutliveTheirOwner(t *testing.T) {
	t.Parallel()
	const keys = 2000
	ctx, l := t.Context(), newPendingLoad(t, 1)
	l.each(1, l.insert)
	folder, err := admin.BeginRebuild(ctx, l.b, "silver/t", nil)
	if err != nil {
		t.Fatal(err)
	}

	l.open("silver/t/" + folder)
	l.each(keys, l.insert)
	var second []connectors.Change
	l.each(keys, func(key int64) []connectors.Change {
		halves := l.rekey(key)
		second = append(second, halves[1])
		return halves[:1]
	})

	expect.Equal(t, expect.Must(admin.TakePlace(ctx, l.b, "silver/t", folder, l.conf.Name, slog.New(slog.DiscardHandler))), true)
	l.open("silver/t")
	for range 40 {
		l.each(1, func(int64) []connectors.Change { return l.delete(int64(l.n) + 1<<50) })
	}

	l.open("silver/t")
	l.each(keys, func(key int64) []connectors.Change { return second[key : key+1] })
	rows := canonicalRows(t, l.b, "silver/t")
	carried := 0
	for _, row := range rows {
		carried += strings.Count(row, "delivered to the back door")
	}

	if len(rows) != keys || carried != keys {
		t.Errorf("%d rows, of which %d have the omitted value; want %d", len(rows), carried, keys)
	}
}

// BenchmarkPending measures a merge of two events into a table whose state has many pending keys.
func BenchmarkPending(b *testing.B) {
	for _, kind := range pendingKinds {
		for _, keys := range []int64{100, 200_000} {
			b.Run(fmt.Sprintf("%s/keys=%d", kind.name, keys), func(b *testing.B) {
				l := newPendingLoad(b, kind.scd)
				kind.fill(l, keys)
				for range 3 { // the maintenance after the load
					l.small()
				}
				b.ReportAllocs()
				for b.Loop() {
					l.small()
				}
			})
		}
	}
}
