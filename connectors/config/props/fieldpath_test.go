package props

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestPathsFollowTransforms(t *testing.T) {
	step := func(class, option, value string) PathStep {
		return PathStep{class + "$Value", map[string]string{option: value}}
	}
	extract, hoist := step("ExtractField", "field", "data"), step("HoistField", "field", "doc")
	rename, flatten := step("ReplaceField", "renames", "user:person"), step("Flatten", "delimiter", "_")

	for _, c := range []struct {
		steps               []PathStep
		path, before, after string
	}{
		{[]PathStep{extract}, "ssn", "data.ssn", ""},
		{[]PathStep{extract}, "data.ssn", "data.data.ssn", "ssn"},
		{[]PathStep{step("ExtractField", "field", "after")}, "ssn", "after.ssn before.ssn", ""},
		{[]PathStep{{"ExtractField$Key", extract.Options}}, "data.ssn", "", ""},
		{[]PathStep{hoist, flatten}, "doc_ssn", "ssn", "doc_doc_ssn"},
		{[]PathStep{rename, flatten}, "person_ssn", "user.ssn", ""},
		{[]PathStep{rename, flatten}, "user.ssn", "", "person_ssn"},
		{[]PathStep{rename}, "person_ssn", "", ""},
		{[]PathStep{rename, flatten}, "person.ssn", "user.ssn", "person_ssn"},
	} {
		before := strings.Join(PathsBefore(c.steps, []string{c.path})[1:], " ")
		after := strings.Join(PathsAfter(c.steps, []string{c.path})[1:], " ")
		if before != c.before || after != c.after {
			t.Errorf("%s with %v was %q and becomes %q, want %q and %q", c.path, c.steps, before, after, c.before, c.after)
		}
	}
}

func TestEveryPathFollowsEveryRenameOnce(t *testing.T) {
	swap := []PathStep{{"ReplaceField$Value", map[string]string{"renames": "a:b, b : a, c:d"}}}
	expect.Prints(t, PathsBefore(swap, []string{"a", "b", "D", "b.m"}), "[a b D b.m a.m c]")
	expect.Prints(t, PathsAfter(swap, []string{"a", "b", "C", "b.m"}), "[a b C b.m d a.m]")
}

func TestAPathThatIsLeftBehindDoesNotReturn(t *testing.T) {
	steps := []PathStep{{"ExtractField$Value", map[string]string{"field": "`data`"}},
		{"HoistField$Value", map[string]string{"field": "after"}}}
	expect.Equal(t, PathsAfter(steps, []string{"meta", "data.ssn"}), []string{"meta", "data.ssn", "after.ssn"})
}
