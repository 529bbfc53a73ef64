package capture

import "context"

// Observer is a Database that can be read beside Debezium, which follows its log. These methods need only the privilege to select. They
// write nothing, block no writer, and create no slot.
type Observer interface {
	Database
	// Survey returns the tables that the lists select.
	Survey(ctx context.Context) ([]Observed, error)
	// Find looks for a table that Survey has not returned. If the user may not know of it, the error is a *Finding.
	Find(ctx context.Context, id TableID) (Presence, error)
	// Peek returns a Cut of one table with one reader. It is a plain transaction, so its place in the log is unknown, and its Commit has no
	// meaning. The Cut outlives ctx.
	Peek(ctx context.Context, id TableID) (Cut, error)
	// Now returns a moment that follows all transactions which a Cut has shown so far.
	Now(ctx context.Context) (Moment, error)
}

// Presence says what the catalog has under the name of a table.
type Presence uint8

// Debezium's first snapshot sends both a partitioned table and its partitions, but only one of the two gets changes afterwards. Survey
// returns that one.
const (
	NoTable Presence = iota
	PlainTable
	PartitionOfTable
	PartitionedTable
)

// Observed is a table as Survey finds it. Its Problem is why the log is missing its changes.
type Observed struct {
	Entry
	// Created changes when the table is recreated, if the Stamp does not show that.
	Created int64
	// Unreadable says why the rows cannot be read, or is nil.
	Unreadable *Finding
	// Opaque names the columns whose values Debezium may encode differently than a Scan does.
	Opaque []string
	// OpaqueStamp changes when one of these columns is added or altered. It is empty on MySQL and MariaDB, where Debezium announces that.
	OpaqueStamp string
	// Parents are the tables whose changes can cascade to this one without events.
	Parents []Parent
}

// Parent is a table that foreign keys with actions refer to, directly or through other tables.
type Parent struct {
	ID TableID
	// Referenced has the columns whose updates cascade, in lower case.
	Referenced []string
}

// Moment is the state of a server's log at some time.
type Moment struct {
	// Micros is the server's clock, since 1970.
	Micros int64
	// End is the end of PostgreSQL's log. Confirmed is how far the reader of the slot has confirmed it, or 0 while nobody reads the slot.
	End, Confirmed uint64
	// LastGTID is the last transaction of MySQL or MariaDB. It is empty if that is not known.
	LastGTID string
}
