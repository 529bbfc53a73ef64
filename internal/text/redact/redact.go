// Package redact keeps the values of rows out of the texts that a cluster agrees on. Those stay in the Raft log of every node, where no
// erasure reaches them.
//
// An error that quotes a value is made with Errorf and Value. Its own text is complete, for the caller of a query and for the node's log.
// Whoever puts an error into a status or a notice uses Text.
package redact

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// hidden stands for a value.
const hidden = "[hidden]"

type value struct{ v any }

// Value marks an argument of Errorf as one that comes from a row.
func Value(v any) any { return value{v} }

// placeholder prints as hidden with any verb, including %w.
type placeholder struct{}

func (placeholder) Error() string              { return hidden }
func (placeholder) Format(f fmt.State, _ rune) { fmt.Fprint(f, hidden) }

// quoting is an error that quotes values.
type quoting struct {
	error
	public string
}

func (e *quoting) Unwrap() error { return e.error }

// Errorf is fmt.Errorf for an error some of whose arguments are a Value.
func Errorf(format string, args ...any) error {
	full, public := slices.Clone(args), slices.Clone(args)
	for i, arg := range args {
		if marked, ok := arg.(value); ok {
			full[i], public[i] = marked.v, placeholder{}
		}
	}
	return &quoting{fmt.Errorf(format, full...), fmt.Errorf(format, public...).Error()}
}

// Rephrase returns an error with a text that contains the text of cause. It does not wrap cause, but hides the same values.
func Rephrase(text string, cause error) error { return &quoting{errors.New(text), hide(text, cause)} }

// Text returns the text of an error without the values that it, or an error that it wraps, has marked.
func Text(err error) string { return hide(err.Error(), err) }

func hide(text string, err error) string {
	if e, ok := err.(*quoting); ok { //nolint:errorlint // this walks the tree itself
		text = strings.ReplaceAll(text, e.Error(), e.public)
	}

	switch e := err.(type) { //nolint:errorlint // as above
	case interface{ Unwrap() error }:
		text = hide(text, e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			text = hide(text, cause)
		}
	}

	return text
}
