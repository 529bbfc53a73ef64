package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"testing"
)

// classPackages implement the connector classes.
var classPackages = []string{
	"worker/sink", "worker/source/sourceclass", "worker/gold", "worker/eventstore",
}

// classFiles are the files outside the packages of classes that may ask for the class of a connector.
var classFiles = []string{
	"connectors/config/lakehouse.go", "connectors/config/parse.go", "connectors/config/gold.go", "connectors/config/eventstore.go",
	"cmd/sluice/node/eventstores/events.go",           // finds the store of a request
	"worker/controlplane/controlplanetest/cluster.go", // makes up configurations for tests
}

var className = regexp.MustCompile(`^((Lakehouse|Gold|EventStore)Class|"(LakehouseSink|LakehouseGold|EventStore)")$`)

// asksForClass reports whether an expression tests which class a connector has.
func asksForClass(n ast.Node) bool {
	name := func(e ast.Expr) string {
		switch e := e.(type) {
		case *ast.Ident:
			return e.Name
		case *ast.SelectorExpr:
			return e.Sel.Name
		case *ast.BasicLit:
			return e.Value
		}
		return ""
	}

	isClass := func(e ast.Expr) bool { return className.MatchString(name(e)) }
	switch n := n.(type) {
	case *ast.CallExpr:
		return slices.Contains([]string{"IsGold", "IsEventStore", "isGold", "isEventStore"}, name(n.Fun))
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && (isClass(n.X) || isClass(n.Y))
	case *ast.CaseClause:
		return slices.ContainsFunc(n.List, isClass)
	}

	return false
}

func TestOnlyClassesAskForTheClass(t *testing.T) {
	found := 0
	for _, s := range sources(t) {
		may := s.test || slices.Contains(classPackages, s.pkg) || slices.Contains(classFiles, s.path)
		ast.Inspect(s.file, func(n ast.Node) bool {
			if asksForClass(n) {
				found++
				if !may {
					t.Errorf("%s asks for the class of a connector: let the class answer, by an interface of worker/class.", s.path)
				}
			}
			return true
		})
	}

	if found == 0 {
		t.Error("the rule does not even find the questions of the classes themselves")
	}
}
