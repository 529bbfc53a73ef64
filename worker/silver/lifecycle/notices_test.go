package lifecycle

import (
	"cmp"
	"slices"
	"testing"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheNoticeOfARebuildSaysWhatReadersSee(t *testing.T) {
	t.Parallel()

	for state, want := range map[*State]string{
		{Phase: Live}:                          "",
		{Phase: Live, Undo: Refetching}:        "is being undone",
		{Phase: Rebuilding}:                    "the old table, without new changes, until",
		{Phase: Rebuilding, MayTakeRows: true}: "the old table until",
	} {
		var reporter notice.List
		state.Report(&reporter, Table{Path: "t"}, Supervised)
		expect.Contains(t, cmp.Or(reporter.All()...).Text, want, state)
	}

	refusal := BronzeIncomplete{}.Notice(Table{Path: "t"})
	expect.Equal(t, refusal.Reopens && expect.WithoutAdvice(refusal.Repair) == Table{Path: "t"}.CancelCommand(), true, refusal)
	expect.Contains(t, MigrationConflict{IsHeld: true}.Cause("t"), "awaiting review")
}

func TestChangedRowsAndReleasedColumnsRepeatARebuild(t *testing.T) {
	t.Parallel()

	for _, e := range []Event{RowsChanged{}, ColumnsReleased{}} {
		next, actions := Next(State{Phase: Rebuilding, Dir: "d"}, e, Supervised)
		expect.Equal(t, next.Pending == Rebuild && slices.Contains(actions, RepeatRebuild), true, e, actions)
	}
}
