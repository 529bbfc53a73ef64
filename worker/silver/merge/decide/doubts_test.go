package decide

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/replay"
)

var doubtfulRow = &fold.Image{Doubt: true, From: map[int]fold.Stamp{1: {}}}

// doubting returns a merge of a table that has doubts about the keys 0 to n-1.
func doubting(n uint64) *Work {
	w := workOn("", "")
	w.Table.Recalls = true
	for key := range n {
		w.State.Doubts = append(w.State.Doubts, keyNumber(key))
	}
	return w
}

func TestADoubtEndsWithADeleteOrACertainRow(t *testing.T) {
	t.Parallel()

	w := doubting(6)
	w.NoteDoubts()
	expect.Equal(t, w.StateChanged, false)

	w.Dels = []Deletion{{Hash: keyNumber(0)}, {Hash: keyNumber(1)}}
	w.Winners = []Winner{{Hash: keyNumber(2)}, {Hash: keyNumber(3), Image: doubtfulRow}, {Hash: keyNumber(4), Image: &fold.Image{}}}
	w.markReplayed(keyNumber(6)).line = &replay.Line{Last: &fold.Image{}}
	w.markReplayed(keyNumber(7)).line = &replay.Line{Last: doubtfulRow}
	w.NoteDoubts()
	expect.Equal(t, w.State.Doubts, []fold.Hash{keyNumber(3), keyNumber(5), keyNumber(7)})
	expect.Equal(t, w.StateChanged, true)
}

func TestTheNumberOfDoubtsIsLimited(t *testing.T) {
	t.Parallel()

	w := doubting(maxDoubts - 1)
	for i := range uint64(2) {
		w.markReplayed(keyNumber(maxDoubts + i)).line = &replay.Line{Last: doubtfulRow}
	}
	w.NoteDoubts()
	expect.Equal(t, len(w.State.Doubts), maxDoubts)
}
