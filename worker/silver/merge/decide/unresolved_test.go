package decide

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
)

var unresolvedRow = &fold.Image{Unresolved: true, From: map[int]fold.Stamp{1: {}}}

// withUnresolved returns a merge of a table that has unresolved values for the keys 0 to n-1.
func withUnresolved(n uint64) *Work {
	w := workOn("", "")
	w.Table.Recalls = true
	for key := range n {
		w.State.Unresolved = append(w.State.Unresolved, keyNumber(key))
	}
	return w
}

func TestADeleteOrACertainRowResolvesAKey(t *testing.T) {
	t.Parallel()

	w := withUnresolved(6)
	w.NoteUnresolved()
	expect.Equal(t, w.StateChanged, false)

	w.Dels = []Deletion{{Hash: keyNumber(0)}, {Hash: keyNumber(1)}}
	w.Winners = []Winner{{Hash: keyNumber(2)}, {Hash: keyNumber(3), Image: unresolvedRow}, {Hash: keyNumber(4), Image: &fold.Image{}}}
	w.markReplayed(keyNumber(6)).line = &replay.Line{Last: &fold.Image{}}
	w.markReplayed(keyNumber(7)).line = &replay.Line{Last: unresolvedRow}
	w.NoteUnresolved()
	expect.Equal(t, w.State.Unresolved, []fold.Hash{keyNumber(3), keyNumber(5), keyNumber(7)})
	expect.Equal(t, w.StateChanged, true)
}

func TestTheNumberOfUnresolvedKeysIsLimited(t *testing.T) {
	t.Parallel()

	w := withUnresolved(maxUnresolved - 1)
	for i := range uint64(2) {
		w.markReplayed(keyNumber(maxUnresolved + i)).line = &replay.Line{Last: unresolvedRow}
	}
	w.NoteUnresolved()
	expect.Equal(t, len(w.State.Unresolved), maxUnresolved)
}
