package connectors

import (
	"context"
	"errors"
	"fmt"
)

// Decoder turns the records of one topic into changes. A Decoder is owned by one goroutine: it has caches (schemas,
// shapes, sources) and hands out memory of its own.
type Decoder interface {
	// Decode appends the changes of rec to dst. A record of a known kind that changes nothing results in one Control
	// change, so that bronze has a row for each record (D6).
	//
	// The error is a *DecodeError if the record has no meaning in the decoder's format; it becomes a dead letter. Other
	// errors come from the environment, such as a schema registry that does not answer, and the caller tries again.
	// With a *DecodeError of StageTransform the changes are appended nevertheless, as Controls, so that the record has
	// its row in bronze.
	//
	// The changes refer to rec and its bytes. They stay valid unless the caller recycles them (Recycler).
	Decode(dst []Change, rec *Record) ([]Change, error)
}

// Recycler is a Decoder, or a part of one, that can reuse its memory.
type Recycler interface {
	// Recycle tells it that the changes decoded so far are no longer used, except for their sources and shapes, the Schemas of their
	// records, and the Raw.Schema of those that are complete. It reports whether the memory of records may be reused too, because it
	// never keeps a reference to their keys, values or headers.
	Recycle() bool
}

// Recycle calls the method of a Recycler. It returns false for other decoders.
func Recycle(d Decoder) bool {
	r, ok := d.(Recycler)
	return ok && r.Recycle()
}

// PrefixDecoder is a Decoder that accepts records with a ValuePrefix. It calls JoinValue on each of them, unless the record is one row
// change that bronze can store without the value (Raw.Complete).
type PrefixDecoder interface {
	Decoder
	// RebuildWithPrefix is like Rebuilder.Rebuild, but returns the beginning of the value as a prefix instead of appending it.
	RebuildWithPrefix(dst []byte, opText string, captureTsNs int64, raw Raw) (prefix string, _ []byte)
}

// Awaited is the error for a record that cannot be decoded yet because something outside is missing, such as the schema
// that it was written with. It is no fault of the record.
type Awaited interface {
	error
	// Await returns when decoding the record is worth another attempt. Until then it calls say with what it waits for
	// and why. The error is that of ctx.
	Await(ctx context.Context, say func(what string)) error
}

// Rebuilder is a Decoder that can restore a record's value from what bronze stores, if Raw.Complete is set.
type Rebuilder interface {
	// Rebuild appends a value to dst that decodes to the same change: the same operation, images, source, transaction
	// and capture time.
	Rebuild(dst []byte, opText string, captureTsNs int64, raw Raw) []byte
}

// Error classes of dead letters.
const (
	ClassMalformed   = "malformed"    // the value breaks the format's syntax
	ClassUnknown     = "unknown"      // the syntax is right, but the operation or record type is unknown
	ClassIncomplete  = "incomplete"   // a required member is missing
	ClassBadValue    = "bad-value"    // a value does not fit its declared type
	ClassBadPosition = "bad-position" // the position cannot be parsed
	ClassTooLarge    = "too-large"
	ClassTransform   = "transform"
	ClassApply       = "apply"
)

// DecodeError is the reason why a record cannot be decoded. It is stored with the dead letter.
type DecodeError struct {
	// Stage is the step that failed; empty means StageDecode.
	Stage  Stage
	Class  string // one of the Class constants
	Reason string // an explanation for people that names the member and its value
	Err    error  // may be nil
}

// Error implements error.
func (e *DecodeError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("%s: %s: %v", e.Class, e.Reason, e.Err)
	}
	return e.Class + ": " + e.Reason
}

// Unwrap returns the cause.
func (e *DecodeError) Unwrap() error { return e.Err }

// Letter returns the dead letter for rec.
func (e *DecodeError) Letter(rec *Record, connector string) DeadLetter {
	l := DeadLetter{Record: rec, Connector: connector, Stage: e.Stage, Class: e.Class, Reason: e.Reason}
	if l.Stage == "" {
		l.Stage = StageDecode
	}
	if e.Err != nil {
		l.Reason += ": " + e.Err.Error()
	}
	return l
}

// Poison returns a DecodeError.
func Poison(class, format string, args ...any) error {
	return &DecodeError{Class: class, Reason: fmt.Sprintf(format, args...)}
}

// IsPoison reports whether err is the fault of the record itself, and returns the reason.
func IsPoison(err error) (*DecodeError, bool) {
	return errors.AsType[*DecodeError](err)
}

// RecordViewer turns what bronze stores into JSON for people. It returns "" for data that it cannot decode.
type RecordViewer interface {
	Record(data, schema string) string
	Row(text, schema string) string
}
