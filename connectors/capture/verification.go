package capture

import (
	"context"
	"time"
)

// Outcome is the result of the last comparison of a table with silver. Its values are stored.
type Outcome string

// The outcomes of a comparison.
const (
	OutcomeEqual     Outcome = "equal"
	OutcomeRepairing Outcome = "repairing" // the table differed, and is being repaired
	OutcomeRepaired  Outcome = "repaired"  // the table differed, and was repaired
	OutcomeDiffers   Outcome = "differs"
)

// Verification reports when a table was last compared with silver, and when it will be again.
type Verification struct {
	// VerifiedMs is the time of the last comparison in milliseconds since 1970, or 0 if there was none.
	VerifiedMs int64   `json:"verified_ms,omitempty"`
	Outcome    Outcome `json:"outcome,omitempty"`
	// Detail describes what differed. It contains no values of rows.
	Detail string `json:"detail,omitempty"`
	// Error is the reason why a later attempt could not compare the table.
	Error string `json:"error,omitempty"`
	// NextMs is when background verification is due, or 0 if that is turned off.
	NextMs int64 `json:"next_ms,omitempty"`
}

// Repair is the result of sending the rows in which silver differs from a table.
type Repair struct {
	// Found counts the rows that differed.
	Found Verdict
	// Sent counts the events, and Erased the missing rows that were left out because of erasures.
	Sent, Erased int64
	// Obstacle, if it is not empty, says why only a copy can complete the repair.
	Obstacle string
	// Busy is how long the database was used.
	Busy time.Duration
}

// LockingCut is a Cut that keeps a lock on each table that it has read, which blocks migrations until the Cut is closed.
type LockingCut interface {
	// WatchLock waits until ctx ends or the Cut must be closed, and returns why. If a session waits for the table, the error wraps
	// ErrVoid. It may be called while the table is read.
	WatchLock(ctx context.Context, id TableID) error
}
