package lakeformat

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// The golden file is edited by hand, because a line of a release must never change.
func TestStoredNamesStay(t *testing.T) {
	const path = "testdata/names.golden"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	golden := strings.Split(strings.TrimSpace(string(text)), "\n")

	declared := declaredNames()
	for _, line := range golden {
		if !slices.Contains(declared, line) {
			t.Errorf("%q is no longer declared, but lakes contain it", line)
		}
	}

	for _, line := range declared {
		if !slices.Contains(golden, line) {
			t.Errorf("add the line %q to %s", line, path)
		}
	}
}

func declaredNames() (lines []string) {
	for _, object := range LakeObjects {
		lines = append(lines, "lake object: "+object.Name)
	}
	for _, object := range TableObjects {
		lines = append(lines, "table object: "+object.Name)
	}

	for _, kind := range Kinds {
		for _, stored := range kind.Names {
			lines = append(lines, fmt.Sprintf("%s: %s since %s", kind.Title, stored.Name, stored.Since))
		}
	}
	return lines
}

func TestNoNameHasTwoMeanings(t *testing.T) {
	for _, kind := range Kinds {
		meanings := map[string]string{}
		for _, stored := range kind.Names {
			expect.Equal(t, meanings[stored.Name], "", stored.Name)
			meanings[stored.Name] = stored.Meaning
		}
	}
}

func TestFateOf(t *testing.T) {
	for property, want := range map[string]Fate{
		"sluice.keys":                     {Replaced, Restored},
		"sluice.history.dropped":          {Kept, Kept},
		"sluice.rebuilding":               {Removed, Removed},
		"sluice.of-a-later-release":       {Replaced, Restored},
		"delta.columnMapping.maxColumnId": {Replaced, Restored},
		"delta.logRetentionDuration":      {Kept, Kept},
		"owner":                           {Kept, Kept},
	} {
		expect.Equal(t, FateOf(property), want, property)
	}
}
