// Package expect has the comparisons for tables of cases. The last arguments of each name the case in a failure.
package expect

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// Equal fails unless two values are deeply equal.
func Equal[T any](tb testing.TB, got, want T, inputs ...any) {
	tb.Helper()

	if !reflect.DeepEqual(got, want) {
		tb.Errorf("%+v:\n got %+v\nwant %+v", inputs, got, want)
	}
}

// Prints fails unless fmt prints a value as want.
func Prints(tb testing.TB, got any, want string, inputs ...any) {
	tb.Helper()
	Equal(tb, fmt.Sprint(got), want, inputs...)
}

// Contains fails unless a text contains a part. If the part is empty, the text must be empty too.
func Contains(tb testing.TB, text, part string, inputs ...any) {
	tb.Helper()

	if !strings.Contains(text, part) || (part == "" && text != "") {
		tb.Errorf("%+v:\n got %q\nwant %q in it", inputs, text, part)
	}
}

// Error fails unless the message of an error contains a part. If the part is empty, there must be no error.
func Error(tb testing.TB, err error, part string, inputs ...any) {
	tb.Helper()

	message := ""
	if err != nil {
		message = err.Error()
	}

	Contains(tb, message, part, inputs...)
}

// NoError ends the test if there is an error.
func NoError(tb testing.TB, err error) {
	tb.Helper()

	if err != nil {
		tb.Fatal(err)
	}
}

// Must returns the result of a call that builds a fixture, and panics if the call has failed.
func Must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}

	return result
}
