package class

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/ownership"
)

// knowing is a cluster whose oldest node knows a version of commands.
type knowing uint32

func (k knowing) Require(_ context.Context, version uint32) error {
	if version > uint32(k) {
		return ownership.ErrConflict
	}
	return nil
}

func TestRebuildsAreHiddenOnlyIfAllNodesKnowThat(t *testing.T) {
	t.Parallel()
	for cluster, want := range map[VersionRequirer]bool{knowing(9): false, knowing(10): true, nil: false} {
		if got := MayHideRebuilds(t.Context(), cluster); got != want {
			t.Errorf("%v: %t", cluster, got)
		}
	}
}
