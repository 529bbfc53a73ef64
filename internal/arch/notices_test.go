package arch

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"sluice.io/sluice/internal/notice"
)

var (
	kindName   = regexp.MustCompile(`^([kK]ind|[nN]otice)[A-Z]|Kind$`)
	hyphenated = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)+$`)
)

// noticeKinds returns the kinds of notices that a package names: as the Kind of a notice.Key, as a constant whose name says so, or as
// the first argument of a function whose first parameter is called kind.
func noticeKinds(files []*ast.File) (kinds []string) {
	constants := map[string]string{}
	text := func(e ast.Expr) string {
		if literal, ok := e.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			value, _ := strconv.Unquote(literal.Value) // the parser has accepted it
			return value
		}
		return constants[lastName(e)]
	}

	inspect := func(visit func(ast.Node)) {
		for _, file := range files {
			for n := range ast.Preorder(file) {
				visit(n)
			}
		}
	}

	takesKind := map[string]bool{}
	inspect(func(n ast.Node) {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				name := n.Names[i].Name
				constants[name] = text(value)
				if kindName.MatchString(name) && hyphenated.MatchString(constants[name]) {
					kinds = append(kinds, constants[name])
				}
			}
		case *ast.FuncDecl:
			if params := n.Type.Params.List; len(params) > 0 && len(params[0].Names) > 0 && params[0].Names[0].Name == "kind" {
				takesKind[n.Name.Name] = true
			}
		}
	})

	inspect(func(n ast.Node) {
		switch n := n.(type) {
		case *ast.CallExpr:
			if takesKind[lastName(n.Fun)] && len(n.Args) > 0 && hyphenated.MatchString(text(n.Args[0])) {
				kinds = append(kinds, text(n.Args[0]))
			}
		case *ast.CompositeLit:
			if of, ok := n.Type.(*ast.SelectorExpr); !ok || lastName(of.X) != "notice" || (of.Sel.Name != "Key" && of.Sel.Name != "Notice") {
				return
			}
			for _, element := range n.Elts {
				if field, ok := element.(*ast.KeyValueExpr); ok && lastName(field.Key) == "Kind" && text(field.Value) != "" {
					kinds = append(kinds, text(field.Value))
				}
			}
		}
	})
	return kinds
}

// lastName returns the name of an identifier, or the part of a selector after its dot.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

func TestKindsOfNoticesAreRegistered(t *testing.T) {
	files := map[string][]*ast.File{}
	usesNotices := map[string]bool{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		files[s.pkg] = append(files[s.pkg], s.file)
		if slices.ContainsFunc(s.file.Imports, func(i *ast.ImportSpec) bool { return i.Path.Value == `"`+module+`/internal/notice"` }) {
			usesNotices[s.pkg] = true
		}
	}

	var registered []string
	for _, kind := range notice.Kinds() {
		registered = append(registered, kind.Name)
	}
	if !slices.IsSorted(registered) {
		t.Error("the kinds in internal/notice/kinds.go must be sorted by name.")
	}

	used := map[string]bool{}
	for pkg := range usesNotices {
		for _, kind := range noticeKinds(files[pkg]) {
			used[kind] = true
			if !slices.Contains(registered, kind) {
				t.Errorf("%s has the kind of notice %q: add it to internal/notice/kinds.go.", pkg, kind)
			}
		}
	}

	for _, kind := range registered {
		if !used[kind] {
			t.Errorf("no package has a constant for the kind of notice %q: declare one, or remove it from internal/notice/kinds.go.", kind)
		}
	}
}
