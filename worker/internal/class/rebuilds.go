package class

import (
	"context"
	"time"

	"sluice.io/sluice/internal/clusterport"
	"sluice.io/sluice/internal/commandversion"
)

// HiddenRebuildVersion is needed for a rebuild in a hidden directory, which the erasures of older nodes would leave out.
const HiddenRebuildVersion = commandversion.Appends

// RebuildOrderVersion is needed for a rebuildlog.Order. Older nodes would leave it behind when they cancel its rebuild.
const RebuildOrderVersion = commandversion.SortOrders

// MayHideRebuilds reports whether all nodes of a cluster know hidden rebuilds, and if so keeps older nodes out from then on. It reports
// false if cluster is nil or does not answer, since a visible directory works with all releases.
func MayHideRebuilds(ctx context.Context, cluster VersionRequirer) bool {
	return AllKnow(ctx, cluster, HiddenRebuildVersion)
}

// AllKnow is like MayHideRebuilds for any version of commands.
func AllKnow(ctx context.Context, cluster VersionRequirer, version uint32) bool {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return cluster != nil && cluster.Require(ctx, version) == nil
}

// PointVersion is known by the nodes that keep the points of topics. Points never make the cluster use it, so it can be rolled back.
const PointVersion = commandversion.Signals

// IsKnownByAll reports whether all nodes of a cluster know a version of commands. Unlike AllKnow, it keeps no older node out.
func IsKnownByAll(cluster Cluster, version uint32) bool {
	return clusterport.Adapt(cluster).CanRequire(version)
}
