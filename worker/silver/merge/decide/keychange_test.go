package decide

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/replay"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func stampAt(n int) fold.Stamp { return fold.Stamp{Epoch: 1, Pos: position(n), Exact: true} }

func keyNumber(n uint64) fold.Hash { return fold.Hash{Lo: n} }

// leave records that a row has changed its key at a position in an earlier merge.
func (w *Work) leave(from, to fold.Hash, at int) {
	pending := &w.Table.State.Pending
	pending.Set(from, append(pending.Of(from), mergestate.Event{Kind: mergestate.Left, Stamp: stampAt(at), To: to}))
}

func TestAKeyIsFollowedAgainOnlyFromAnEarlierPosition(t *testing.T) {
	t.Parallel()

	var f followed
	for _, step := range []struct {
		after int
		want  bool
	}{{30, true}, {30, false}, {40, false}, {20, true}, {0, true}, {10, false}, {0, false}} {
		expect.Equal(t, f.extend(stampAt(step.after)), step.want, step)
	}
}

func TestALateEventReplaysTheKeysThatMayCarryItsValues(t *testing.T) {
	t.Parallel()

	for event, want := range map[string][]uint64{"update@10": {1, 2, 5}, "update@30": {5}, "update@70": nil} {
		w := workOn("", "")
		w.group(keyNumber(9))
		w.Events = []gather.Event{eventOf(event, 1)}
		w.groupByKey()

		// One row has moved on from key 1 to key 2. The row at key 3 has its own values, and key 4 has no row.
		w.leave(onlyKey, keyNumber(1), 20)
		w.leave(keyNumber(1), keyNumber(2), 21)
		w.leave(onlyKey, keyNumber(3), 40)
		w.leave(onlyKey, keyNumber(4), 50)
		w.leave(onlyKey, keyNumber(5), 60)
		for _, key := range []uint64{2, 3, 5} {
			w.Table.Index.Insert(index.At(keyNumber(key), stampAt(60), 0, int64(key), key != 3))
		}

		w.markRelated()
		var got []uint64
		for _, key := range w.Replayed {
			if key.h != onlyKey {
				got = append(got, key.h.Lo)
			}
		}
		slices.Sort(got)
		expect.Equal(t, got, want, event)
	}
}

func TestARowThatLeavesItsKeyIsKeptWhileTheNewKeyMayNeedIt(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		atNewKey         string
		keeps, withImage bool
	}{
		"the new key is unknown":   {"", true, true},
		"it has an older row":      {"update@10", true, true},
		"the order is uncertain":   {"update@0,elsewhere", true, true},
		"it has a whole newer row": {"update@30", false, false},
		"its row carries values":   {"update@30,partial", true, false},
	} {
		row := &fold.Image{Vals: []connectors.Value{connectors.Text("old"), connectors.Text("a")}, Origin: "birth"}
		d := &replay.Departure{To: onlyKey, Change: "move", Row: row, By: &replay.Event{Stamp: stampAt(20)}}
		got, keeps := workOn(c.atNewKey, "").newlyLeft(d, nil, 7)
		expect.Equal(t, []bool{keeps, got.Image != nil}, []bool{c.keeps, c.withImage}, name)

		got.Image = nil
		expect.Equal(t, got, mergestate.Event{Kind: mergestate.Left, Stamp: stampAt(20), To: onlyKey, Change: "move", Born: "birth", AtMs: 7},
			name)
	}
}
