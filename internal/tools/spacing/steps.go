package main

import (
	"bytes"
	"go/ast"
	"slices"
)

// This file has the rule that puts blank lines between the steps of a function. It rates the boundary between each two statements, and
// splits at the strongest. A comment usually begins a step, for example, while the check of an error never leaves its call.

// A paragraph is a run of statements without a blank line between them. The longer it is, the less evidence is needed to split it.
const (
	// shortParagraph is the number of lines up to which a paragraph is never split.
	shortParagraph = 9
	// longParagraph is the number of lines above which a weak boundary is enough.
	longParagraph = 14
	// shortestPart is the number of lines that each part of a split paragraph must have.
	shortestPart = 2
	// guardLines is the length of an if statement with one statement in its body.
	guardLines = 3
)

// strength is the evidence that one step ends between two statements, and another begins.
type strength int

const (
	none strength = iota
	weak
	moderate
	strong
)

// statement is a statement together with the comment above it.
type statement struct {
	ast.Stmt
	firstLine int
	lastLine  int
	// lines does not count blank lines, so that spacing an inner block does not change the result for the outer one.
	lines      int
	hasComment bool
}

// separateSteps splits the long paragraphs of all blocks.
func separateSteps(f *file) []insertion {
	lines := bytes.Split(f.source, []byte("\n"))

	var insertions []insertion
	for node := range ast.Preorder(f.syntax) {
		for _, paragraph := range f.paragraphs(statementsOf(node), lines) {
			for _, line := range split(paragraph) {
				insertions = append(insertions, insertion{f.positions.LineStart(line), "\n"})
			}
		}
	}
	return insertions
}

// statementsOf returns the statements of a block or a case. The cases of a switch are not steps, so it returns none for them.
func statementsOf(node ast.Node) []ast.Stmt {
	switch node := node.(type) {
	case *ast.CaseClause:
		return node.Body
	case *ast.CommClause:
		return node.Body
	case *ast.BlockStmt:
		if !slices.ContainsFunc(node.List, isCase) {
			return node.List
		}
	}

	return nil
}

// paragraphs groups statements by the blank lines that already separate them.
func (f *file) paragraphs(list []ast.Stmt, lines [][]byte) [][]statement {
	isBlank := func(line []byte) bool { return len(line) == 0 }

	var paragraphs [][]statement
	for i, stmt := range list {
		current := statement{Stmt: stmt, firstLine: f.line(stmt.Pos()), lastLine: f.line(stmt.End())}
		continues := false
		if i > 0 {
			previousEnd := f.line(list[i-1].End())
			between := lines[previousEnd:max(previousEnd, current.firstLine-1)]
			continues = !slices.ContainsFunc(between, isBlank)
			current.hasComment = len(between) > 0
		}

		for _, line := range lines[current.firstLine-1 : current.lastLine] {
			if !isBlank(line) {
				current.lines++
			}
		}

		if !continues {
			paragraphs = append(paragraphs, nil)
		}
		last := len(paragraphs) - 1
		paragraphs[last] = append(paragraphs[last], current)
	}

	return paragraphs
}

// split returns the lines in front of which a blank line belongs. It splits at the strongest boundary, and among equal ones at the one
// nearest to the middle. Then it splits both parts in the same way.
func split(paragraph []statement) []int {
	total := 0
	for _, stmt := range paragraph {
		total += stmt.lines
	}
	if total <= shortParagraph {
		return nil
	}

	required := moderate
	if total > longParagraph {
		required = weak
	}

	var best, bestShorterPart, above int
	bestStrength := none
	for i := 1; i < len(paragraph); i++ {
		above += paragraph[i-1].lines
		shorterPart := min(above, total-above)
		found := boundary(paragraph[:i], paragraph[i:])
		if found < required || (shorterPart < shortestPart && found < strong) {
			continue
		}

		if found > bestStrength || (found == bestStrength && shorterPart > bestShorterPart) {
			best = i
			bestStrength = found
			bestShorterPart = shorterPart
		}
	}

	if best == 0 {
		return nil
	}

	blankLine := paragraph[best-1].lastLine + 1
	return slices.Concat(split(paragraph[:best]), []int{blankLine}, split(paragraph[best:]))
}

// boundary returns how clearly a step ends after the statements above, and another begins with those below.
func boundary(above, below []statement) strength {
	previous, next := above[len(above)-1], below[0]

	switch {
	case previous.lastLine == next.firstLine, isCallOf(previous.Stmt, "Lock", "RLock"), isCallOf(next.Stmt, "Unlock", "RUnlock"):
		return none
	case isDefer(next.Stmt) && !next.hasComment:
		return none // It releases what the statements above have acquired.
	case isIf(next.Stmt) && prepares(previous, next):
		return none // A check stays with the call whose result it checks.
	case next.hasComment && (len(above) > 1 || previous.lines > 1):
		return strong
	case prepares(previous, next) && next.lines > 1 && previous.lines == 1:
		return none // A variable stays with the block that uses it.
	case isDefer(previous.Stmt):
		return strong
	case isGuard(previous) && isGuard(next):
		return weak
	case isGuard(previous):
		return moderate
	case isBlock(previous) && previous.lines > shortParagraph/2:
		return strong
	case isBlock(previous):
		return moderate
	case previous.lines > guardLines, isBlock(next) && !isGuard(next):
		return moderate
	case len(below) > 1 && isBlock(below[1]) && prepares(next, below[1]) && len(above) > 2:
		return weak
	}

	return none
}

// prepares reports whether a statement assigns or declares a variable that the next one uses. For an if, only its header counts.
func prepares(stmt, next statement) bool {
	users := []ast.Node{next.Stmt}
	if check, ok := next.Stmt.(*ast.IfStmt); ok && !isGuard(next) {
		users = []ast.Node{check.Cond}
		if check.Init != nil {
			users = append(users, check.Init)
		}
	}

	assigned := assignedNames(stmt.Stmt)
	for _, user := range users {
		for node := range ast.Preorder(user) {
			if name, ok := node.(*ast.Ident); ok && name.Name != "_" && slices.Contains(assigned, name.Name) {
				return true
			}
		}
	}
	return false
}

// assignedNames returns the variables and fields that a statement assigns or declares.
func assignedNames(stmt ast.Stmt) []string {
	var names []string
	switch stmt := stmt.(type) {
	case *ast.AssignStmt:
		for _, target := range stmt.Lhs {
			names = append(names, lastName(target))
		}
	case *ast.DeclStmt:
		for node := range ast.Preorder(stmt) {
			if spec, ok := node.(*ast.ValueSpec); ok {
				for _, name := range spec.Names {
					names = append(names, name.Name)
				}
			}
		}
	}

	return names
}

// lastName returns b for both b and a.b, and "" for other expressions.
func lastName(expr ast.Expr) string {
	switch expr := expr.(type) {
	case *ast.Ident:
		return expr.Name
	case *ast.SelectorExpr:
		return expr.Sel.Name
	}
	return ""
}

// isBlock reports whether a statement is a condition, a loop or a switch.
func isBlock(stmt statement) bool {
	switch stmt.Stmt.(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt, *ast.LabeledStmt:
		return true
	}
	return false
}

// isGuard reports whether a statement is a short if, such as the check of an error.
func isGuard(stmt statement) bool {
	check, ok := stmt.Stmt.(*ast.IfStmt)
	return ok && check.Else == nil && (len(check.Body.List) == 1 || stmt.lines <= guardLines+1) && stmt.lines <= guardLines+2
}

func isCallOf(stmt ast.Stmt, names ...string) bool {
	expr, ok := stmt.(*ast.ExprStmt)
	if !ok {
		return false
	}
	call, ok := expr.X.(*ast.CallExpr)
	return ok && slices.Contains(names, lastName(call.Fun))
}

func isCase(stmt ast.Stmt) bool {
	switch stmt.(type) {
	case *ast.CaseClause, *ast.CommClause:
		return true
	}
	return false
}

func isDefer(stmt ast.Stmt) bool {
	_, ok := stmt.(*ast.DeferStmt)
	return ok
}

func isIf(stmt ast.Stmt) bool {
	_, ok := stmt.(*ast.IfStmt)
	return ok
}
