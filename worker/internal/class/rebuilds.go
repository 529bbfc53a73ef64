package class

import (
	"context"
	"time"
)

// HiddenRebuildVersion is needed for a rebuild in a hidden directory, which the erasures of older nodes would leave out.
const HiddenRebuildVersion = 10

// MayHideRebuilds reports whether all nodes of a cluster know hidden rebuilds, and if so keeps older nodes out from then on. It reports
// false if cluster is nil or does not answer, since a visible directory works with all releases.
func MayHideRebuilds(ctx context.Context, cluster VersionRequirer) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return cluster != nil && cluster.Require(ctx, HiddenRebuildVersion) == nil
}
