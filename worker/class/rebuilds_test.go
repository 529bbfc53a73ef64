package class

import (
	"context"

	"sluice.io/sluice/internal/cluster"
)

// knowing is a cluster whose oldest node knows a version of commands.
type knowing uint32

func (k knowing) Require(_ context.Context, version uint32) error {
	if version > uint32(k) {
		return cluster.ErrConflict
	}
	return nil
}
