package silverwriter

import (
	"context"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestATaskCanEndWhileACommitHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, mem.New("lake"), "")
		var errOffsets, errObstacle error
		n.opts.Merged = func(ctx context.Context, _ Merge) { // This is a moment within the commit.
			ended, end := context.WithCancel(ctx)
			end()

			_, errOffsets = n.Offsets(ended)
			_, errObstacle = n.Obstacle(ended, 0)
		}

		n.write(firstChunk...)
		expect.ErrorIs(t, errOffsets, context.Canceled)
		expect.ErrorIs(t, errObstacle, context.Canceled)
	})
}
