package capture

import (
	"errors"
	"strings"
)

// Finding is something that an operator must change. As an error of Log.Next it fails the task, since the same entry of the log would
// come again; after any other call the source reports it and tries again.
type Finding struct {
	// Table is set if only that table is affected. Other tables are then captured all the same.
	Table TableID
	// Text names the cause and the thing. It holds no secret and no value of a row.
	Text string
	// Repair is something to paste: statements or settings, one on each line.
	Repair string
	// Warning means that the source can run.
	Warning bool
	// Urgent marks a warning that a check reports as a problem: the source runs, but it will lose its place in the log, or the
	// application's writes fail.
	Urgent bool
	// SlotInUse means that a process reads the source's replication slot.
	SlotInUse bool
	// PasswordWithheld means that the source has refused to send its password, so another one would not help.
	PasswordWithheld bool `json:"-"`
	// SparesDebezium means that only Sluice's own source needs the change.
	SparesDebezium bool `json:"-"`
	// ServerTooOld means that the check has ended at the version of the server, which only Debezium can read.
	ServerTooOld bool `json:"-"`
	// TextNumbers marks the warning about numeric columns that silver stores as text.
	TextNumbers bool `json:",omitempty"`
	// NeedsNode means that Repair has commands that only work while the source's node is running.
	NeedsNode bool
	// Cascades is set on the warning that foreign keys change a table without events, and identifies these keys. It is stored.
	Cascades string
}

// Ready reports whether a check may call the database ready despite the finding.
func (f *Finding) Ready() bool { return f.Warning && !f.Urgent }

func (f *Finding) Error() string {
	if f.Repair == "" {
		return f.Text
	}
	return strings.TrimSuffix(f.Text, ".") + ". To fix it:\n" + f.Repair
}

// GapError means that changes after the stored position are no longer in the log.
type GapError struct {
	// Text names the cause, the position that is needed, and the one at which the log starts.
	Text string
}

func (e *GapError) Error() string { return e.Text }

// BusyError means that another session was in the way. Nothing has changed, and the Database can still be used.
type BusyError struct {
	// Text names the session, if it is known.
	Text string
	// Repair is the statement that ends that session, or empty.
	Repair string
}

func (e *BusyError) Error() string { return e.Text }

// ErrVoid means that a cut cannot be used, because a table was changed meanwhile. The Database can make another one.
var ErrVoid = errors.New("a table was altered after the cut")
