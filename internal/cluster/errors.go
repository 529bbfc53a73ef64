package cluster

import (
	"errors"
	"fmt"
)

var (
	// ErrNotFound: no connector, task or member of this name.
	ErrNotFound = errors.New("not found")
	// ErrExists: the connector's name is taken.
	ErrExists = errors.New("exists already")
	// ErrNoLeader: no leader was found within the time that a request waits for one.
	ErrNoLeader = errors.New("the cluster has no leader at the moment")
	// ErrStopped: the operation needs a connector in another state, or the node is shutting down.
	ErrStopped = errors.New("stopped")
	// ErrConflict means that the current state does not allow the operation. The error that wraps it gives the reason.
	ErrConflict = errors.New("conflict")
	// ErrInvalid means that the request is invalid. The error that wraps it gives the reason, for people.
	ErrInvalid = errors.New("invalid")
	// ErrTimeout: the time that a request waits has passed; the change may still happen.
	ErrTimeout = errors.New("timed out")
	// ErrTooNew means that a state, command or peer is of a newer version than this binary knows.
	ErrTooNew = errors.New("written by a newer version of sluice")
)

// Errorf returns an error of one of these kinds whose text consists only of the format, since the text already tells
// people what kind of error it is. errors.Is recognises the kind and what the format wraps.
func Errorf(kind error, format string, args ...any) error {
	return &kindError{error: fmt.Errorf(format, args...), kind: kind}
}

type kindError struct {
	error
	kind error
}

func (e *kindError) Unwrap() []error { return []error{e.kind, e.error} }
