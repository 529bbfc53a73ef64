package decide

import (
	"maps"
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// maxUnresolved limits the number of keys in State.Unresolved.
const maxUnresolved = 1 << 14

// NoteUnresolved updates the list of keys whose rows may have a wrong value, which the Merger later checks against bronze. It adds the
// replayed keys whose new rows have unresolved values, and drops those that are now deleted or certain.
//
// A value stays unresolved when a row changes its key, and the events omit a large value. The two keys may be in different partitions:
//
//	partition 0   insert@10 id=1 photo=p1                  update@20 id=1 photo=p2, delete@30 id=1
//	partition 1                            insert@30 id=2 photo=<omitted>
//
// If partition 0 lags, row 2 can only guess its photo from what row 1 has so far, which is p1. It is written with that value, so that the
// table stays fresh, and its key is noted here. The replay from bronze sees all four events, and finds p2.
func (w *Work) NoteUnresolved() {
	if !w.Table.MayRecall() || len(w.State.Unresolved)+len(w.Replayed) == 0 {
		return
	}

	unresolved := map[fold.Hash]bool{}
	for _, hash := range w.State.Unresolved {
		unresolved[hash] = true
	}

	for i := range w.Dels {
		delete(unresolved, w.Dels[i].Hash)
	}
	for i := range w.Winners {
		winner := &w.Winners[i]
		if winner.Image == nil || !winner.Image.HasUnresolved() {
			delete(unresolved, winner.Hash)
		}
	}

	for i := range w.Replayed {
		image := outcome(w.Replayed[i].line)
		if image != nil && image.HasUnresolved() && len(unresolved) < maxUnresolved {
			unresolved[w.Replayed[i].h] = true
		}
	}

	keys := slices.SortedFunc(maps.Keys(unresolved), fold.ByHash)
	if !slices.Equal(keys, w.State.Unresolved) {
		w.State.Unresolved = keys
		w.StateChanged = true
	}
}
