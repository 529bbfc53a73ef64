package decide

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestTheEventsOfASharedKeyComeBackInTheNextMerge(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	line := &replay.Line{
		Shared: true,
		Events: []*replay.Event{
			{Kind: replay.New, Stamp: stampAt(10), Op: connectors.Insert, Tx: "a", From: keyNumber(1)},
			{Kind: replay.New, Stamp: stampAt(20), Op: connectors.Delete, Tx: "b", To: keyNumber(2), Sub: 3},
		},
	}
	w.Table.State.Pending.Set(onlyKey, w.sharedEvents(&currentKey{line: line}, 7))

	for i, e := range line.Events {
		expect.Equal(t, *w.restore(onlyKey, i), replay.Event{Key: onlyKey, Kind: replay.Stored, Ref: i, Event: e.Event})
		expect.Equal(t, w.pending(onlyKey)[i].AtMs, 7)
	}
}

func TestKeyChangesAndUnmatchedDeletesComeBackInTheNextMerge(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	w.Table.State.Pending.Set(onlyKey, []mergestate.Event{
		{Kind: mergestate.Left, Stamp: stampAt(10), To: keyNumber(1), Change: "move", Born: "birth"},
		{Kind: mergestate.Unmatched, Stamp: stampAt(20), TsUs: 5},
	})

	left := w.restore(onlyKey, 0)
	expect.Equal(t, []any{left.Kind, left.To, left.Change, left.Born}, []any{replay.Left, keyNumber(1), "move", "birth"})
	expect.Equal(t, w.restore(onlyKey, 1).TsUs, 5)
}

func TestOnlyAKeyThatRowsMayShareKeepsItsEventsUpToALimit(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		mayBeShared, isShared bool
		events, want          int
	}{{false, false, 2, 0}, {true, false, 2, 2}, {false, true, 64, 64}, {true, true, 65, 0}} {
		key := &currentKey{keep: c.mayBeShared}
		key.line = &replay.Line{Shared: c.isShared, Events: slices.Repeat([]*replay.Event{{Kind: replay.New}}, c.events)}
		expect.Equal(t, len(workOn("", "").sharedEvents(key, 0)), c.want, c)
	}
}
