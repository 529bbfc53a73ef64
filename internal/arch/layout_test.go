package arch

import (
	"go/ast"
	"maps"
	"slices"
	"testing"
)

// layoutExceptions are the files that may tell the layouts of topics apart without package layout, with the reasons.
var layoutExceptions = map[string]string{
	"cmd/sluice/cli/table_verifyrows.go":         "it is outside of worker",
	"cmd/sluice/node/publish.go":                 "it is outside of worker",
	"connectors/cdc/internal/appends/appends.go": "it is outside of worker",
	"worker/class/flows.go":                      "it has a path of any class, and no topic",
	"worker/controlplane/rebuildtable.go":        "it has a path of any class, and no topic",
	"worker/privacy/bans/notices.go":             "layout depends on it",
	"worker/privacy/hiding/policy.go":            "layout depends on it",
	"worker/privacy/keycopy/keycopy.go":          "layout depends on it",
	"worker/silver/appended.go":                  "layout depends on it",
	"worker/silver/checks/renamed.go":            "layout depends on it",
	"worker/silver/checks/schema.go":             "layout depends on it",
}

func TestOnlyPackageLayoutTellsTheLayoutsApart(t *testing.T) {
	questions := []string{"PathNeedsRow", "HasBronze", "SkipsBronze", "AnySkipsBronze"}
	unused := maps.Clone(layoutExceptions)
	for _, s := range sources(t) {
		if s.test || s.pkg == "connectors/config" || s.pkg == "worker/layout" {
			continue
		}

		ast.Inspect(s.file, func(n ast.Node) bool {
			if call, ok := n.(*ast.SelectorExpr); ok && slices.Contains(questions, call.Sel.Name) {
				delete(unused, s.path)
				if layoutExceptions[s.path] == "" {
					t.Errorf("%s calls %s: ask worker/layout instead.", s.path, call.Sel.Name)
				}
			}
			return true
		})
	}

	for path := range unused {
		t.Errorf("%s needs no exception any more: remove it from layoutExceptions.", path)
	}
}
