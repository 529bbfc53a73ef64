// Package lakedefaults stores the defaults with which a lake was begun, so that an upgrade neither raises a bill nor shortens time travel.
// A *new lake* is one that had no tables when a cluster, a mirror or a sample that was created with release 0.10 or later began to use it.
package lakedefaults

import (
	"context"

	"sluice.io/sluice/internal/lake/objstore"
)

// VersionLimit is the versions.max of a new lake in a directory.
const VersionLimit = 1000

// Standalone is Settle for `sluice mirror` and `sluice dev`, which call it before they start a node. They begin a new lake only in their
// first run, but limit the versions in any directory without tables.
func Standalone(ctx context.Context, lake objstore.Bucket, isFirstRun bool) (Record, error) {
	latest := Latest(lake)
	isDirectory := latest.VersionsMax > 0

	var proposed Record
	switch {
	case isFirstRun:
		proposed = latest
	case isDirectory:
		proposed = Record{Version: latest.Version, VersionsMax: latest.VersionsMax}
	}

	r, err := Settle(ctx, lake, proposed)
	if !isDirectory { // The lake may have been moved from one.
		r.VersionsMax = 0
	}
	return r, err
}
