package lifecycle

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

var migration = admin.Migration{Topic: "orders", Since: "7-10-0"}

// phases has a state in each phase, in the order of the constants.
var phases = [...]State{
	{Phase: Live},
	{Phase: Filling, Incomplete: true},
	{Phase: Rebuilding, Dir: "anew-1"},
	{Phase: AwaitingCopy, Dir: "anew-1", Migration: &migration},
	{Phase: Blocked, Blocker: MigrationConflict{}},
}

type outcome struct {
	phase   Phase
	actions []Action
}

func to(phase Phase, actions ...Action) outcome { return outcome{phase, actions} }

func expectNext(t *testing.T, s State, e Event, p Policy, want outcome) State {
	t.Helper()
	next, actions := Next(s, e, p)
	if next.Phase != want.phase || !slices.Equal(actions, want.actions) {
		t.Errorf("%#v in %+v leads to %v by %q, want %v by %q", e, s, next.Phase, actions, want.phase, want.actions)
	}
	return next
}

func TestEachEventInEachPhase(t *testing.T) {
	type row = [Blocked]outcome // from Live, Filling, Rebuilding and AwaitingCopy
	all := func(o outcome) row { return row{o, o, o, o} }
	live, filling, rebuilding, awaiting := to(Live), to(Filling), to(Rebuilding), to(AwaitingCopy)
	complete := to(Live, ClearFilling)
	refused := to(Live, ReportRefusal, RequestCancel, Rewind, Discard)
	drop := []Action{Close, RecordDropped, RequestCancel, Restart}
	request := []Action{RequestRebuild, Restart}

	repeat := []Action{RepeatRebuild, Restart}
	refill := []Action{RepeatRebuild, ForgetHolds, Restart}
	for _, c := range []struct {
		pending Request
		event   Event
		want    row
	}{
		{None, Started{}, row{live, filling, to(Rebuilding, Rewind), to(AwaitingCopy, Rewind)}},
		{Rebuild, Started{}, all(to(Rebuilding, BeginRebuild, DropRequest, Rewind))},
		{Cancel, Started{}, row{to(Live, Discard), to(Filling, Discard), to(Live, Rewind, Discard), to(Live, Rewind, Discard)}},
		{None, BronzeIncomplete{}, row{live, filling, refused, awaiting}},
		{Rebuild, BronzeIncomplete{},
			row{to(Live, ReportRefusal, RequestCancel, Discard), to(Filling, ReportRefusal, RequestCancel, Discard), refused, refused}},
		{None, Opened{}, row{live, filling, rebuilding, awaiting}},
		{None, SettingsConflict{}, row{to(Blocked), to(Blocked), to(Rebuilding, repeat...), to(AwaitingCopy, repeat...)}},
		{None, SettingsConflict{Empty: true},
			row{to(Live, request...), to(Filling, request...), to(Rebuilding, repeat...), to(AwaitingCopy, repeat...)}},
		{None, ColumnsReleased{}, row{to(Live, refill...), to(Filling, refill...), to(Rebuilding, refill...), to(AwaitingCopy, refill...)}},
		{None, FirstMerge{}, row{to(Filling, MarkFilling), filling, rebuilding, awaiting}},
		{None, CaughtUp{mergestate.CopyMerged}, row{live, complete, to(Rebuilding, Replace), to(AwaitingCopy, Replace)}},
		{None, CaughtUp{mergestate.CopyAwaited}, row{live, complete, rebuilding, awaiting}},
		{None, CaughtUp{mergestate.CopyAbandoned}, row{live, complete, to(Rebuilding, drop...), to(AwaitingCopy, drop...)}},
		{None, Replaced{}, row{live, filling, live, live}},
		{None, SourceMigrated{migration}, all(to(AwaitingCopy, Close, BeginRebuild, Restart))},
		{None, MigrationConflict{}, all(to(Blocked, Close))},
	} {
		for phase, want := range append(c.want[:], to(Blocked)) {
			s := phases[phase]
			s.Pending = c.pending
			expectNext(t, s, c.event, Supervised, want)
		}
	}
}

func TestAnAutomaticRebuildIsNeitherRefusedNorAwaited(t *testing.T) {
	if (State{Pending: Rebuild}).NeedsCheck(Automatic) || phases[Rebuilding].NeedsCheck(Automatic) {
		t.Error("bronze is checked")
	}
	expectNext(t, phases[Live], SettingsConflict{}, Automatic, to(Live))
}

// Otherwise the task would restart forever, if bronze has no rows for the replacement.
func TestAnEmptyTableIsRebuiltOnlyOnceForItsSettings(t *testing.T) {
	for _, end := range []Event{Replaced{}, BronzeIncomplete{}} {
		s, _ := Next(phases[Rebuilding], end, Supervised)
		expectNext(t, s, SettingsConflict{Empty: true}, Supervised, to(Blocked))
	}
}

func TestATableStaysIncompleteThroughARebuild(t *testing.T) {
	s, _ := Next(phases[Filling], SourceMigrated{migration}, Supervised)
	s = expectNext(t, s, CaughtUp{mergestate.CopyAwaited}, Supervised, to(AwaitingCopy))
	expectNext(t, s, Replaced{}, Supervised, to(Filling))
}

func TestNoticesFollowTheState(t *testing.T) {
	var reporter notice.List
	var s State
	table := Table{Lake: "mem://lake", Path: "silver/orders", Connector: "c"}
	after := func(e Event, want ...string) {
		t.Helper()
		s, _ = Next(s, e, Supervised)
		s.Report(&reporter, table, Supervised)
		var got []string
		for _, n := range reporter.All() {
			got = append(got, n.Kind)
		}

		if !slices.Equal(got, want) {
			t.Errorf("after %#v the notices are %v, want %v", e, got, want)
		}
	}

	reporter.Raise(BronzeIncomplete{}.Notice(table))
	after(Opened{}, apitypes.KindRebuildAbandoned)
	after(SourceMigrated{migration}, apitypes.KindRebuildRunning)
	after(MigrationConflict{}, apitypes.KindRebuildNeeded)
	s = State{Pending: Rebuild} // as the next run reads it
	after(Started{}, apitypes.KindRebuildNeeded, apitypes.KindRebuildRunning)
	after(Opened{}, apitypes.KindRebuildRunning)
	after(Replaced{})
}

func TestEachEventInEachPhaseOfAnUndo(t *testing.T) {
	type step struct {
		Phase   UndoPhase
		Actions []Action
	}
	type row = [Regaining + 1]step
	none, restoring, refetching, regaining := step{Phase: NoUndo}, step{Phase: Restoring}, step{Phase: Refetching}, step{Phase: Regaining}
	ended, restored := step{NoUndo, []Action{EndUndo}}, step{Refetching, []Action{Rewind}}
	begun := row{{Restoring, []Action{Rewind, Restore}}, restoring, refetching, regaining}

	for event, want := range map[Event]row{
		UndoRequested{}:                               {none, restoring, refetching, regaining},
		UndoRequested{IsOverdue: true}:                {ended, restoring, refetching, regaining},
		UndoRequested{IsReady: true}:                  begun,
		UndoRequested{IsReady: true, IsOverdue: true}: begun,
		Restored{}:                  {restored, restored, restored, restored},
		Refetched{IsComplete: true}: {none, restoring, ended, regaining},
		Refetched{}:                 {none, restoring, {Regaining, []Action{Regain}}, regaining},
		UndoFailed{}:                {none, ended, ended, ended},
		Replaced{}:                  {none, restoring, refetching, regaining},
	} {
		for phase := range Regaining + 1 {
			next, actions := Next(State{Undo: phase}, event, Supervised)
			expect.Equal(t, step{next.Undo, actions}, want[phase], fmt.Sprintf("%#v in phase %d", event, phase))
			expectNext(t, State{Phase: Blocked, Undo: phase}, event, Supervised, to(Blocked))
		}
	}
}

func TestARebuildTakesPrecedenceOverAnUndo(t *testing.T) {
	for _, phase := range []Phase{Rebuilding, AwaitingCopy} {
		expectNext(t, State{Phase: phase}, UndoRequested{IsReady: true}, Supervised, to(phase, EndUndo))
		expectNext(t, State{Phase: phase, Undo: Refetching}, Refetched{IsComplete: true}, Supervised, to(phase))
	}
}

func TestWhoWaitsForACopy(t *testing.T) {
	for event, want := range map[CopyBegun]outcome{
		{}:                to(Rebuilding, ResumeWriters),
		{MustWait: true}:  to(Rebuilding, StopWriters),
		{HasPaused: true}: to(Rebuilding),
	} {
		s := expectNext(t, State{Phase: Rebuilding}, event, Supervised, want)
		if event != (CopyBegun{}) {
			expectNext(t, s, PassCopied{}, Supervised, to(Rebuilding))
		}
		expect.Equal(t, expectNext(t, s, Replaced{}, Supervised, to(Live)).Writers, NoWriters)

		for _, other := range []Phase{Live, Filling, AwaitingCopy, Blocked} {
			expectNext(t, State{Phase: other}, event, Supervised, to(other))
			expectNext(t, State{Phase: other}, PassCopied{}, Supervised, to(other))
		}
	}
}

func TestWritersStopForAShortPassOrWhenTheCopyDoesNotGain(t *testing.T) {
	for _, passes := range [][]int64{
		{10_000_000, 500_000, 30_001, 30_000},
		{100_000, 100_000, 200_000, 190_000, 100_000, 90_000, 81_001},
	} {
		s, _ := Next(State{Phase: Rebuilding}, CopyBegun{}, Supervised)
		for i, next := range passes[1:] {
			want := to(Rebuilding)
			if i == len(passes)-2 {
				want = to(Rebuilding, StopWriters)
			}
			s = expectNext(t, s, PassCopied{Done: passes[i], Next: next}, Supervised, want)
		}
	}
}
