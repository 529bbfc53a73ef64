package spelling

import (
	"slices"
	"testing"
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
