package memshare

import "fmt"

// RecordError is the error for a record that exceeds the share Record.
type RecordError struct{ Size, Max int64 }

// Error implements error.
func (e *RecordError) Error() string {
	const mebibyte = 1 << 20
	return fmt.Sprintf("a record takes %.1f MiB, but this node accepts at most %.1f MiB (%d%% of memory.limit). Nothing is lost: "+
		"set memory.limit to at least %dMiB and restart the node", float64(e.Size)/mebibyte, float64(e.Max)/mebibyte, Record,
		e.Size*100/int64(Record)/mebibyte+1)
}
