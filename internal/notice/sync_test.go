package notice

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestSyncClearsOnlyItsScope(t *testing.T) {
	kept, ended := Key{"a", "orders", "id"}, Key{"a", "orders", "total"}
	otherKind, otherTable := Key{"b", "orders", ""}, Key{"a", "users", "id"}
	for name, c := range map[string]struct {
		scope Scope
		want  []Key
	}{
		"one kind":  {OfKinds("a"), []Key{kept, otherKind}},
		"one table": {OfTable("orders", "a", "b"), []Key{kept, otherTable}},
		"a subject": {Where("a", func(k Key) bool { return k.Subject == "id" }), []Key{kept, ended, otherKind}},
	} {
		var reporter List
		for _, k := range []Key{kept, ended, otherKind, otherTable} {
			reporter.Raise(Notice{Key: k})
		}

		Sync(&reporter, c.scope, Notice{Key: kept})

		var got []Key
		for _, n := range reporter.All() {
			got = append(got, n.Key)
			if n.Count != 1 {
				t.Errorf("%s: %v was counted %d times", name, n.Key, n.Count)
			}
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the reporter has %v, want %v", name, got, c.want)
		}
	}
}

func TestTheFirstSyncClearsTheNoticesOfAnEarlierRun(t *testing.T) {
	var reporter List
	reporter.Raise(Notice{Key: Key{Kind: "a"}})

	new(Synced).Sync(&reporter, OfKinds("a"))
	if open := reporter.All(); len(open) > 0 {
		t.Errorf("still open: %v", open)
	}
}

func TestASyncedScopeChangesTheReporterOnlyForOtherNotices(t *testing.T) {
	var reporter List
	var synced Synced
	first, second := Notice{Key: Key{"a", "orders", ""}}, Notice{Key: Key{"a", "users", ""}}

	synced.Sync(&reporter, OfKinds("a"), first, second)
	expect.Equal(t, len(reporter.All()), 2)

	reporter.Clear(first.Key)
	synced.Sync(&reporter, OfKinds("a"), first, second)
	expect.Equal(t, reporter.Keys("a"), []Key{second.Key})

	synced.Sync(&reporter, OfKinds("a"), first)
	expect.Equal(t, reporter.Keys("a"), []Key{first.Key})

	synced.Sync(&reporter, OfKinds("a"))
	expect.Equal(t, len(reporter.All()), 0)
}
