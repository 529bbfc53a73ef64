package delta

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrNotTable means that there is no Delta table at the path.
	ErrNotTable = errors.New("not a Delta table")
	// ErrTableExists means that Create found a table.
	ErrTableExists = errors.New("a Delta table already exists")
	// ErrVersionNotFound means that the version does not exist, or that the log no longer has what is needed to read
	// it.
	ErrVersionNotFound = errors.New("version not found")
	// ErrGap means that commits are missing in the middle of the log.
	ErrGap = errors.New("the log has a gap")

	// ErrConflict is wrapped by every error of a commit that lost to a concurrent one. The commit is definitely not in
	// the table; the caller should read the new snapshot and decide again.
	ErrConflict = errors.New("conflict with a concurrent commit")
	// ErrReplaced means that the log is not the one that the Table has read: it was deleted, moved or replaced by that
	// of another table or by an older copy. The Table cannot be used any more. Open the path again to see what is there
	// now.
	ErrReplaced = fmt.Errorf("%w: the table was deleted, moved or replaced since it was opened", ErrConflict)
	// ErrProgress means that a txn differs from what Progress expected (D2): another writer has advanced it, so start
	// again from the table. It wraps ErrConflict.
	ErrProgress = fmt.Errorf("%w: another writer has changed the progress recorded in the table", ErrConflict)
	// ErrConcurrentRemove means that another commit removed or changed a file that this one reads, changes or removes.
	ErrConcurrentRemove = fmt.Errorf("%w: a file that this commit reads or changes was removed", ErrConflict)
	// ErrConcurrentAppend means that another commit added files that this one should have read.
	ErrConcurrentAppend = fmt.Errorf("%w: rows were added that this commit should have read", ErrConflict)
	// ErrMetadataChanged means that another commit changed schema, partitioning or configuration.
	ErrMetadataChanged = fmt.Errorf("%w: the table's metadata changed", ErrConflict)
	// ErrProtocolChanged means that another commit changed the protocol in a way that this one cannot follow.
	ErrProtocolChanged = fmt.Errorf("%w: the table's protocol changed", ErrConflict)
	// ErrDomainChanged means that another commit wrote the same metadata domain.
	ErrDomainChanged = fmt.Errorf("%w: a metadata domain changed", ErrConflict)

	// ErrInvalidCommit is wrapped by errors about commits that break a rule of the protocol. Nothing was written.
	ErrInvalidCommit = errors.New("this commit would corrupt the table")
	// ErrAppendOnly means that delta.appendOnly forbids the commit.
	ErrAppendOnly = errors.New("the table is append-only")
)

// CorruptError is the error for a file of a table that cannot be read.
type CorruptError struct {
	Table   string // URL of the table
	Version int64  // -1: the file belongs to no single version
	File    string // key of the file
	Offset  int64  // byte in the file; -1: unknown
	Line    int    // from 1; 0: not a text file
	Err     error
}

// Error implements error.
func (e *CorruptError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "table %s", e.Table)
	if e.Version >= 0 {
		fmt.Fprintf(&b, ", version %d", e.Version)
	}

	fmt.Fprintf(&b, ": %s is corrupt", e.File)
	if e.Line > 0 {
		fmt.Fprintf(&b, " at line %d", e.Line)
	}
	if e.Offset >= 0 {
		fmt.Fprintf(&b, " (byte %d)", e.Offset)
	}
	fmt.Fprintf(&b, ": %v", e.Err)
	return b.String()
}

// Unwrap returns the cause.
func (e *CorruptError) Unwrap() error { return e.Err }

// lineError is the error for a line of an NDJSON file, before the name of the file is known.
type lineError struct {
	line   int
	offset int64
	err    error
}

func (e *lineError) Error() string {
	return fmt.Sprintf("line %d (byte %d): %v", e.line, e.offset, e.err)
}
func (e *lineError) Unwrap() error { return e.err }

func corrupt(table string, version int64, file string, err error) error {
	c := &CorruptError{Table: table, Version: version, File: file, Offset: -1, Err: err}
	if l, ok := errors.AsType[*lineError](err); ok {
		c.Line, c.Offset, c.Err = l.line, l.offset, l.err
	}
	return c
}

func invalid(rule, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrInvalidCommit, rule, fmt.Sprintf(format, args...))
}
