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
		var board List
		for _, k := range []Key{kept, ended, otherKind, otherTable} {
			board.Raise(Notice{Key: k})
		}

		Sync(&board, c.scope, Notice{Key: kept})

		var got []Key
		for _, n := range board.All() {
			got = append(got, n.Key)
			if n.Count != 1 {
				t.Errorf("%s: %v was counted %d times", name, n.Key, n.Count)
			}
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the board has %v, want %v", name, got, c.want)
		}
	}
}

func TestTheFirstSyncClearsTheNoticesOfAnEarlierRun(t *testing.T) {
	var board List
	board.Raise(Notice{Kind: "a"})

	new(Synced).Sync(&board, OfKinds("a"))
	if open := board.All(); len(open) > 0 {
		t.Errorf("still open: %v", open)
	}
}

func TestASyncedScopeChangesTheBoardOnlyForOtherNotices(t *testing.T) {
	var board List
	var synced Synced
	first, second := Notice{Key: Key{"a", "orders", ""}}, Notice{Key: Key{"a", "users", ""}}

	synced.Sync(&board, OfKinds("a"), first, second)
	expect.Equal(t, len(board.All()), 2)

	board.Clear(first.Key)
	synced.Sync(&board, OfKinds("a"), first, second)
	expect.Equal(t, board.Keys("a"), []Key{second.Key})

	synced.Sync(&board, OfKinds("a"), first)
	expect.Equal(t, board.Keys("a"), []Key{first.Key})

	synced.Sync(&board, OfKinds("a"))
	expect.Equal(t, len(board.All()), 0)
}
