// Package middleware lists the layers between a task and its lake, in Stack.Around, and has the parts from which they are built.
package middleware

import (
	"slices"

	"sluice.io/sluice/internal/lake/objstore"
)

// Stack has the function that adds each layer to a lake, or nil to leave it out.
type Stack struct {
	Cache, Signal, Conflicts, Lease, Withdraw, Repeat, Count func(objstore.Bucket) objstore.Bucket
	Mount, Journal, WriteCheck, InFlight                     func(objstore.Bucket) objstore.Bucket
}

// Around returns a lake with its layers. A request passes them from top to bottom. On object storage, it then passes retry.Wrap and
// blob.Guard, which stores.Open adds for all callers. retry.Wrap only makes a few quick attempts, whereas Repeat outlasts an outage.
func (s Stack) Around(lake objstore.Bucket) objstore.Bucket {
	layers := []func(objstore.Bucket) objstore.Bucket{
		// The worker adds these in Runtime.lakeLayers, around those of the node.
		s.Cache,     // It only carries the cache for readers, so its position does not matter.
		s.Signal,    // It wakes those who watch a table. Above Repeat, it sees only the final outcome of a commit.
		s.Conflicts, // It reports a taken version to the tableio.Fence (D3). Were it below Repeat, a commit could conflict with itself.
		s.Lease,     // It refuses the changes of a node that has lost its tasks. Were it below Repeat, that would count as an outage.
		s.Withdraw,  // It deletes an upload that an erasure has overtaken, which Lease would refuse. Above Repeat, it times all attempts.
		s.Repeat,    // It waits out an outage while the node has its lease, if the context names a outage.Caller to inform.
		s.Count,     // It charges the context's connector, and tells its watchdog. It is below Repeat, so it sees each attempt.

		// The node adds these in Node.openTaskLake.
		s.Mount,      // It refuses commits to an unmounted lake. The next two must not take that for a change, or for a fault of the node.
		s.Journal,    // It notes the changed tables for the publisher, but not the deletions that have the publisher's context.
		s.WriteCheck, // It notes whether the node can write. Its own test writes must pass none of the layers above.
		s.InFlight,   // It suspends a commit in the kill test, after every other layer has admitted it.
	}

	for _, wrap := range slices.Backward(layers) {
		if wrap != nil {
			lake = wrap(lake)
		}
	}
	return lake
}
