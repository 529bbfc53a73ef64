package class

import (
	"context"
	"time"
)

// HiddenRebuildVersion is needed for a rebuild in a hidden directory, which the erasures of older nodes would leave out.
const HiddenRebuildVersion = 10

// MayHideRebuilds reports whether all nodes of a cluster know hidden rebuilds, and if so keeps older nodes out from then on. It reports
// false if cluster is no VersionRequirer or does not answer, since a visible directory works with all releases.
func MayHideRebuilds(ctx context.Context, cluster any) bool {
	requirer, ok := cluster.(VersionRequirer)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return ok && requirer.Require(ctx, HiddenRebuildVersion) == nil
}
