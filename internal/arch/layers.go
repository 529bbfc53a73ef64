package arch

import (
	"slices"
	"strings"
)

// dataModel stands for the packages connectors and connectors/schema, which define records, values and types for all others.
const dataModel = "the data model"

// layers orders folders from the top down. A folder, with all its subfolders, imports only those in the rows below its own, so no two
// folders import each other. ARCHITECTURE.md says what each is for.
type layers [][]string

var topLayers = layers{
	{"cmd"},
	{"api", "worker", "coordinator", "docs", "deploy"},
	{"connectors", "proto"},
	{"internal/sql", "internal/arch"},
	{"internal/testkit"},
	{"internal/lake", "internal/apitypes", "internal/demo", "internal/tools"},
	{"internal/cluster", "internal/auth", "internal/manual"},
	{"internal/text"},
	{"internal/lakeformat"},
	{dataModel, "internal/notice", "internal/sys", "internal/release"},
}

// workerLayers begins with the package worker itself, which is the runtime.
var workerLayers = layers{
	{"worker"},
	{"worker/health", "worker/controlplane", "worker/backup"},
	{"worker/classes"},
	{"worker/eventstore"},
	{"worker/sink"},
	{"worker/erase"},
	{"worker/source", "worker/takeover", "worker/gold"},
	{"worker/class"},
	{"worker/layout", "worker/deadletter"},
	{"worker/silver", "worker/bronze"},
	{"worker/barrier", "worker/privacy"},
	{"worker/tableio", "worker/packed"},
	{"worker/task"},
}

// topFolder returns the entry of topLayers that a package needs.
func topFolder(pkg string) string {
	if pkg == "connectors" || pkg == "connectors/schema" {
		return dataModel
	}
	if under(pkg, "internal") {
		return firstFolders(pkg, 2)
	}
	return firstFolders(pkg, 1)
}

// workerFolder returns the entry of workerLayers that a package of the worker needs.
func workerFolder(pkg string) string { return firstFolders(pkg, 2) }

func firstFolders(path string, n int) string {
	parts := strings.Split(path, "/")
	return strings.Join(parts[:min(n, len(parts))], "/")
}

// row returns the index of the row with a folder, or -1.
func (l layers) row(folder string) int {
	return slices.IndexFunc(l, func(folders []string) bool { return slices.Contains(folders, folder) })
}

// fault returns why one folder may not import another, or "".
func (l layers) fault(from, to string) string {
	switch {
	case l.row(from) < 0:
		return from + " has no layer: add it to internal/arch/layers.go and to ARCHITECTURE.md."
	case from != to && l.row(to) <= l.row(from):
		return to + " is not below " + from + ": pass in what the code needs, or move it."
	}
	return ""
}

// layerFault returns why a package may not import another, or "". Both are relative to the module.
func layerFault(from, to string) string {
	if under(from, "worker") && under(to, "worker") {
		return workerLayers.fault(workerFolder(from), workerFolder(to))
	}
	return topLayers.fault(topFolder(from), topFolder(to))
}

// testMayImport reports whether a test may import a package although layerFault forbids that. It may use the tools of internal, and check
// its package together with another one of the same top folder.
func testMayImport(from, to string) bool {
	return under(to, "internal/testkit") || firstFolders(from, 1) == firstFolders(to, 1)
}
