package sinktask

import (
	"cmp"
	"maps"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	silverprogress "sluice.io/sluice/worker/silver/table/progress"
)

func TestACacheKeepsOnlyWhatFitsAndIsOfItsTable(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		table           string
		bytes, wantUsed int64
	}{
		"all that is left": {"id", 6, 10},
		"a byte more":      {"id", 7, 4},
		"a former table":   {"former", 6, 4},
	} {
		f := &ChangeCache{all: &cacheSet{limit: 10, used: 4, freed: make(chan struct{})}, tableID: "id", versions: map[int64]HotVersion{}}
		f.subscribers = map[*Subscriber]struct{}{{}: {}}
		f.cache(c.table, 1, HotVersion{Bytes: c.bytes}, 0)
		expect.Equal(t, f.all.used, c.wantUsed, name)

		for id, want := range map[string]bool{"id": c.wantUsed == 10, "former": false} {
			_, isCached := f.Cached(id, 1)
			expect.Equal(t, isCached, want, name, id)
		}
	}
}

func TestEverySubscriberLearnsThatAVersionWillNotCome(t *testing.T) {
	t.Parallel()

	wake := make(chan struct{}, 2)
	f := &ChangeCache{expected: map[*expectedVersion]struct{}{}, subscribers: map[*Subscriber]struct{}{{Wake: wake}: {}, {Wake: wake}: {}}}
	f.Expect("id", 1, time.Hour)()
	expect.Equal(t, len(wake), 2)
}

func TestSilverIsAheadOnlyOfTheNewestVersionOfItsOwnBronze(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		merged  int64
		otherID string
		want    bool
	}{{1, "", false}, {2, "", true}, {2, "former", false}} {
		ctx, lake := t.Context(), mem.New("lake")
		outdated := expect.Must(delta.Create(ctx, lake, "bronze/t", bronze.TableOptions("t")))
		expect.NoError(t, bronze.RaiseOffsets(ctx, expect.Must(delta.Open(ctx, lake, "bronze/t")), "c", "t", map[int32]int64{0: 1}))

		merged := silverprogress.New("c")
		merged.Bind("bronze/t", cmp.Or(c.otherID, outdated.Cached().Metadata.ID), nil, c.merged)
		target := expect.Must(delta.Create(ctx, lake, "s", bronze.TableOptions("t")))
		first := target.NewCommit(target.Cached())
		first.Progress(merged.StateID(), -1, 1)
		merged.Put(first, map[string]int64{"bronze/t": c.merged})
		expect.NoError(t, first.Do(ctx).Err)

		expect.Equal(t, expect.Must(IsAhead(ctx, lake, "c", "s", outdated)), c.want, c)
	}
}

func TestEveryBilledSinkWithALimitIsLimited(t *testing.T) {
	t.Parallel()

	all := &accounts{m: map[string]*account{"a": {}, "b": {}, "unlimited": {}, "local": {}}}
	for name, a := range all.m {
		a.Billed.Store(name != "local")
		if name != "unlimited" {
			a.SetSink(&config.Sink{CommitCostLimit: 1})
		}
	}
	expect.Prints(t, slices.Sorted(maps.Keys(all.Spending(all.Limited()))), "[a b]")
}
