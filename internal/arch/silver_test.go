package arch

import (
	"slices"
	"strings"
	"testing"
)

// silverOrder lists the packages of the merge from the top down. Each imports only those after it.
var silverOrder = []string{"", "checks", "checks/audit", "index/indexcache", "merge/decide", "evolve/drift", "merge/bulk",
	"merge/keyless", "merge/gather", "checks/filecheck", "compact/sorting", "merge/draft", "table/known", "checks/advice", "compact",
	"index/keyindex", "lifecycle", "admin", "index/follow", "table/stored", "table", "table/record", "index/keyhash", "lifecycle/replace",
	"lifecycle/requested", "merge/historytime", "table/memo", "evolve", "index", "index/runs", "merge/replay", "table/mergestate",
	"checks/lakeview", "checks/upstream", "compact/rowsort", "evolve/nestedjson", "lifecycle/rebuildlog", "merge/fold", "merge/routed",
	"table/progress", "table/rowcache"}

// silverRank returns the index in silverOrder of a folder or import path, or -1. ok is false if it is not a part of silver.
func silverRank(path string) (rank int, ok bool) {
	_, rest, ok := strings.Cut(path, "worker/silver")
	return slices.Index(silverOrder, strings.TrimPrefix(rest, "/")), ok
}

func TestSilverImportsGoDown(t *testing.T) {
	for _, s := range sources(t) {
		rank, ok := silverRank(s.pkg)
		if !ok || s.test || s.pkg == "worker/silver/bench" || s.pkg == "worker/silver/readertest" {
			continue
		}
		if rank < 0 {
			t.Errorf("%s has no place in silverOrder: add it there and to worker/silver/DESIGN.md.", s.pkg)
		}

		for _, path := range imports(s) {
			if other, ok := silverRank(path); ok && other <= rank {
				t.Errorf("%s imports %s, which is above it.", s.path, path)
			}
		}
	}
}
