package cluster

import (
	"fmt"
	"slices"
)

// This file decides whether a change ends a cluster's way back to an earlier release.
//
// There is one rule. Whatever older nodes would misread needs a version of the cluster's commands, and once the cluster uses that version,
// the releases that do not know it cannot join. So whoever needs a version asks Window.Warning first.

// RollbackWarningPrefix begins every result of Window.Warning.
const RollbackWarningPrefix = "this ends the rollback to "

type release struct {
	number string
	// commands is the newest version of commands that its nodes know.
	commands uint32
}

// releases are those for which every end of the rollback is announced, oldest first.
var releases = []release{
	{"0.12", VersionSaltedKeys},
}

// Versioned is the part of the coordinator that knows about versions of commands.
type Versioned interface {
	// UsedVersion returns the newest version that the cluster has used, or was founded with.
	UsedVersion() uint32
}

// RollbackWindow contains the releases to which a cluster can return. The zero value has none.
type RollbackWindow struct{ open []release }

// RollbackWindowOf returns the present Window of a cluster. It is empty if cluster is nil.
func RollbackWindowOf(cluster Versioned) RollbackWindow {
	if cluster == nil {
		return RollbackWindow{}
	}

	used := cluster.UsedVersion()
	return RollbackWindow{slices.DeleteFunc(slices.Clone(releases), func(r release) bool { return r.commands < used })}
}

// IsEmpty reports whether the cluster can return to no release.
func (w RollbackWindow) IsEmpty() bool { return len(w.open) == 0 }

// IsNarrowedBy reports whether using a version of commands would remove a release from the window.
func (w RollbackWindow) IsNarrowedBy(version uint32) bool {
	return !w.IsEmpty() && w.open[0].commands < version
}

// Warning returns a warning if a feature that needs a version of commands would remove a release from the window, and otherwise "".
func (w RollbackWindow) Warning(feature string, needs uint32) string {
	for _, r := range slices.Backward(w.open) {
		if r.commands < needs {
			return fmt.Sprintf("%s%s, which does not support %s. Its nodes can never join this cluster again, even if you revert the change.",
				RollbackWarningPrefix, r.number, feature)
		}
	}
	return ""
}
