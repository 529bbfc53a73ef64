package memshare

import "fmt"

const (
	// Ample is the least memory limit that is known to hold under load. The part of a node's memory that no share limits does not shrink.
	Ample = 256 << 20
	// recordCopies is the number of large records that all stages of a node hold together, if each has one that exceeds its share.
	recordCopies = 25
)

// LimitFor returns the least memory limit that holds with records of the given size.
func LimitFor(recordBytes int64) int64 { return Ample + recordCopies*recordBytes }

// RecordError is the error for a record that exceeds the share Record.
type RecordError struct{ Size, Max int64 }

// Error implements error.
func (e *RecordError) Error() string {
	const mebibyte = 1 << 20
	return fmt.Sprintf("a record takes %.1f MiB, but this node accepts at most %.1f MiB (%d%% of memory.limit). Nothing is lost: "+
		"set memory.limit to at least %dMiB and restart the node", float64(e.Size)/mebibyte, float64(e.Max)/mebibyte, Record,
		LimitFor(e.Size)/mebibyte+1)
}
