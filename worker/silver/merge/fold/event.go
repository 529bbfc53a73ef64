package fold

import (
	"math"
	"strings"

	"sluice.io/sluice/connectors"
)

// Event is one change of one key.
type Event struct {
	Stamp Stamp
	// Sub orders the changes of one record, which share its offset.
	Sub int32
	Op  connectors.Op // Insert, Update, Read, Delete, Truncate
	// FollowsLog is set for a snapshot's row with a later log position than the changes before it, if columns order the table.
	FollowsLog bool
	// TsUs is when the source committed it, in µs, or the time in its ordering column if a history takes its times from that.
	TsUs int64
	// Tx identifies the event's transaction. It is empty if unknown.
	Tx string
	// Image is the row of an upsert; its values may be in any of the four states. For a delete it is nil, except under soft deletes.
	Image *Image
	// Before is the row that a delete removed, if the event has all of it.
	Before *Image
	// From is the old key in the second half of a key change, and To the new key in the first half. Otherwise they are zero.
	From, To Hash
}

// Elsewhere stands for the unknown new key of a row that is missing from a PostgreSQL snapshot. The connector records the position first
// and reads the tables later. A row whose key changes in between is in the snapshot under its new key, and the key change follows without
// its unavailable values.
var Elsewhere = Hash{Lo: math.MaxUint64, Hi: math.MaxUint32}

// Set reports whether s is not the zero Stamp.
func (s Stamp) Set() bool { return s.Pos != "" || s.Off != 0 || s.Part != 0 || s.Epoch != 0 }

// Base is what a table of current rows holds for a key.
type Base struct {
	Stamp Stamp
	// Image is the row; nil for a tombstone.
	Image *Image
}

// Version is one row of a key's history (silver.scd.type=2): an image and the period in which it was current. Image.Stamp is the stamp of
// the event that began it.
type Version struct {
	Image *Image
	// FromUs and EndUs are the source commit times, in µs, of the events that began and ended the version. EndUs is capped at the start
	// of any later version: a snapshot row has the time at which it was read, and changes sent after it may have been committed earlier.
	FromUs, EndUs int64
	// Ended reports whether an update, delete or truncate ended the version. End is the stamp of that event.
	Ended bool
	End   Stamp
	// Row is the caller's number for the table row that stores the version, or -1 if there is none.
	Row int
}

// TxKey identifies the transaction of a change by its transaction block, or by the position prefix that the transaction's changes share.
// It returns "" if there is neither.
func TxKey(c *connectors.Change) string {
	if g := c.Tx().Group; g != "" {
		return g
	}
	if c.Source == nil || c.Op == connectors.Read {
		return ""
	}

	n := TxLen(c.Source)
	if n == 0 || len(c.Position) < n {
		return ""
	}
	return string(c.Position[:n])
}

// TxLen returns the length of the position prefix that identifies a transaction of the source, or 0 if there is none.
func TxLen(s *connectors.Source) int {
	if s == nil {
		return 0
	}
	if s.Origin != nil {
		s = s.Origin
	}

	switch strings.ToLower(s.Connector) {
	case "postgresql": // the commit before this transaction's
		return 8
	case "mariadb": // the GTID's sequence
		return 8
	case "sqlserver": // the commit
		return 10
	case "oracle":
		return 16
	}

	return 0
}
