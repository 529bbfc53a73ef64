package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/ownership"
)

func TestPublishingWaitsForTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		known, requests := uint32(9), 0
		p := &publishing{}
		p.gate.require = func(_ context.Context, version uint32) error {
			requests++
			if version > known {
				return ownership.ErrConflict
			}
			return nil
		}
		if p.isPublished(t.Context(), nil, true) || !errors.Is(p.gate.pass(t.Context()), ownership.ErrConflict) || requests != 1 {
			t.Errorf("a table is published beside an older node, or the leader was asked %d times", requests)
		}
		known = 10
		time.Sleep(requireEvery)
		if !p.isPublished(t.Context(), nil, true) {
			t.Error("the table is not published after the upgrade")
		}
	})
}
