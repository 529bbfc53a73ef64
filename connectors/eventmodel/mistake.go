package eventmodel

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Mistake is a mistake in a model, with its position. Line and Column start at 1.
type Mistake struct {
	Line   int    `json:"line"`
	Column int    `json:"column"`
	Text   string `json:"text"`
}

func (m Mistake) String() string {
	return fmt.Sprintf("line %d, column %d: %s", m.Line, m.Column, m.Text)
}

// Mistakes is the error of Parse: all mistakes in the order of the text.
type Mistakes []Mistake

func (m Mistakes) Error() string {
	all := make([]string, len(m))
	for i := range m {
		all[i] = m[i].String()
	}
	return strings.Join(all, "; ")
}

// page is the text of a model with its mistakes.
type page struct {
	lines []string
	found Mistakes
	// leaked has the mistakes that Model.Leaks returns; nil: none.
	leaked *page
}

func (p *page) wrong(n *yaml.Node, format string, args ...any) {
	p.wrongAt(n.Line, n.Column, format, args...)
}

func (p *page) wrongAt(line, column int, format string, args ...any) {
	p.found = append(p.found, Mistake{max(line, 1), max(column, 1), fmt.Sprintf(format, args...)})
}

// err returns the mistakes as an error, or nil if there are none.
func (p *page) err() error {
	if len(p.found) == 0 {
		return nil
	}
	slices.SortStableFunc(p.found, func(a, b Mistake) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column)) })
	return slices.Compact(p.found)
}

// within converts a position in the text of a node to one in the model. Both columns start at 1. For folded text or
// text with escapes it returns the position of the node.
func (p *page) within(n *yaml.Node, line, column int) (int, int) {
	text := strings.Split(n.Value, "\n")
	if line < 1 || line > len(text) {
		return n.Line, n.Column
	}

	at, before := n.Line, 0
	switch n.Style &^ yaml.TaggedStyle {
	case yaml.LiteralStyle:
		at += line // the text begins on the line after the sign
		if at > len(p.lines) {
			return n.Line, n.Column
		}
		before = strings.Index(p.lines[at-1], text[line-1])
	case yaml.SingleQuotedStyle, yaml.DoubleQuotedStyle:
		before = p.offset(n) + 1
	default:
		before = p.offset(n)
	}

	if at > len(p.lines) || before < 0 || before > len(p.lines[at-1]) || !strings.HasPrefix(p.lines[at-1][before:], text[line-1]) {
		return n.Line, n.Column
	}
	return at, utf8.RuneCountInString(p.lines[at-1][:before]) + column
}

// offset returns the position at which a node begins in its line, or -1 if it is not known.
func (p *page) offset(n *yaml.Node) int {
	if n.Line < 1 || n.Line > len(p.lines) {
		return -1
	}
	rest := p.lines[n.Line-1]
	for range n.Column - 1 {
		_, size := utf8.DecodeRuneInString(rest)
		rest = rest[size:]
	}
	return len(p.lines[n.Line-1]) - len(rest)
}
