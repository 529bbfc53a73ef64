package spelling

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestNamesOfColumns(t *testing.T) {
	columns := []string{"ID", "Mail", "MAIL", "note", "NOTE"}
	if got := Spell(columns, []string{"id", "mail", "note", "other"}); !slices.Equal(got, []string{"ID", "mail", "note", "other"}) {
		t.Errorf("spelled %v", got)
	}
	got := slices.DeleteFunc(slices.Clone(columns), func(c string) bool { return !Lists([]string{"id", "mail", "note"}, c, columns) })
	if !slices.Equal(got, []string{"ID", "Mail", "MAIL", "note"}) {
		t.Errorf("listed %v", got)
	}
}

func TestAPathLiesWithinItsColumnButNotWithinAShorterName(t *testing.T) {
	for path, want := range map[string]bool{"user": true, "USER.city": true, "username": false, "use": false, "item.user": false} {
		expect.Equal(t, Covers([]string{"a", "User", "z"}, path), want, path)
		expect.Equal(t, Touches([]string{"a", path, "z"}, "User"), want, path)
	}

	rest, _ := Within("USER.City", "user")
	expect.Equal(t, rest, ".City")
}
