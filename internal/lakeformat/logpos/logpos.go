// Package logpos defines the two headers that Sluice's source connectors add to Debezium's events, and the positions that the sink makes
// of them.
//
// A position has four big-endian fields:
//
//	COMMIT u64 | ORDINAL u48 | tag, 8 bytes | sub order u8
//
// The tag stands where other positions have the order within the transaction, so both halves of a key change agree in all that precedes
// it. It also lets a stored sequence show that its log follows commit order. The end of a table's copy has another layout:
//
//	COMMIT of the first cut u64 | 0 u48 | endTag, 8 bytes | COMMIT of the last cut u64
//
// It sorts directly below the rows of the first cut. Both layouts are stored in tables and must never change. Either may follow the
// prefix that Late adds.
package logpos

import (
	"cmp"
	"encoding/binary"
	"strconv"
	"strings"
)

const (
	// HeaderPosition is on every record: LOG-COMMIT-ORDINAL in decimal. LOG is the Unix time at which the log was attached. ORDINAL counts
	// from 1 within the transaction, and is 0 for the rows of a cut, unless their table has no key.
	HeaderPosition = "__sluice.position"
	// HeaderFrom is on the last row of a table's copy: the COMMIT of the rows of its first cut, in decimal.
	HeaderFrom = "__sluice.snapshot.from"
	// HeaderShapes is on a record whose new row has values that lose their shape in Debezium's form. It is a JSON object with a list of
	// numbers for each such column. For a bit string, that is the number of its leading zeros. For an array with several dimensions, it is
	// the number of elements in a slice of each inner dimension, the innermost first: [3,6] for the dimensions [4][2][3].
	HeaderShapes = "__sluice.shapes"
	// MaxLeadingZeros limits that number, so that a small record cannot become a large row.
	MaxLeadingZeros = 1 << 16
	// LineagePrefix, followed by LOG, names the lineage of a log.
	LineagePrefix = "sluice/"
)

const (
	tag         = "sluice\x00\x01"
	endTag      = "sluice\x00\x00"
	noOrdinal   = "\x00\x00\x00\x00\x00\x00"
	subRead     = 1 // the sub order of a snapshot's rows
	commitLen   = 8
	placeLen    = commitLen + len(noOrdinal)
	positionLen = placeLen + len(tag) + 1
	endLen      = placeLen + len(endTag) + commitLen
)

// Parse splits the value of HeaderPosition. log has no leading zeros.
func Parse(text string) (log string, commit, ordinal uint64, ok bool) {
	log, rest, _ := strings.Cut(text, "-")
	c, o, _ := strings.Cut(rest, "-")
	_, err1 := strconv.ParseUint(log, 10, 56)
	commit, err2 := strconv.ParseUint(c, 10, 64)
	ordinal, err3 := strconv.ParseUint(o, 10, 48)
	return log, commit, ordinal, err1 == nil && err2 == nil && err3 == nil && (log[0] != '0' || log == "0")
}

// Append appends a position to b.
func Append(b []byte, commit, ordinal uint64, sub byte) []byte {
	b = binary.BigEndian.AppendUint64(b, commit)
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(ordinal>>32)), uint32(ordinal))
	return append(append(b, tag...), sub)
}

// Is reports whether pos was made by Append.
func Is(pos string) bool {
	n := len(pos)
	return n >= positionLen && pos[n-1-len(tag):n-1] == tag
}

// IsEnd reports whether pos was made by End.
func IsEnd(pos string) bool {
	n := len(pos)
	return n >= endLen && pos[n-commitLen-len(endTag):n-commitLen] == endTag
}

// IsCut reports whether pos is that of the rows of a cut.
func IsCut(pos string) bool { return Is(pos) && pos[len(pos)-1] == subRead }

// End returns the position of the end of a copy whose last row is at last, given the value of HeaderFrom. ok is false if that is no
// number, or is above the last row's COMMIT.
func End(last, from string) (end string, ok bool) {
	n, err := strconv.ParseUint(from, 10, 64)
	at := len(last) - positionLen
	first, commit := string(binary.BigEndian.AppendUint64(nil, n)), last[at:at+commitLen]
	return last[:at] + first + noOrdinal + endTag + commit, err == nil && first <= commit
}

// LastCut returns the position directly below the rows of the last cut of the copy that has the given end.
func LastCut(end string) string {
	return end[:len(end)-endLen] + end[len(end)-commitLen:] + noOrdinal + tag
}

// Spans reports whether pos lies within the copy that has the given end: from the rows of its first cut to those of its last.
func Spans(end, pos string) bool {
	return Is(pos) && end < pos && pos[:len(pos)-positionLen+commitLen] <= LastCut(end)
}

// Late returns pos with a prefix that ranks it above all plain positions, and above those of older lineages. It lets several logs share
// an epoch.
func Late(lineage, pos string) string {
	log, _ := strconv.ParseUint(strings.TrimPrefix(lineage, LineagePrefix), 10, 56) // Parse has checked it
	return string(binary.BigEndian.AppendUint64(nil, 0xff<<56|log)) + pos
}

// IsLineage reports whether name is the lineage of one of Sluice's sources.
func IsLineage(name string) bool { return strings.HasPrefix(name, LineagePrefix) }

// CompareLineages orders two such lineages by their LOG.
func CompareLineages(a, b string) int {
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}
