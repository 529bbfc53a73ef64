package replay

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Kind says where an event comes from.
type Kind uint8

const (
	// New events are being merged.
	New Kind = iota
	// Stored events are reconstructed from rows, or were pending.
	Stored
	// Base is the first stored event of a key whose earlier events are not all available.
	Base
	// Left is a pending key change: a row that moved to another key. It does not affect the row of its old key.
	Left
)

// Event is a change to be replayed.
type Event struct {
	fold.Event
	Key  fold.Hash
	Kind Kind
	// For a Left event, Change identifies the key change by which the row left, and Born the one by which it had
	// arrived. Born may be UnknownOrigin.
	Change, Born string
	// Takes reports whether a truncate applies to a row. If nil, it applies to all.
	Takes func(row *fold.Image) bool
	// Snapshot marks a truncate that stands for a complete snapshot. It sorts directly below the snapshot's rows
	// (fold.Stamp.SnapshotEnd).
	Snapshot bool
	// Sure is set if Before comes from the event itself, not from the row that it presumably removed.
	Sure bool
	// EndedNone is set for a stored delete of a history that has ended no version. It may be a key change, whose new key is not stored.
	EndedNone bool
	// Ref is the caller's number for the row, change or pending event that the event comes from.
	Ref int
	// Again is the event that this one repeats, if any. Play sets it.
	Again *Event
}

// UnknownOrigin is the Born of a row that was unknown when it left.
const UnknownOrigin = "?"

// Row is one version of a row, from the event that produced it to the one that replaced or removed it.
type Row struct {
	Key   fold.Hash
	Image *fold.Image // has the stamp of the event that produced the row
	By    *Event
	EndBy *Event // nil if the row is current
	// FromUs and EndUs are the times at which the row began and ended.
	FromUs, EndUs int64
	// Upto is the stamp of the key's newest event that the row has survived, or else of its own event.
	Upto fold.Stamp
}

func (r *Row) end(e *Event) { r.EndBy, r.EndUs = e, max(r.FromUs, e.TsUs) }

// Departure is a row that moved to another key.
type Departure struct {
	To     fold.Hash
	Change string
	By     *Event
	Row    *fold.Image // as far as known; may be nil
	// Partial is set if the row's events at the old key are incomplete. Learned is set if the replay improved the values of a Left row.
	Partial, Learned bool

	guess bool       // its delete has not arrived, so Row may be the wrong row
	final bool       // its delete has arrived, so no event has the values that Row lacks
	since fold.Stamp // older values belong to another row
}

// Rules configures a replay.
type Rules struct {
	// Soft keeps the last image of deleted rows.
	Soft bool
	// Filtered is set if a filter excludes some rows. A delete that finds no row then keeps no last image.
	Filtered bool
	// Columns is set if positions are column values.
	Columns bool
	// DeletesWinTies is set if a delete beats a snapshot's row with equal values in those columns.
	DeletesWinTies bool
	// Behind is set if snapshots may have been read later than their position indicates.
	Behind bool
	// All is set if no event is missing. The row at a key is then certain to be the one that a key change moves.
	All bool
	// Versions is set if the stored events are complete from the first one on, as in a history.
	Versions bool
	// TxLen is the length of the position prefix that identifies a transaction, or 0.
	TxLen int
}

// Line holds the events of one key and, after Play, their result.
type Line struct {
	Key    fold.Hash
	Events []*Event

	// Rows holds all versions in order. Row is the current one, or nil.
	Rows []*Row
	Row  *Row
	// Last is the last image of a row that soft deletes keep.
	Last *fold.Image
	Left []*Departure
	// loose holds the elements of Left that cannot be found by their key change alone.
	loose []*Departure
	// Unmatched holds the deletes that cannot be reconstructed from Rows.
	Unmatched []*Event
	// Stamp is the stamp of the newest event. It is valid if Seen is set.
	Stamp fold.Stamp
	Seen  bool
	// Took is the stamp of the row that the last delete removed.
	Took fold.Stamp
	// Shared is set if a row arrived at the key while another row had it.
	Shared bool
	Counts

	now cursor
}

// Counts counts values that no event supplies, and events that changed nothing.
type Counts struct{ Unfilled, Duplicates, Stale int }

// cursor is the state of a key during the replay.
type cursor struct {
	next int
	// complete is set if the effect of all earlier events is known. Otherwise base is the event from which it will be.
	complete bool
	base     *Event
	// shadowed holds the rows that share the key with the current row in transaction tx.
	shadowed []*Row
	tx       string
	// since is the stamp of the newest delete, or of the key change origin by which the row arrived. Older values belong to another row.
	since       fold.Stamp
	origin      string
	snapshotRow *fold.Image // the key's row in the last snapshot
}

// deletes reports whether e is a delete or the last image of a deleted row.
func (e *Event) deletes() bool {
	return e.Op == connectors.Delete || (e.Kind == Base && e.Image != nil && e.Image.Deleted)
}

func (e *Event) removes() bool { return e.Op == connectors.Delete || e.Op == connectors.Truncate }
