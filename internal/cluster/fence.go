package cluster

import (
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
)

// FenceProperty is the table property that contains a Fence.
const FenceProperty = lakeformat.PropFence

// Fence is a place in the Raft log of a cluster. A table that has one refuses the commits of nodes that have not acted on the log up to
// there, since they may be running tasks that are no longer theirs.
type Fence struct {
	Cluster string
	Index   uint64
}

// String returns the value of FenceProperty.
func (f Fence) String() string { return f.Cluster + "/" + strconv.FormatUint(f.Index, 10) }

// ParseFence returns the Fence in a value of FenceProperty, or the zero value if there is none.
func ParseFence(value string) Fence {
	cluster, number, _ := strings.Cut(value, "/")
	index, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return Fence{}
	}
	return Fence{cluster, index}
}
