package notice

import "testing"

func TestEachKindHasItsOwnShortTitle(t *testing.T) {
	const maxLength = 45

	isTaken := map[string]bool{}
	for _, kind := range Kinds() {
		title := Title(kind.Name)
		if title == "" || title == kind.Name || len(title) > maxLength || isTaken[title] {
			t.Errorf("%s has the title %q: give it one of its own, with at most %d characters.", kind.Name, title, maxLength)
		}
		isTaken[title] = true
	}
}
