package replay

import (
	"slices"

	"sluice.io/sluice/connectors"
)

// letDeletesWinTies keeps a snapshot's row from following a delete with the same position. That row is the very version that was deleted,
// exported before the delete and loaded after it. The events must be sorted.
func (l *Line) letDeletesWinTies() {
	for i := 0; i < len(l.Events); i++ {
		deletion := l.Events[i]
		if deletion.Kind == Left || !deletion.deletes() {
			continue
		}

		end := i + 1
		for end < len(l.Events) && tied(deletion, l.Events[end]) {
			end++
		}

		sharesStream := func(e *Event) bool { return e.Stamp.Stream() == deletion.Stamp.Stream() }
		isNewer := func(e *Event) bool { // A stored row of the same stream has passed this test before.
			return e.Op != connectors.Read || (sharesStream(e) && (e.FollowsLog || e.Kind != New))
		}
		rows := l.Events[i+1 : end]
		if len(rows) == 0 || slices.ContainsFunc(rows, isNewer) {
			continue
		}

		// Rows from elsewhere sort after the delete only by the number of their stream, and may be all that a history has of that version.
		earlier := slices.DeleteFunc(slices.Clone(rows), sharesStream)
		l.Stale += len(rows) - len(earlier)
		l.Events = slices.Replace(l.Events, i, end, append(earlier, deletion)...)
		i += len(earlier)
	}
}
