package arch

import (
	"go/ast"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestListsSelectOnlyTheirTests checks the lists in .ci/tests. The flags -run and -skip match a name in every package, so an entry would
// also take a test of the same name in another package out of make test.
func TestListsSelectOnlyTheirTests(t *testing.T) {
	packagesOf := map[string][]string{}
	for _, s := range sources(t) {
		for _, declaration := range s.file.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok && s.test {
				packagesOf[function.Name.Name] = append(packagesOf[function.Name.Name], s.pkg)
			}
		}
	}

	for _, list := range []string{"slow", "histories", "external", "repeats", "unraced", "full"} {
		text, err := os.ReadFile(filepath.Join(root(t), ".ci", "tests", list))
		if err != nil {
			t.Fatal(err)
		}

		entries := strings.Split(strings.TrimSpace(string(text)), "\n")
		entries = slices.DeleteFunc(entries, func(line string) bool { return strings.HasPrefix(line, "#") })
		for _, entry := range entries {
			pkg, pattern, _ := strings.Cut(entry, ".")
			name, _, _ := strings.Cut(pattern, "/")
			if !slices.Contains(packagesOf[name], pkg) {
				t.Errorf(".ci/tests/%s names %s, but there is no such test: write PACKAGE.Test, or remove the line", list, entry)
			}

			for _, other := range packagesOf[name] {
				if !slices.Contains(entries, other+"."+pattern) {
					t.Errorf("%s in .ci/tests/%s would also select %s.%s: rename one of the tests", entry, list, other, name)
				}
			}
		}
	}
}
