// Newcode checks two rules of style on the lines that a diff adds, since older code does not follow them yet:
//
//   - A condition does not mix an error with another case, which hides what is returned in each of them.
//   - A receiver is not called x.
//
// Usage:
//
//	git diff --no-prefix --unified=0 COMMIT -- '*.go' | newcode
package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	log.SetFlags(0)
	diff, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}

	findings, err := check(os.DirFS("."), string(diff))
	if err != nil {
		log.Fatal(err)
	}
	if len(findings) > 0 {
		log.Fatal(strings.Join(findings, "\n"))
	}
}

// check returns a message for each added line that breaks a rule. The files in tree must be the new side of the diff.
func check(tree fs.FS, diff string) ([]string, error) {
	added, err := addedLines(diff)
	if err != nil {
		return nil, err
	}

	var findings []string
	positions := token.NewFileSet()
	for _, path := range slices.Sorted(maps.Keys(added)) {
		source, err := fs.ReadFile(tree, path)
		if err != nil {
			return nil, err
		}

		file, err := parser.ParseFile(positions, path, source, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		if ast.IsGenerated(file) {
			continue
		}

		for node := range ast.Preorder(file) {
			at, advice := violation(node)
			line := positions.Position(at).Line
			if advice != "" && slices.Contains(added[path], line) {
				findings = append(findings, fmt.Sprintf("%s:%d: %s", path, line, advice))
			}
		}
	}

	return slices.Compact(findings), nil
}

// hunkHeader matches "@@ -7,0 +8,2 @@", which adds the lines 8 and 9. A count of 1 is left out.
var hunkHeader = regexp.MustCompile(`^@@ \S+ \+(\d+)(?:,(\d+))? @@`)

// addedLines returns the numbers of the lines that a diff without context adds to each file.
func addedLines(diff string) (map[string][]int, error) {
	added := map[string][]int{}
	var path string
	for line := range strings.Lines(diff) {
		if name, ok := strings.CutPrefix(line, "+++ "); ok {
			path = strings.TrimSpace(name)
		}
		hunk := hunkHeader.FindStringSubmatch(line)
		if hunk == nil {
			continue
		}

		var first, count int
		if _, err := fmt.Sscan(hunk[1]+" "+cmp.Or(hunk[2], "1"), &first, &count); err != nil {
			return nil, fmt.Errorf("read %q in the diff of %s: %w", line, path, err)
		}
		for i := range count {
			added[path] = append(added[path], first+i)
		}
	}

	return added, nil
}

// errorCheck matches the comparisons of variables such as err and closeErr with nil.
var errorCheck = regexp.MustCompile(`^(err|\w+Err) != nil$`)

// violation returns where a node breaks a rule and what to do about it. The advice is empty if it breaks none.
func violation(node ast.Node) (at token.Pos, advice string) {
	switch node := node.(type) {
	case *ast.BinaryExpr:
		for _, operand := range []ast.Expr{node.X, node.Y} {
			if node.Op == token.LOR && errorCheck.MatchString(types.ExprString(ast.Unparen(operand))) {
				return operand.Pos(), "this condition mixes an error with another case: check the error in an if statement of its own"
			}
		}
	case *ast.FuncDecl:
		if node.Recv != nil && slices.ContainsFunc(node.Recv.List[0].Names, func(name *ast.Ident) bool { return name.Name == "x" }) {
			return node.Pos(), "the receiver is called x: name it after its type"
		}
	}

	return token.NoPos, ""
}
