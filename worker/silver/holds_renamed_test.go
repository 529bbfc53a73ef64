package silver_test

import (
	"strings"
	"testing"
)

func TestApprovalFollowsADeclaredRenameThroughARebuild(t *testing.T) {
	t.Parallel()
	const renamed = "silver.columns.renames=old:new"
	for _, c := range []struct {
		name, before, after, columns, held string
	}{
		{"declared before", renamed, renamed, "new", ""},
		{"declared with the rebuild", "", renamed, "new", ""},
		{"twice", "", "silver.columns.renames=old:mid,mid:new", "new", ""},
		{"the key", "", "silver.columns.renames=id:number", "old", ""},
		{"not declared", "", "", "*new", "new"},
		{"for another table", "", "silver.columns.renames=other/old:new", "*new", "new"},
		{"beside the old column", renamed, renamed, "old *new", "new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			settings := func(more string) []string { return append(strings.Fields(more), review, "columns.approved=*.id,*.old") }
			events := []pgEvent{rowOf(1, "old"), rowOf(2, c.columns)}
			x := newWatched(t, settings(c.before)...)
			x.play(events...)

			x.set(settings(c.after)...)
			x.rebuild(x.decode(events...))
			held := x.heldAfter(x.decode(rowOf(3, c.columns)))
			if held != c.held || x.has("hidden") || (held == "" && strings.Count(x.rows(), "plain") != 3) {
				t.Errorf("the table holds %q, and has the rows %s", held, x.rows())
			}
		})
	}
}
