package fieldpath

import (
	"strings"
	"testing"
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
	} {
		before := strings.Join(Before(c.steps, []string{c.path})[1:], " ")
		after := strings.Join(After(c.steps, []string{c.path})[1:], " ")
		if before != c.before || after != c.after {
			t.Errorf("%s with %v was %q and becomes %q, want %q and %q", c.path, c.steps, before, after, c.before, c.after)
		}
	}
}
