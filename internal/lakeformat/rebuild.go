package lakeformat

import "strings"

// A table is rebuilt in a subdirectory whose name begins with one of these. Its data files stay there when they become the table's own.
const (
	// HiddenRebuild begins with an underscore, so the VACUUM of other programs leaves the directory alone.
	HiddenRebuild = "_rebuild-"
	// VisibleRebuild is that of a rebuild which an earlier release has begun.
	VisibleRebuild = "anew-"
)

// RebuildID returns what follows the prefix in the name of a rebuild's directory. ok is false for any other name.
func RebuildID(dir string) (id string, ok bool) {
	if id, ok := strings.CutPrefix(dir, HiddenRebuild); ok {
		return id, true
	}
	return strings.CutPrefix(dir, VisibleRebuild)
}
