package lifecycle

import "sluice.io/sluice/worker/silver/table/mergestate"

// Next returns the Actions that an event calls for, in their order, and the state of the table after them. The order is part of the
// stored format, since a node of another release may take over after any of them.
func Next(s State, e Event, p Policy) (State, []Action) {
	if due, isDue := e.(CorrectionDue); isDue { // It may also resolve the conflict of a blocked table.
		s.Blocker = nil
		return s.withReplacement("", nil, due.Correction), []Action{Close, BeginRebuild, Restart}
	}
	if s.Phase == Blocked { // The other ways out, a request and a change of settings, restart the task.
		return s, nil
	}

	switch e := e.(type) {
	case Started:
		return s.start()
	case BronzeIncomplete:
		if s.NeedsCheck(p) {
			s.tried = true
			return s.cancel(ReportRefusal, RequestCancel)
		}
	case CorrectionPostponed:
		return s.cancel()
	case Opened:
		s.opened = true
	case SettingsConflict:
		return s.resolve(e, p)
	case ColumnsReleased:
		return s.refill(e)
	case FirstMerge:
		if s.Phase == Live {
			s.Phase = Filling
			s.Incomplete = true
			return s, []Action{MarkFilling}
		}
	case CaughtUp:
		return s.catchUp(e.Copy)
	case CopyBegun:
		return s.beginCopy(e)
	case PassCopied:
		return s.endPass(e)
	case UndoRequested, Restored, Refetched, UndoFailed:
		return s.undo(e)
	case RowsChanged:
		if s.Replacing() {
			s.Pending = Rebuild
			return s, []Action{RepeatRebuild, Restart}
		}
	case Replaced:
		s.tried = true
		return s.withoutReplacement(), nil
	case SourceMigrated:
		return s.withReplacement("", &e.Migration, nil), []Action{Close, BeginRebuild, Restart}
	case MigrationConflict:
		return s.block(e), []Action{Close}
	}

	return s, nil
}

// start acts on the pending request, or continues the rebuild of an earlier run.
func (s State) start() (State, []Action) {
	switch {
	case s.Pending == Cancel && s.overruled:
		return s.cancel(DropRequest)
	case s.Pending == Cancel:
		return s.cancel()
	case s.Pending == Rebuild:
		s.Pending = None
		return s.withReplacement("", nil, s.Correction), []Action{BeginRebuild, DropRequest, Rewind}
	case s.Replacing():
		return s, []Action{Rewind}
	}

	return s, nil
}

// cancel returns to the old table, after some other actions.
func (s State) cancel(actions ...Action) (State, []Action) {
	// The old table lacks the changes that went to the replacement. Once that is discarded, a later run could not tell.
	if s.Replacing() {
		actions = append(actions, Rewind)
	}
	s.Pending = None
	s.overruled = false
	return s.withoutReplacement(), append(actions, Discard)
}

// catchUp ends the phases that last until the table has all its rows.
func (s State) catchUp(copied mergestate.Copy) (State, []Action) {
	switch {
	case s.Phase == Filling:
		s.Phase = Live
		s.Incomplete = false
		return s, []Action{ClearFilling}
	case s.Replacing() && copied == mergestate.CopyMerged:
		return s, []Action{Replace}
	case s.Replacing() && copied == mergestate.CopyAbandoned: // The old table stays, as it does for any source table that is dropped.
		s.Pending = Cancel
		return s, []Action{Close, RecordDropped, RequestCancel, Restart}
	}

	return s, nil
}

// resolve rebuilds a table that contradicts its settings if that loses nothing. Otherwise the table waits for an operator. If it has none,
// nothing changes, and the task fails.
func (s State) resolve(e SettingsConflict, p Policy) (State, []Action) {
	switch {
	case s.Replacing():
		s.Pending = Rebuild
		return s, []Action{RepeatRebuild, Restart}
	case e.Empty && !s.tried:
		s.Pending = Rebuild
		return s, []Action{RequestRebuild, Restart}
	case p == Supervised:
		return s.block(e), nil
	}

	return s, nil
}

// refill rebuilds a table, so that the rows that it has get the values of released columns.
func (s State) refill(e ColumnsReleased) (State, []Action) {
	if s.tried || e.KeepsRows { // Only new rows get the values.
		return s, []Action{ForgetHolds}
	}
	s.Pending = Rebuild
	return s, []Action{RepeatRebuild, ForgetHolds, Restart}
}

func (s State) block(cause Blocker) State {
	s.Phase = Blocked
	s.Blocker = cause
	return s
}

// beginCopy decides whether the writers go on with the old table.
func (s State) beginCopy(e CopyBegun) (State, []Action) {
	switch {
	case s.Phase != Rebuilding:
		return s, nil
	case e.HasPaused:
		s.Writers = Paused
		return s, nil
	case e.MustWait:
		s.Writers = Paused
		return s, []Action{StopWriters}
	}

	s.Writers = Appending
	return s, []Action{ResumeWriters} // An earlier attempt may have stopped them.
}

const (
	// shortPass is the work for which the writers may be stopped. It takes less than a second.
	shortPass = 30_000
	// maxSlowPasses is the number of passes that may fail to gain on the writers, for example during a burst. They are then stopped anyway.
	maxSlowPasses = 3
)

// endPass stops the writers if the next pass must be the last.
func (s State) endPass(e PassCopied) (State, []Action) {
	if s.Writers != Appending {
		return s, nil
	}

	if e.Next > e.Done-e.Done/10 {
		s.slowPasses++
	}
	if e.Next > shortPass && s.slowPasses <= maxSlowPasses {
		return s, nil
	}

	s.Writers = Paused
	return s, []Action{StopWriters}
}

// undo is Next for the events of an undo.
func (s State) undo(e Event) (State, []Action) {
	enter := func(phase UndoPhase, actions ...Action) (State, []Action) {
		s.Undo = phase
		return s, actions
	}

	switch e := e.(type) {
	case UndoRequested:
		switch {
		case s.Undo != NoUndo, !e.IsReady && !e.IsOverdue: // The request restarts the task when it is complete.
		case e.IsReady && e.EndsRebuild && s.Replacing():
			s.Pending = Cancel
			return s, []Action{RequestCancel, Restart}
		case !e.IsReady || s.Replacing():
			return enter(NoUndo, EndUndo)
		default:
			return enter(Restoring, Rewind, Restore) // After Rewind, bronze keeps the records of a task with many tables.
		}
	case Restored:
		return enter(Refetching, Rewind)
	case Refetched:
		switch {
		case s.Undo != Refetching || s.Replacing():
		case e.IsComplete:
			return enter(NoUndo, EndUndo)
		default:
			return enter(Regaining, Regain)
		}
	case UndoFailed:
		if s.Undo != NoUndo {
			return enter(NoUndo, EndUndo)
		}
	}

	return s, nil
}
