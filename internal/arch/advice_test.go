package arch

import (
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// assumptions lists what a notice may only say after it has asked whether that fits its table.
var assumptions = []struct {
	what      string
	words     *regexp.Regexp
	questions []string
}{
	{"that the table has bronze", regexp.MustCompile(` [Bb]ronze([ ,;:]|\.[ "])|"Bronze `), []string{"IsOnlyCopy", "HasRawRecords"}},
	{"that rows can be sent again", regexp.MustCompile(`[ -]snapshot|all rows again|sent again|^takeSnapshot$|SnapshotAdvice$`),
		[]string{"Appends"}},
}

// fitsAnyway has the packages, files and declarations that need not ask, with the reasons.
var fitsAnyway = map[string]string{
	"worker/internal/source/": "its notices are about the tables of a database",
}

// mentions reports whether some code has a name or a string that matches.
func mentions(code ast.Node, matches func(string) bool) bool {
	for n := range ast.Preorder(code) {
		if name, ok := n.(*ast.Ident); ok && matches(name.Name) {
			return true
		}
		if literal, ok := n.(*ast.BasicLit); ok && matches(literal.Value) {
			return true
		}
	}
	return false
}

// An appended table stores an event that is sent again a second time, and a table without bronze cannot be restored from it. This test
// reads each file that writes the text of a notice, so it also covers the kinds that are added later.
func TestAdviceFitsTheTable(t *testing.T) {
	writesNotices := regexp.MustCompile(`^(Notice|Finding|[rR]epair)$`)
	unused := maps.Clone(fitsAnyway)
	isExcused := func(place string) bool {
		for prefix := range fitsAnyway {
			if strings.HasPrefix(place, prefix) {
				delete(unused, prefix)
				return true
			}
		}
		return false
	}

	for _, s := range sources(t) {
		if s.test || !mentions(s.file, writesNotices.MatchString) {
			continue
		}

		for _, declaration := range s.file.Decls {
			place := s.path + " constants"
			if f, ok := declaration.(*ast.FuncDecl); ok {
				place = s.path + " " + f.Name.Name
			}

			for _, a := range assumptions {
				asks := mentions(declaration, func(name string) bool { return slices.Contains(a.questions, name) })
				if !asks && mentions(declaration, a.words.MatchString) && !isExcused(place) {
					t.Errorf("%s assumes %s: ask %s, or give a reason in fitsAnyway.", place, a.what, strings.Join(a.questions, " or "))
				}
			}
		}
	}

	for prefix := range unused {
		t.Errorf("%s needs no exception any more: remove it from fitsAnyway.", prefix)
	}
}
