package lakeformat

import (
	"slices"
	"strings"
)

// OwnerOfOffsets reports whether a path is that of a table in a directory Offsets. owner is the silver table in whose directory it is, or
// empty if it belongs to the lake.
func OwnerOfOffsets(path string) (owner string, ok bool) {
	before, _, ok := strings.Cut("/"+path, "/"+Offsets)
	if !ok {
		return "", false
	}
	return strings.TrimPrefix(before, "/"), true
}

// IsOffsets reports whether a table or an object is in a directory Offsets.
func IsOffsets(path string) bool {
	_, ok := OwnerOfOffsets(path)
	return ok
}

// WithoutOffsets returns the paths of those tables that are meant for users.
func WithoutOffsets(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), IsOffsets)
}
