package arch

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// source is one parsed Go file.
type source struct {
	path      string // relative to the root, with slashes
	pkg       string // folder of path, "" for the root
	test      bool
	generated bool
	lines     int
	file      *ast.File
}

func root(t *testing.T) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}

	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		if filepath.Dir(dir) == dir {
			t.Fatal("no go.mod above the test's folder")
		}
		dir = filepath.Dir(dir)
	}
}

// parsed holds the result of sources, since parsing the repository takes longer than all checks together.
var parsed []source

// sources returns all Go files of the repository. Tests must not change them.
func sources(t *testing.T) []source {
	t.Helper()
	if parsed == nil {
		parsed = parseSources(t)
	}
	return parsed
}

func parseSources(t *testing.T) []source {
	t.Helper()
	top := root(t)
	var out []source
	fset := token.NewFileSet()
	err := filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if n := d.Name(); p != top && (strings.HasPrefix(n, ".") || n == "testdata" || n == "data" || n == "bin" || n == "dist") {
				return filepath.SkipDir
			}
			return nil
		}

		if !strings.HasSuffix(p, ".go") {
			return nil
		}
		text, err := os.ReadFile(p)
		if err != nil {
			return err
		}

		f, err := parser.ParseFile(fset, p, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(top, p)
		if err != nil {
			return err
		}

		rel = filepath.ToSlash(rel)
		pkg := ""
		if i := strings.LastIndexByte(rel, '/'); i >= 0 {
			pkg = rel[:i]
		}

		out = append(out, source{
			path:      rel,
			pkg:       pkg,
			test:      strings.HasSuffix(rel, "_test.go"),
			generated: ast.IsGenerated(f),
			lines:     bytes.Count(text, []byte("\n")),
			file:      f,
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func imports(s source) []string {
	var out []string
	for _, i := range s.file.Imports {
		if p, err := strconv.Unquote(i.Path.Value); err == nil {
			out = append(out, p)
		}
	}
	return out
}

func TestLibrariesHaveKeepers(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || forTests(s.pkg) {
			continue // tests may use any library, to compare the code with it
		}

		for _, imp := range imports(s) {
			if msg := keeperFault(s.pkg, imp); msg != "" {
				t.Errorf("%s: %s", s.path, msg)
			}
			for _, f := range forbiddenImports {
				if imp == f.pkg && under(s.pkg, f.in) {
					t.Errorf("%s: %s imports %s: %s.", s.path, s.pkg, imp, f.why)
				}
			}
		}
	}
}

func TestForbiddenCalls(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || (s.file.Name.Name == "main" && under(s.pkg, "internal/tools")) {
			continue // developer tools are separate binaries
		}

		local := map[string]string{} // name in this file → import path
		for _, i := range s.file.Imports {
			p, _ := strconv.Unquote(i.Path.Value)
			name := p[strings.LastIndexByte(p, '/')+1:]
			if i.Name != nil {
				name = i.Name.Name
			}
			local[name] = p
		}

		ast.Inspect(s.file, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			id, ok := sel.X.(*ast.Ident)
			if !ok || local[id.Name] == "" {
				return true
			}

			for _, f := range forbiddenCalls {
				contains := func(folder string) bool { return under(s.pkg, folder) }
				if f.pkg != local[id.Name] || !slices.ContainsFunc(f.in, contains) || slices.ContainsFunc(f.except, contains) {
					continue
				}

				for _, name := range f.names {
					if sel.Sel.Name == name {
						t.Errorf("%s uses %s.%s: %s.", s.path, f.pkg, name, f.why)
					}
				}
			}

			return true
		})
	}
}

func TestFilesStaySmall(t *testing.T) {
	for _, s := range sources(t) {
		if !s.generated && s.lines > maxFileLines {
			t.Errorf("%s has %d lines: a file of more than %d holds two things; split it where they part.", s.path, s.lines, maxFileLines)
		}
	}
}

func TestEveryPackageSaysWhatItIs(t *testing.T) {
	documented, seen := map[string]bool{}, map[string]bool{}
	for _, s := range sources(t) {
		if s.test || s.pkg == "" {
			continue
		}
		seen[s.pkg] = true
		documented[s.pkg] = documented[s.pkg] || s.file.Doc != nil || s.generated
	}

	for pkg := range seen {
		if !documented[pkg] {
			t.Errorf("%s has no package comment: say in a sentence which question it answers.", pkg)
		}
	}
}

// TestRulesBite checks with invented imports that the rule for libraries detects violations.
func TestRulesBite(t *testing.T) {
	for _, c := range []struct {
		from, lib string
		bad       bool
	}{
		{"worker/bronze", "github.com/IBM/sarama", true},
		{"connectors/kafka", "github.com/IBM/sarama", false},
		{"coordinator", "github.com/hashicorp/raft", true},
		{"coordinator/raftnode", "github.com/hashicorp/raft-boltdb/v2", false},
		{"worker", "github.com/apache/arrow/go/v17/arrow", true},
		{"worker", "github.com/twmb/franz-go/pkg/kfake", true},
	} {
		if got := keeperFault(c.from, c.lib) != ""; got != c.bad {
			t.Errorf("keeperFault(%s, %s) = %q", c.from, c.lib, keeperFault(c.from, c.lib))
		}
	}
}
