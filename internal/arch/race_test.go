package arch

import (
	"go/ast"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// racedBy names, for a package that `make race` omits, one of its packages whose tests run the goroutines of the first.
var racedBy = map[string]string{
	"cmd/sluice/mirror":              "cmd/sluice/tests/simulation",
	"worker/sink/rebuild":            "cmd/sluice/tests/simulation",
	"worker/layout":                  "cmd/sluice/tests/simulation",
	"worker/sink":                    "cmd/sluice/tests/simulation",
	"worker/source/sourceclass":      "cmd/sluice/tests/simulation",
	"worker/erase":                   "cmd/sluice/tests/simulation",
	"worker/source":                  "cmd/sluice/tests/simulation",
	"worker/sink/tabletask":          "worker",
	"worker/class":                   "worker",
	"api/events":                     "api",
	"internal/lake/iceberg/export":   "api",
	"cmd/sluice/node":                "cmd/sluice/tests/simulation",
	"internal/lake/columnar":         "worker",
	"internal/lake/delta/dv":         "worker",
	"internal/lake/delta/rows":       "worker",
	"internal/lake/delta/vacuum":     "worker",
	"worker/controlplane":            "cmd/sluice/tests/simulation",
	"worker/silver/checks/filecheck": "worker",
	"worker/backup/lakefiles":        "worker/backup",
	"worker/health":                  "cmd/sluice/tests/simulation",
	"worker/sink/partitiontask":      "worker",
}

// withoutRace are the folders of commands and tools whose goroutines only `.ci/run full` checks.
var withoutRace = []string{"cmd/sluice/bench", "cmd/sluice/cli", "cmd/sluice/dev", "internal/lake/objstore/faultstore",
	"internal/lake/objstore/storetest", "internal/testkit", "worker/sink/sinktest"}

func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		method, ok := n.Fun.(*ast.SelectorExpr)
		return ok && (method.Sel.Name == "Go" || types.ExprString(method) == "guard.Each")
	}
	return false
}

func TestTheRaceDetectorSeesEveryPackageWithGoroutines(t *testing.T) {
	list, err := os.ReadFile(filepath.Join(root(t), ".ci", "tests", "list"))
	if err != nil {
		t.Fatal(err)
	}

	raced := map[string]bool{}
	for line := range strings.Lines(string(list)) {
		if fields := strings.Fields(line); slices.Contains(fields, "race") {
			raced[fields[0]] = true
		}
	}

	within := func(pkg, folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") }
	for _, s := range sources(t) {
		partOfSilver := within(s.pkg, "worker/silver") // The tests of package worker run its merges and compactions.
		exempt := slices.ContainsFunc(withoutRace, func(folder string) bool { return within(s.pkg, folder) })
		if s.test || partOfSilver || exempt || raced[s.pkg] || raced[racedBy[s.pkg]] {
			continue
		}

		for n := range ast.Preorder(s.file) {
			if startsGoroutine(n) {
				t.Errorf("%s starts a goroutine: give %s the place race in .ci/tests/list", s.path, s.pkg)
				break
			}
		}
	}
}
