// Package poison overwrites memory that is released for reuse, in tests. A reference that outlives the release then reads nonsense
// every time, and not only when the memory happens to be reused.
package poison

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// On reports whether released memory is overwritten. It is true in test binaries that run no benchmarks, and after Enable.
// SLUICE_SCRIBBLE=off turns it off there, for measurements.
var On = testing.Testing() && !measuring()

// Enable turns overwriting on in a binary that tests start. It must be called before any other goroutine runs.
func Enable() { On = !measuring() }

func measuring() bool {
	return os.Getenv("SLUICE_SCRIBBLE") == "off" ||
		slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
}

// Bytes overwrites b, if On is true, with a byte that is valid neither in UTF-8 nor in JSON.
func Bytes(b []byte) { Fill(b, 0xfd) }

// Fill sets all elements of s to nonsense, if On is true.
func Fill[T any](s []T, nonsense T) {
	if !On || len(s) == 0 {
		return
	}
	s[0] = nonsense
	for n := 1; n < len(s); n *= 2 {
		copy(s[n:], s[:n])
	}
}
