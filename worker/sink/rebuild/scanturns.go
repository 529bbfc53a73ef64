package rebuild

import (
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/testhook"
)

// SmallTableBytes is the size up to which a task reads the rows of several tables at the same time.
const SmallTableBytes = 4 << 20

// scanTurns lets only one large table of an undo at a time use memory for its rows (D9). A nil one has no limit.
type scanTurns struct{ mu testhook.Mutex }

// await waits until some versions of a table may be read, of which any may be nil. The caller must call end afterwards.
func (t *scanTurns) await(versions ...*delta.Snapshot) (end func()) {
	isLarge := func(s *delta.Snapshot) bool { return s != nil && s.SizeBytes() > SmallTableBytes }
	if t == nil || !slices.ContainsFunc(versions, isLarge) {
		return func() {}
	}

	t.mu.Lock()
	return t.mu.Unlock
}
