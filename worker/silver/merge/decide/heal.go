package decide

import (
	"slices"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// replayDuplicateKeys marks for replay the keys that the table has more than once, so that only the newest row stays. Healed counts them.
func (w *Work) replayDuplicateKeys() {
	slices.SortFunc(w.Table.Twice, fold.ByHash)
	w.Table.Twice = slices.Compact(w.Table.Twice)
	for _, h := range w.Table.Twice[:min(len(w.Table.Twice), duplicateKeysPerMerge)] {
		if w.Table.History() {
			w.markHistory(h).mayChange = true
		} else {
			w.markReplayed(h)
		}
		w.Healed++
	}
}

// duplicateKeysPerMerge bounds how many keys one merge heals.
const duplicateKeysPerMerge = 10_000
