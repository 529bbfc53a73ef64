// Package testkit has helpers for the tests of several packages. Production code must not import it.
package testkit

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
)

// Root returns the directory of go.mod.
func Root(tb testing.TB) string {
	tb.Helper()
	dir, err := os.Getwd()
	if err != nil {
		tb.Fatal(err)
	}

	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			tb.Fatal("the repository's root (go.mod) is not above the test's directory")
		}
		dir = parent
	}
}

// Data returns the path of name in this package's testdata, which contains captured change streams and samples of each format.
func Data(tb testing.TB, name string) string {
	tb.Helper()
	return filepath.Join(Root(tb), "internal", "testkit", "testdata", name)
}

// Shared returns the path of name in the directory of data that is not in the repository: test tables of other projects, exchanges with
// Kafka Connect, and the lakes of releases. It is SLUICE_SHARED, or "shared" beside the repository. The test is skipped without it.
//
// A test that calls Shared needs the place external in .ci/tests/list, which keeps it out of make test.
func Shared(tb testing.TB, name string) string {
	tb.Helper()
	dir := cmp.Or(os.Getenv("SLUICE_SHARED"), filepath.Join(filepath.Dir(Root(tb)), "shared"))
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err != nil {
		tb.Skipf("SKIPPED: this test needs data that is not in the repository: %v", err)
	}
	return path
}
