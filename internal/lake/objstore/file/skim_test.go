package file

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

func TestSkimReturnsOneObjectOfEachFolder(t *testing.T) {
	b, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for key := range strings.FieldsSeq("a/log/1 a/log/2 a/x a/y a/nested/1 b/1 b/2") {
		if err := b.Put(t.Context(), key, nil); err != nil {
			t.Fatal(err)
		}
	}

	for onlyLeaf, want := range map[bool][]string{false: {"a/log", "a/nested", "a", "b"}, true: {"a/log", "b"}} {
		var got []string
		for info, err := range b.List(objstore.WithSkim(t.Context(), objstore.Skim{Leaf: "log", OnlyLeaf: onlyLeaf}), "", "") {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, filepath.Dir(info.Key))
		}

		if !slices.Equal(got, want) {
			t.Errorf("with OnlyLeaf %t: objects in %q, want %q", onlyLeaf, got, want)
		}
	}
}

func TestLeftoverOfARecentCrashIsSweptLater(t *testing.T) {
	dir := t.TempDir()
	b, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	leftover := filepath.Join(dir, tempPrefix+"crashed")
	if err := os.WriteFile(leftover, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, after := range []time.Duration{0, 2 * tempAge} {
		b.sweep(dir, time.Now().Add(after))
		if _, err := os.Stat(leftover); (err == nil) != (after == 0) {
			t.Errorf("after %s: %v", after, err)
		}
	}
}
