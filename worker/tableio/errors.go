package tableio

import (
	"context"
	"errors"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

const checkpointTimeout = 5 * time.Minute

// retryError marks an error that may pass.
type retryError struct{ err error }

func (e *retryError) Error() string { return e.err.Error() }
func (e *retryError) Unwrap() error { return e.err }

// Retry marks an error as temporary.
func Retry(err error) error {
	if err == nil {
		return nil
	}
	return &retryError{err}
}

// permanentError marks an error as permanent.
type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// Permanent marks err as one that needs an operator.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

// Transient reports whether another attempt may succeed after an error from a table, store or broker. Unknown errors
// count as temporary: a store can fail in more ways than can be listed, and a full disk is one of them.
func Transient(err error) bool {
	if err == nil {
		return false
	}
	if _, ok := errors.AsType[*retryError](err); ok {
		return true
	}

	var permanent *permanentError
	var unsupported *delta.UnsupportedError
	var broken *delta.CorruptError
	var defect *guard.PanicError
	switch {
	case errors.As(err, &permanent), errors.As(err, &unsupported), errors.As(err, &broken), errors.As(err, &defect),
		errors.Is(err, objstore.ErrPermission), errors.Is(err, objstore.ErrOverwrites), errors.Is(err, delta.ErrInvalidCommit),
		errors.Is(err, delta.ErrAppendOnly),
		errors.Is(err, delta.ErrProgress), errors.Is(err, context.Canceled):
		return false
	}

	return true
}
