package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestOnlyNewLinesMustFollowTheRules(t *testing.T) {
	for code, want := range map[string]string{
		"var _ = err != nil || done":              "mixes an error",
		"var _ = a || b || (closeErr != nil)":     "mixes an error",
		"func (x *table) f() {}":                  "called x",
		"var _ = err != nil && (a || b)":          "",
		"var _ = owner != nil || done":            "",
		`var _ = "err != nil || done"`:            "",
		"func (table) f(x int) {} // (x *table) ": "",
	} {
		// Each file has the code on its lines 2 to 5, of which the diff adds 3 and 4 in one file, and 5 in the other.
		file := &fstest.MapFile{Data: []byte("package p\n" + strings.Repeat(code+"\n", 4))}
		const diff = "+++ a.go\n@@ -2,0 +3,2 @@\n@@ -9 +5,0 @@\n+++ /dev/null\n@@ -1,3 +0,0 @@\n+++ b.go\n@@ -5 +5 @@ func f()\n"
		findings, err := check(fstest.MapFS{"a.go": file, "b.go": file}, diff)
		if err != nil {
			t.Fatal(err)
		}

		var places []string
		if want != "" {
			places = []string{"a.go:3:", "a.go:4:", "b.go:5:"}
		}
		if len(findings) != len(places) {
			t.Fatalf("%s has the findings %q, want them at %q", code, findings, places)
		}

		for i, finding := range findings {
			if !strings.HasPrefix(finding, places[i]) || !strings.Contains(finding, want) {
				t.Errorf("%s has the finding %q, want %q at %s", code, finding, want, places[i])
			}
		}
	}
}
