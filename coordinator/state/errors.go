package state

import (
	"errors"

	"sluice.io/sluice/internal/cluster"
)

// codes names the errors that cross the wire and are remembered in snapshots. Names are never changed.
var codes = []struct {
	code string
	err  error
}{
	{"not_found", cluster.ErrNotFound},
	{"exists", cluster.ErrExists},
	{"no_leader", cluster.ErrNoLeader},
	{"stopped", cluster.ErrStopped},
	{"conflict", cluster.ErrConflict},
	{"invalid", cluster.ErrInvalid},
	{"timeout", cluster.ErrTimeout},
	{"too_new", cluster.ErrTooNew},
}

// Code returns the name of err's kind for the wire: "" for nil, and "internal" for kinds that callers do not
// distinguish.
func Code(err error) string {
	if err == nil {
		return ""
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return "internal"
}

// coded is an error that was received from another node, with its text and kind.
type coded struct {
	text string
	kind error
}

func (e *coded) Error() string { return e.text }
func (e *coded) Unwrap() error { return e.kind }

// FromCode is the inverse of Code. It returns nil for "". errors.Is recognises the kind.
func FromCode(code, text string) error {
	if code == "" {
		return nil
	}
	for _, c := range codes {
		if c.code == code {
			return &coded{text: text, kind: c.err}
		}
	}
	return errors.New(text)
}
