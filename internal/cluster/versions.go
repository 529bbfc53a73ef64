package cluster

// This file lists the versions of the cluster's commands.
//
// During a rolling upgrade, nodes of two releases form one cluster, and the older ones would ignore or misread what the newer ones can
// store. So each node reports the newest version that it knows, and a feature depends on a version in one of two ways:
//
//   - It waits until all members know the version. That is enough if an older node which returns later can do no harm.
//   - It requires the version. The leader records that in the Raft log, and older nodes can never join again. RollbackWindow warns first.
//
// The numbers are stored, so they never change. A feature names its own constant after one of these, and gives its reason there.

const (
	// FirstVersion is the version of release 0.1.
	FirstVersion = 1
	// VersionOutbox came with release 0.2, and has the commands for dashboards.
	VersionOutbox = 4
	// VersionGenerations is the version of release 0.4.
	VersionGenerations = 8
	// VersionAppends is the version of release 0.6.
	VersionAppends = 10
	// VersionCopies is the version of release 0.10.
	VersionCopies = 14
	// VersionSaltedKeys is the version of release 0.12.
	VersionSaltedKeys = 16

	// FloorVersion is the version that a cluster must use before a node of this release works in it. So nothing that came with this version or
	// an older one needs a check of its own.
	FloorVersion = VersionSaltedKeys

	// NextVersion is the version of this source tree. When it is released, its features get a constant of their own, and NextVersion is
	// raised.
	NextVersion = 17
)
