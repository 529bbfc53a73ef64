package fold

import "testing"

func TestFieldsWithoutAColumnTellVersionsApart(t *testing.T) {
	stored := &Image{Surplus: map[string]string{"pod": "1"}}
	if !Differ(&Image{Surplus: map[string]string{"pod": "2"}}, stored) {
		t.Error("another value counts as the same version")
	}
	if Differ(stored, stored) || Differ(stored, &Image{}) {
		t.Error("an equal or omitted value counts as another version")
	}
}
