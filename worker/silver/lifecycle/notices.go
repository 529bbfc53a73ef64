package lifecycle

import (
	"fmt"
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// Table identifies a table in notices and in the commands that they suggest.
type Table struct {
	Lake, Path, Connector string
}

// CancelCommand returns the command that cancels the rebuild of the table.
func (t Table) CancelCommand() string {
	return strings.TrimSuffix(t.rebuildCommand(), "--yes") + "--cancel"
}

func (t Table) rebuildCommand() string { return notice.Rebuild(t.Lake, t.Path, t.Connector) }

func (t Table) standing(kind, text, repair string) notice.Notice {
	return notice.Notice{Key: apitypes.RebuildNoticeKey(kind, t.Path), Standing: true, Text: text, Repair: repair}
}

// Blocker is the event for which a table waits for an operator: a SettingsConflict or a MigrationConflict.
type Blocker interface {
	// Cause returns a clause about the table at a path, for the status of its task.
	Cause(path string) string
	notice(t Table) notice.Notice
}

// Cause implements Blocker.
func (e SettingsConflict) Cause(path string) string {
	return fmt.Sprintf("%s %s, which conflicts with the current value of %s", path, e.Fact, e.Setting)
}

func (e SettingsConflict) notice(t Table) notice.Notice {
	text := e.Cause(t.Path) + ", so it is not being updated. New records wait in bronze, or in Kafka if bronze does not store them."
	if e.IsReverted {
		return t.standing(apitypes.KindRebuildNeeded, text, notice.Advise(t.rebuildCommand()+" --undo",
			"The properties of its last rebuild were set back, so undo the rebuild of this table too.",
			"If that is no longer possible, run the command without --undo."))
	}

	return t.standing(apitypes.KindRebuildNeeded, text, notice.Advise(t.rebuildCommand(), "Or restore the previous value of "+e.Setting+"."))
}

// Cause implements Blocker.
func (e MigrationConflict) Cause(path string) string {
	if e.IsHeld {
		return path + " has columns that are awaiting review"
	}
	return path + " cannot follow a migration of its source"
}

func (e MigrationConflict) notice(t Table) notice.Notice {
	return t.standing(apitypes.KindRebuildNeeded, t.Path+" is not being updated, and its changes wait in the meantime. "+e.Text, e.Repair)
}

// Notice returns the notice of ReportRefusal. It stays open until the next rebuild begins, or an operator cancels this one.
func (e BronzeIncomplete) Notice(t Table) notice.Notice {
	return notice.Notice{
		Key:     apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, t.Path),
		Reopens: true,
		Repair:  notice.Advise(t.CancelCommand(), "This command reverts any properties that were set for the rebuild and clears this notice."),
		Text:    fmt.Sprintf("%s was not rebuilt and keeps its rows, because %s.", t.Path, e.Reason),
	}.Shortened()
}

// NotCorrected returns the notice about a correction that is left to an operator.
func NotCorrected(t Table, c *rebuildlog.Correction, reason string) notice.Notice {
	return notice.Notice{
		Key:     apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, t.Path),
		Reopens: true,
		Repair:  c.Repair,
		Text:    fmt.Sprintf("%s keeps its stored rows, although %s. It was not rebuilt automatically, because %s.", t.Path, c.Cause, reason),
	}.Shortened()
}

// Notice returns the notice about an undo that has failed.
func (e UndoFailed) Notice(t Table) notice.Notice {
	return notice.Notice{
		Key:     apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, t.Path),
		Reopens: true,
		Repair:  notice.Advise(t.CancelCommand(), "This command clears this notice."),
		Text:    e.Text,
	}.Shortened()
}

// Report raises the notice of the table's phase, if that has one, and clears those that the state rules out.
func (s State) Report(reporter notice.Reporter, t Table, p Policy) {
	switch s.Phase {
	case Live, Filling:
		if s.Undo != NoUndo {
			reporter.Raise(t.standing(apitypes.KindRebuildRunning,
				"The last change of "+t.Path+" is being undone. The table has its old rows again, and "+
					"the newer records are being fetched.", "# That waits while any table of the topic has the notice rebuild-needed."))
		}
	case Rebuilding:
		repair := ""
		if p == Supervised {
			repair = "# To keep the old table instead: " + t.CancelCommand()
		}

		changes := ", without new changes,"
		if s.MayTakeRows {
			changes = ""
		}
		reporter.Raise(t.standing(apitypes.KindRebuildRunning, t.Path+" is being rebuilt. Readers see the old table"+changes+
			" until the new one replaces it.", repair))
	case AwaitingCopy:
		reporter.Raise(t.standing(apitypes.KindRebuildRunning,
			t.Path+" is being recreated from a new snapshot, because the columns or the key of its "+
				"source table have changed, or because that has no key. Readers see the old table, without new changes, until the new one is "+
				"complete.", "# No action is needed. The source's status shows the progress."))
	case Blocked:
		reporter.Raise(s.Blocker.notice(t))
	}

	if s.Replacing() {
		reporter.Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, t.Path))
	} else if s.Undo == NoUndo {
		reporter.Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, t.Path))
	}
	if s.opened && s.Phase != Blocked { // Until then, the conflict that an earlier run has found may still exist.
		reporter.Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, t.Path))
	}
}
