package lifecycle

import (
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Event is something that a task has found out about one of its tables.
type Event interface{ isEvent() }

type (
	// Started is the first event of a table in each run of its task. The table is not open yet.
	Started struct{}

	// BronzeIncomplete takes the place of Started if a rebuild would fail or lose rows. It may also end one that has begun.
	BronzeIncomplete struct{ Reason string }

	// Opened reports that the table, or its replacement, is open and fits its settings.
	Opened struct{}

	// SettingsConflict takes the place of Opened if the table, or its replacement, contradicts a setting.
	SettingsConflict struct {
		// Setting is the name of the property. Fact says what the table has instead, such as "has the key (id)".
		Setting, Fact string
		// Empty reports whether the table has no row to lose, as after a first try with a wrong key.
		Empty bool
		// IsReverted reports whether the settings with which the table was rebuilt were taken back, so that an undo should follow.
		IsReverted bool
	}

	// ColumnsReleased follows Opened if an operator has decided to store columns that the table, or its replacement, has held.
	ColumnsReleased struct {
		// KeepsRows reports whether a correction has already tried to rebuild the table with them, or a rebuild may reveal other columns.
		KeepsRows bool
	}

	// CorrectionDue reports that a rebuild would make the table right, and is safe.
	CorrectionDue struct{ Correction *rebuildlog.Correction }

	// CorrectionPostponed follows Started if the configuration has changed since the table's correction was found to be safe, or if the
	// node is correcting another table. The correction does not count as tried.
	CorrectionPostponed struct{}

	// FirstMerge reports that the next merge may create the table, or its replacement.
	FirstMerge struct{}

	// CaughtUp reports that the table has merged the versions that bronze had at some moment of this run. Bronze may have more by now, so
	// the event also occurs under continuous traffic.
	CaughtUp struct {
		// Copy says whether the replacement, if there is one, has the source's complete copy of the table.
		Copy mergestate.Copy
	}

	// CopyBegun reports that a run is about to copy a table that partition tasks write.
	CopyBegun struct {
		// MustWait reports whether they cannot go on with the old table. HasPaused means that this rebuild has already stopped them.
		MustWait, HasPaused bool
	}

	// PassCopied reports the work of a finished pass of the copy, and that of the next one, in small rows.
	PassCopied struct{ Done, Next int64 }

	// UndoRequested follows Started if the table has a request to undo.
	UndoRequested struct {
		// IsReady reports whether the request is confirmed and its properties are reverted. IsOverdue means that they never will be.
		IsReady, IsOverdue bool
		// EndsRebuild means that a rebuild of the table gives way, because nobody has asked for it.
		EndsRebuild bool
	}

	// Restored reports that this run or an earlier one has brought back the old files.
	Restored struct{}

	// Refetched reports that the newer records were read again. IsComplete is false if Kafka had deleted some.
	Refetched struct{ IsComplete bool }

	// UndoFailed ends an undo whose table cannot be restored, or has regained its rows.
	UndoFailed struct{ Text string }

	// RowsChanged reports that the rows which a replacement has copied from the old table may be outdated.
	RowsChanged struct{}

	// Replaced reports that the action Replace has ended the rebuild.
	Replaced struct{}

	// SourceMigrated reports that the source sends a new copy that replaces the table, usually because its columns or key have changed.
	SourceMigrated struct{ Migration admin.Migration }

	// MigrationConflict reports a migration that the table cannot follow without losing something that its settings ask for.
	MigrationConflict struct {
		Text, Repair string
		// IsHeld means that the table needs a held column, which can happen without a migration.
		IsHeld bool
	}
)

func (Started) isEvent()             {}
func (BronzeIncomplete) isEvent()    {}
func (Opened) isEvent()              {}
func (SettingsConflict) isEvent()    {}
func (ColumnsReleased) isEvent()     {}
func (CorrectionDue) isEvent()       {}
func (CorrectionPostponed) isEvent() {}
func (FirstMerge) isEvent()          {}
func (CaughtUp) isEvent()            {}
func (CopyBegun) isEvent()           {}
func (PassCopied) isEvent()          {}
func (UndoRequested) isEvent()       {}
func (Restored) isEvent()            {}
func (Refetched) isEvent()           {}
func (UndoFailed) isEvent()          {}
func (RowsChanged) isEvent()         {}
func (Replaced) isEvent()            {}
func (SourceMigrated) isEvent()      {}
func (MigrationConflict) isEvent()   {}

// Action is a step that a task performs for a table. After a crash between or within Actions, the next run arrives at the same result.
type Action string

// These Actions only change the objects in the table's directory. Store performs them.
const (
	MarkFilling    Action = "mark the table as incomplete"
	ClearFilling   Action = "mark the table as complete"
	RequestRebuild Action = "request a rebuild"
	RepeatRebuild  Action = "request that the rebuild starts over"
	RequestCancel  Action = "cancel the rebuild"
	DropRequest    Action = "delete the request for a rebuild"
	BeginRebuild   Action = "begin a rebuild"
	RecordDropped  Action = "record that the source table is gone"
	Discard        Action = "discard the replacement"
)

// These Actions need the task.
const (
	// Close closes the table's Merger.
	Close Action = "close the table"
	// ForgetHolds stores that the released columns need no further rebuild, whatever becomes of this one.
	ForgetHolds Action = "forget the released columns"
	// Rewind makes the task read the table's bronze tables from their beginning.
	Rewind Action = "read bronze again"
	// Replace commits the replacement in the place of the old table, and reports Replaced. It has no effect while the old one is newer.
	Replace Action = "replace the table"
	// ReportRefusal raises the notice of a BronzeIncomplete.
	ReportRefusal Action = "report the refusal"
	// StopWriters and ResumeWriters decide whether partition tasks may append to the old table.
	StopWriters   Action = "stop the writers"
	ResumeWriters Action = "let the writers go on"
	// Restore commits the old files, and reports Restored or UndoFailed.
	Restore Action = "restore the old files"
	// Regain copies the rows whose records Kafka has deleted during an undo, and reports UndoFailed.
	Regain Action = "take back the missing rows"
	// EndUndo removes the undo from the table, and reports the text of an UndoFailed.
	EndUndo Action = "end the undo"
	// Restart begins a new run of the task, which starts from what is stored.
	Restart Action = "restart the task"
)
