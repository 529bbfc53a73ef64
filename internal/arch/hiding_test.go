package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

func TestOnlyPackageHidingReadsTheListsOfHiddenColumns(t *testing.T) {
	lists := []string{"SilverColumnsMask", "SilverColumnsExclude", "SilverColumnsInclude", "BronzeColumnsExclude"}
	found := 0
	for _, s := range sources(t) {
		mayRead := s.test || s.pkg == "connectors/config" || strings.HasSuffix(s.pkg, "/privacy/hiding")
		ast.Inspect(s.file, func(n ast.Node) bool {
			if field, ok := n.(*ast.SelectorExpr); ok && slices.Contains(lists, field.Sel.Name) {
				found++
				if !mayRead {
					t.Errorf("%s reads %s: ask worker/privacy/hiding instead.", s.path, field.Sel.Name)
				}
			}
			return true
		})
	}

	if found == 0 {
		t.Error("nothing reads the lists, so they have other names now: update this test.")
	}
}
