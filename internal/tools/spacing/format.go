package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"reflect"
	"slices"
	"strings"
)

var (
	errNotFormatted = errors.New("the file is not formatted; run make fmt")
	errTreeChanged  = errors.New("formatting would change the meaning of the file, which is a bug in internal/tools/spacing")
)

// file is a parsed source file.
type file struct {
	source    []byte
	syntax    *ast.File
	positions *token.File
}

// insertion is text to add in front of a position. The rules only insert, so they cannot lose code or comments.
type insertion struct {
	at   token.Pos
	text string
}

// rules are applied in this order, since the length of a paragraph depends on how its literals are written.
var rules = []func(*file) []insertion{parenthesize, expandLiterals, separateSteps}

// formatSource returns source formatted by gofmt and by all rules.
func formatSource(source []byte) ([]byte, error) {
	original, err := parse(source)
	if err != nil {
		return nil, err
	}
	if ast.IsGenerated(original.syntax) {
		return source, nil
	}

	// gofmt sorts imports, so its result is the tree to compare with.
	plain, err := original.insert(nil)
	if err != nil {
		return nil, err
	}

	current := plain
	for _, rule := range rules {
		insertions := rule(current)
		if len(insertions) == 0 {
			continue
		}
		current, err = current.insert(insertions)
		if err != nil {
			return nil, err
		}
	}

	if current != plain && !slices.Equal(outline(plain.syntax), outline(current.syntax)) {
		return nil, errTreeChanged
	}
	return current.source, nil
}

func parse(source []byte) (*file, error) {
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, "", source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return &file{source: source, syntax: syntax, positions: files.File(syntax.Pos())}, nil
}

// insert returns the file with the insertions, formatted by gofmt.
func (f *file) insert(insertions []insertion) (*file, error) {
	slices.SortStableFunc(insertions, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })

	var edited []byte
	copied := 0
	for _, in := range insertions {
		offset := f.positions.Offset(in.at)
		edited = append(edited, f.source[copied:offset]...)
		edited = append(edited, in.text...)
		copied = offset
	}
	edited = append(edited, f.source[copied:]...)

	formatted, err := format.Source(edited)
	if err != nil {
		return nil, err
	}
	return parse(formatted)
}

func (f *file) line(pos token.Pos) int {
	return f.positions.PositionFor(pos, false).Line
}

// outline lists the nodes of a tree in order, with their nesting, names, values and operators. It leaves out positions, comments and
// parentheses. The nesting already shows what the parentheses group.
func outline(root ast.Node) []string {
	var items []string
	var open []ast.Node

	ast.Inspect(root, func(node ast.Node) bool {
		switch node.(type) {
		case *ast.CommentGroup:
			return false
		case *ast.ParenExpr:
		case nil:
			closed := open[len(open)-1]
			open = open[:len(open)-1]
			if _, isParen := closed.(*ast.ParenExpr); !isParen {
				items = append(items, "end")
			}
			return false
		default:
			items = append(items, describe(node))
		}

		open = append(open, node)
		return true
	})
	return items
}

// describe returns the type of a node, and those of its fields that are names, values or operators.
func describe(node ast.Node) string {
	value := reflect.ValueOf(node).Elem()
	var text strings.Builder
	text.WriteString(value.Type().Name())

	for _, field := range value.Fields() {
		switch detail := field.Interface().(type) {
		case string, bool, token.Token, ast.ChanDir:
			text.WriteString(fmt.Sprint(" ", detail))
		}
	}
	return text.String()
}
