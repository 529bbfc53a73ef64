package node

import (
	"context"
	"testing"
)

// upgrading is a cluster whose oldest node knows some version.
type upgrading struct {
	known, required uint32
	err             error
}

func (u *upgrading) CanRequire(version uint32) bool { return u.known >= version }

func (u *upgrading) Require(_ context.Context, version uint32) error {
	u.required = version
	return u.err
}

func TestPublishingWaitsForTheUpgrade(t *testing.T) {
	if old := (&upgrading{known: 9}); mayPublish(t.Context(), old) || old.required != 0 {
		t.Errorf("tables are published beside an older node, or version %d was requested", old.required)
	}
	if mayPublish(t.Context(), &upgrading{known: 10, err: context.DeadlineExceeded}) {
		t.Error("tables are published although older nodes may still join")
	}
	if upgraded := (&upgrading{known: 10}); !mayPublish(t.Context(), upgraded) || upgraded.required != 10 {
		t.Errorf("tables are not published after the upgrade, or it required version %d", upgraded.required)
	}
}
