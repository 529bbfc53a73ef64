package fieldpath

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestPathsFollowTransforms(t *testing.T) {
	step := func(class, option, value string) Step {
		return Step{class + "$Value", map[string]string{option: value}}
	}
	extract, hoist := step("ExtractField", "field", "data"), step("HoistField", "field", "doc")
	rename, flatten := step("ReplaceField", "renames", "user:person"), step("Flatten", "delimiter", "_")

	for _, c := range []struct {
		steps               []Step
		path, before, after string
	}{
		{[]Step{extract}, "ssn", "data.ssn", ""},
		{[]Step{extract}, "data.ssn", "data.data.ssn", "ssn"},
		{[]Step{step("ExtractField", "field", "after")}, "ssn", "after.ssn before.ssn", ""},
		{[]Step{{"ExtractField$Key", extract.Options}}, "data.ssn", "", ""},
		{[]Step{hoist, flatten}, "doc_ssn", "ssn", "doc_doc_ssn"},
		{[]Step{rename, flatten}, "person_ssn", "user.ssn", ""},
		{[]Step{rename, flatten}, "user.ssn", "", "person_ssn"},
		{[]Step{rename}, "person_ssn", "", ""},
		{[]Step{rename, flatten}, "person.ssn", "user.ssn", "person_ssn"},
	} {
		before := strings.Join(Before(c.steps, []string{c.path})[1:], " ")
		after := strings.Join(After(c.steps, []string{c.path})[1:], " ")
		if before != c.before || after != c.after {
			t.Errorf("%s with %v was %q and becomes %q, want %q and %q", c.path, c.steps, before, after, c.before, c.after)
		}
	}
}

func TestEveryPathFollowsEveryRenameOnce(t *testing.T) {
	swap := []Step{{"ReplaceField$Value", map[string]string{"renames": "a:b, b : a, c:d"}}}
	expect.Prints(t, Before(swap, []string{"a", "b", "D", "b.m"}), "[a b D b.m a.m c]")
	expect.Prints(t, After(swap, []string{"a", "b", "C", "b.m"}), "[a b C b.m d a.m]")
}

func TestAPathThatIsLeftBehindDoesNotReturn(t *testing.T) {
	steps := []Step{{"ExtractField$Value", map[string]string{"field": "`data`"}}, {"HoistField$Value", map[string]string{"field": "after"}}}
	expect.Equal(t, After(steps, []string{"meta", "data.ssn"}), []string{"meta", "data.ssn", "after.ssn"})
}
