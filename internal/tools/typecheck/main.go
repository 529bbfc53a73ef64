// Typecheck reports the compile errors that the module and its tests would have on another platform. It takes seconds, whereas go vet
// first compiles every package for that platform.
//
// Usage:
//
//	typecheck OS/ARCH TAGS
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: typecheck OS/ARCH TAGS")
	}
	if err := check(".", os.Args[1], os.Args[2]); err != nil {
		log.Fatalf("The code does not compile for %s:\n%v", os.Args[1], err)
	}
}

// listed is a package as go list prints it.
type listed struct {
	ImportPath, Dir, ForTest           string
	Match                              []string // is empty for a library
	GoFiles, TestGoFiles, XTestGoFiles []string

	// These are set once the package has been imported.
	types   *types.Package
	checker *types.Checker
}

// program has the module's packages and all that they import.
type program struct {
	packages  map[string]*listed
	positions *token.FileSet
	errs      []error
}

// check returns the errors of the module in a directory.
func check(dir, platform, tags string) error {
	system, architecture, _ := strings.Cut(platform, "/")
	list := exec.Command("go", "list", "-deps", "-test", "-tags", tags,
		"-json=ImportPath,Dir,ForTest,Match,GoFiles,TestGoFiles,XTestGoFiles", "./...")
	list.Dir = dir
	list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+architecture, "CGO_ENABLED=0")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}

	p := &program{packages: map[string]*listed{}, positions: token.NewFileSet()}
	var own []*listed
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		pkg := &listed{}
		if err := decoder.Decode(pkg); err != nil {
			return fmt.Errorf("read the output of go list: %w", err)
		}

		p.packages[pkg.ImportPath] = pkg
		if len(pkg.Match) > 0 && pkg.ForTest == "" {
			own = append(own, pkg)
		}
	}

	// The tests are added last, so that no package can use the names in those of another.
	for _, pkg := range own {
		p.load(pkg)
	}
	for _, pkg := range own {
		p.addFiles(pkg, pkg.TestGoFiles)
		p.load(&listed{ImportPath: pkg.ImportPath + "_test", Dir: pkg.Dir, Match: pkg.Match, GoFiles: pkg.XTestGoFiles})
	}

	return errors.Join(p.errs...)
}

// Import implements types.Importer.
func (p *program) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}

	pkg := cmp.Or(p.packages[path], p.packages["vendor/"+path]) // The standard library has its own copies of some packages.
	if pkg == nil {
		return nil, fmt.Errorf("go list has not found %s", path)
	}

	p.load(pkg)
	return pkg.types, nil
}

// load checks a package without its tests, once. Of a library, only the declarations matter.
func (p *program) load(pkg *listed) {
	if pkg.types != nil {
		return
	}

	config := &types.Config{Importer: p, IgnoreFuncBodies: len(pkg.Match) == 0}
	config.Error = func(error) {} // Without it, the checker stops at the first error, and all importers of the package fail too.
	pkg.types = types.NewPackage(pkg.ImportPath, "")
	pkg.checker = types.NewChecker(config, p.positions, pkg.types, nil)
	p.addFiles(pkg, pkg.GoFiles)
}

func (p *program) addFiles(pkg *listed, names []string) {
	var files []*ast.File
	for _, name := range names {
		file, err := parser.ParseFile(p.positions, filepath.Join(pkg.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			p.errs = append(p.errs, err)
			return
		}
		files = append(files, file)
	}

	p.errs = append(p.errs, pkg.checker.Files(files))
}
