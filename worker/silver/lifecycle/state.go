// Package lifecycle decides what happens to a silver table: when it is complete, when it is rebuilt, when the rebuilt table replaces it,
// and when it must wait for an operator.
//
// Next has all decisions, and does no I/O. The table's task reports an Event to it and performs the Actions that it returns. Everybody
// else calls Read to learn the State of a table, and Submit to leave a Request for its task. sink/rebuild/DESIGN.md has the diagram.
package lifecycle

import (
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// Phase says where the changes of a table go.
type Phase int

const (
	// Live means that changes are merged into the table that readers see. A table that does not exist yet is Live until its first merge.
	Live Phase = iota
	// Filling is like Live, but the table has not caught up with bronze since it was created.
	Filling
	// Rebuilding means that all of bronze is merged into a replacement. Readers see the old table, without new changes.
	Rebuilding
	// AwaitingCopy is like Rebuilding, but the replacement is made of the copy that the source sends after a migration.
	AwaitingCopy
	// Blocked means that changes stay in bronze until an operator acts. It is not stored: each run of the task finds the cause again.
	Blocked
)

// String returns the name of the constant.
func (p Phase) String() string {
	return [...]string{"Live", "Filling", "Rebuilding", "AwaitingCopy", "Blocked"}[p]
}

// UndoPhase says how far the undo of a table has come. It goes with any Phase, since a restored table can be blocked or rebuilt.
type UndoPhase int

const (
	// NoUndo means that no undo has taken effect, or that the last one has ended.
	NoUndo UndoPhase = iota
	// Restoring means that the writers pause for the commit that brings back the old files.
	Restoring
	// Refetching means that the table has its old rows, and lacks some newer records.
	Refetching
	// Regaining means that Kafka has deleted some of those, whose rows are now copied from the version before the undo.
	Regaining
)

// Writers says whether partition tasks append to the old table during its rebuild.
type Writers int

const (
	// NoWriters means that the table is not being copied, or that only its own task writes it.
	NoWriters Writers = iota
	// Appending means that they go on, and that the copy catches up in passes.
	Appending
	// Paused means that they wait for the replacement.
	Paused
)

// Request is what somebody wants from the task of a table. The task finds it when it next starts.
type Request int

const (
	// None means that there is no request.
	None Request = iota
	// Rebuild asks to rebuild the table from bronze. A rebuild that is running starts over.
	Rebuild
	// Cancel asks to discard the replacement and to continue with the old table.
	Cancel
)

// Policy says who is responsible for the rebuilds of a connector's tables. The connector's class chooses it.
type Policy int

const (
	// Supervised is for sinks. A rebuild that would lose rows is refused, and a table that contradicts its settings waits for an operator.
	Supervised Policy = iota
	// Automatic is for event stores. Their tables must be rebuilt when the model changes or a person is forgotten, whatever rows that drops.
	Automatic
)

// State is where a table is in its life.
type State struct {
	Phase Phase
	// Dir is the subdirectory that contains the replacement, or empty.
	Dir string
	// Migration is nil unless the source has caused the rebuild.
	Migration *admin.Migration
	// Correction is nil unless the task has decided on the rebuild itself. Only Recover reads it. It stays if the rebuild
	// starts over, but a new request takes its place.
	Correction *rebuildlog.Correction
	// Incomplete reports whether the table that readers see has yet to catch up for the first time. That lasts through a rebuild. If the
	// table takes the place of a deleted one, a gold table must not exchange its complete result for one that is made of these rows.
	Incomplete bool
	// Pending is the request that the task has not acted on.
	Pending Request
	// overruled reports whether a request to rebuild is stored beside a pending cancellation.
	overruled bool

	// The other fields are not stored, and last for one run of the task.

	// Blocker is nil unless the table is Blocked.
	Blocker Blocker
	// Undo and Writers follow from the table's log, which the task reports as events.
	Undo    UndoPhase
	Writers Writers
	// slowPasses counts the passes of the copy that were hardly shorter than the one before.
	slowPasses int
	// MayTakeRows reports whether the old table may get new rows during its rebuild. Only Report reads it.
	MayTakeRows bool
	// opened reports whether the table was found to fit its settings.
	opened bool
	// tried reports whether a rebuild has ended or was refused, so that another one would not help.
	tried bool
}

// Replacing reports whether changes are merged into a replacement, and not into the table that readers see.
func (s State) Replacing() bool { return s.Phase == Rebuilding || s.Phase == AwaitingCopy }

// Rebuilds reports whether a rebuild is requested or has begun, and is not cancelled.
func (s State) Rebuilds() bool { return s.Pending == Rebuild || (s.Pending == None && s.Dir != "") }

// NeedsCheck reports whether the task must check that bronze can restore the table before it reports Started. A table that is made of a
// new copy does not need the events of its present rows.
func (s State) NeedsCheck(p Policy) bool {
	return p == Supervised && (s.Pending == Rebuild || (s.Pending == None && s.Phase == Rebuilding))
}

// withoutReplacement returns the state in which changes go to the table that readers see.
func (s State) withoutReplacement() State {
	s.Phase = Live
	if s.Incomplete {
		s.Phase = Filling
	}

	s.Dir = ""
	s.Writers = NoWriters
	s.slowPasses = 0
	s.Migration = nil
	s.Correction = nil
	return s
}

// withReplacement returns the state in which changes go to a replacement. cause is nil for a rebuild from all of bronze.
func (s State) withReplacement(dir string, cause *admin.Migration, correction *rebuildlog.Correction) State {
	s.Phase = Rebuilding
	if cause != nil {
		s.Phase = AwaitingCopy
	}
	s.Dir = dir
	s.Migration = cause
	s.Correction = correction
	return s
}
