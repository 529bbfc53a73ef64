package capture

import (
	"context"
	"time"
)

// Opener connects to a database. It changes nothing there. For a wrong host, password or database the error is a *Finding.
type Opener func(ctx context.Context, o *Options) (Database, error)

// Database is a server that is read. One goroutine at a time calls its methods, while others may use its Log and its Cuts. After
// an error that this package does not define, the caller closes everything and starts again: nothing has to reconnect.
type Database interface {
	// Dialect describes the member source of events.
	Dialect() Dialect
	// Check returns everything that is missing, including the Problem of each table. It changes nothing.
	Check(ctx context.Context) ([]Finding, error)
	// Tables returns the tables that the lists select. It is called every few seconds.
	Tables(ctx context.Context) ([]Entry, error)
	// Changed compares two different values of Entry.Stamp of a table. If rows may have changed without events, it returns why, such as
	// "column note was added with a default". Otherwise it returns "".
	Changed(old, now string) string
	// Publish makes the log hold the changes of these tables, and of no table that has a Problem. It is called before Attach and Open,
	// and whenever the set changes or an Entry is Unpublished. It waits only briefly for locks, and then returns a *BusyError.
	Publish(ctx context.Context, tables []TableID) error
	// Attach makes the server keep its log from now on, and returns a position from which Open succeeds. It is called when there is
	// no progress, and after a gap. So a slot of that name may exist, and may be active or lost.
	Attach(ctx context.Context) (Position, error)
	// Open starts to read the log at a position, and ends the session of a former owner. It returns a *GapError if the log does not
	// reach back to it. Keys has each table's Entry.Key as it was last stored, for when the catalogue is ahead of the log.
	// The Log outlives ctx.
	Open(ctx context.Context, from Position, keys map[TableID][]string) (Log, error)
	// Cut makes a cut in which the tables can be read on as many connections as readers says. If it is not ready within wait, the
	// error is a *BusyError. Its Commit is not below that of any Boundary that the Log has returned. The Cut outlives ctx.
	Cut(ctx context.Context, tables []TableID, readers int, wait time.Duration) (Cut, error)
	// End returns a commit that is above those of all transactions that a Log can have returned so far. A Log reaches it without further
	// changes, if it is told to Expect it.
	End(ctx context.Context) (uint64, error)
	// Retained returns how much log there is after a position.
	Retained(ctx context.Context, at Position) (Retention, error)
	// FromDebezium returns the position at which a Debezium connector with this offset would go on. Numbers are json.Number.
	FromDebezium(ctx context.Context, offset map[string]any) (Position, error)
	// Drop removes what Publish and Attach have created, and returns a sentence for each thing that it has removed.
	Drop(ctx context.Context) ([]string, error)
	Close()
}

type debeziumKey struct{}

// ForDebezium returns a context in which Check judges a database for Debezium, which creates its publication in its own way.
func ForDebezium(ctx context.Context) context.Context {
	return context.WithValue(ctx, debeziumKey{}, true)
}

// IsForDebezium reports whether a context comes from ForDebezium.
func IsForDebezium(ctx context.Context) bool { return ctx.Value(debeziumKey{}) != nil }

// SlowCutter is a Database whose cuts may wait long for transactions that have nothing to do with their tables.
type SlowCutter interface {
	// CutBeside is like Cut. While it waits, it calls meanwhile on the caller's goroutine with commits that are not above that of the
	// cut, so that the log can go on up to them. meanwhile may use the Database, and its error ends the wait.
	CutBeside(ctx context.Context, tables []TableID, readers int, wait time.Duration, meanwhile func(commit uint64) error) (Cut, error)
}

// Partitioned is a Database whose catalog shows changes of partitions.
type Partitioned interface {
	// Repartitioned reports whether two values of Entry.Stamp are those of one table with the same columns, but with other partitions.
	Repartitioned(old, now string) bool
}

// Rememberer is a Database whose stamps can keep what its catalog forgets, so that Changed has fewer doubts.
type Rememberer interface {
	// Remember returns the Entry.Stamp now with what follows from the one before it. old is empty if the table is about to be copied for
	// the first time.
	Remember(old, now string) string
}

// NumberLister is a Database whose columns can have numbers that no decimal type holds.
type NumberLister interface {
	// TextNumbers returns the selected columns whose Type is a TextNumber, by table.
	TextNumbers(ctx context.Context) (map[TableID][]string, error)
}

// InputLister is a Database with generated columns.
type InputLister interface {
	// Inputs returns the generated columns that the log has for some tables, with the columns from which each is computed.
	Inputs(ctx context.Context, tables []TableID) (map[TableID]map[string][]string, error)
}

// Withholder is a Database that can keep committed changes from an open Log.
type Withholder interface {
	// Withholding returns why it does that at the moment, or nil if it does not.
	Withholding(ctx context.Context) (*Finding, error)
}

// Delayed is a Database whose log may lack transactions that the application has already committed.
type Delayed interface {
	// Delay returns what the log lacks. To relate it to the end of the log, call End afterwards.
	Delay(ctx context.Context) (Delay, error)
}

// Delay describes the committed transactions that a log does not have yet.
type Delay struct {
	// Commit is above those that the server has yet to write. A Log reaches it without further changes. It may be 0.
	Commit uint64
	// Lag is how far a replica is behind its primary. IsUnknown means that it cannot tell, as while replication is stopped.
	Lag       time.Duration
	IsUnknown bool
}

// Dialect is what the member source of events has for one kind of database.
type Dialect struct {
	// Connector is source.connector: postgresql, mysql, mariadb or mongodb.
	Connector string
	// Fields are the members after ts_ns. Origin.Members has their values.
	Fields []Field
}

// Entry is a table as the catalogue has it.
type Entry struct {
	ID TableID
	// Identity stays the same when the table is renamed. It is empty if the database has no such thing. It is stored.
	Identity string
	// Partitions has the identities of the partitions whose rows belong to the table. It is stored.
	Partitions []string
	// InheritsFrom has the tables of which this one is a child, as in Inventory.Children. The lists need not select them.
	InheritsFrom []TableID
	// Columns are in the table's order. A collection has none.
	Columns []EntryColumn
	// Key is the result of Options.KeyOf. It is empty for a table without a key.
	Key []string
	// Stamp is a short text that is different after each change that Database.Changed must judge. It is stored.
	Stamp string
	// Rows is an estimate, or 0.
	Rows int64
	// Unpublished means that the log lacks the table's changes until Publish is called.
	Unpublished bool
	// Problem says why the table cannot be captured. It is then neither published nor copied.
	Problem *Finding
}

// EntryColumn is a column as the catalog has it. It is stored.
type EntryColumn struct {
	Name string `json:"name"`
	// Number stays the same when the column is renamed. It is 0 if the database has no such thing.
	Number int `json:"number,omitempty"`
}

// Position is a place in the log between two transactions. It is stored.
type Position struct {
	// Commit is above the commits of all transactions before the position, and not above any after it.
	Commit uint64 `json:"commit,string"`
	// Resume is whatever else Open needs, such as the server's identity, in a form of the database's package. Open may start
	// earlier than Commit: the caller drops changes below it.
	Resume string `json:"resume,omitempty"`
	// Text is the position as the database prints it.
	Text string `json:"text"`
}

// Retention is the part of the log that the source has not finished with. A figure that is not known is 0.
type Retention struct {
	// Behind is the number of bytes after the position. Kept is the number that the server keeps only for this source.
	Behind, Kept int64
	// Limit is the value of Kept at which the server gives the log up.
	Limit int64
	// Rewound means that the log ends before the position. An open Log may not notice that.
	Rewound bool
	// Repair is the statement that frees the log, for a source that is given up.
	Repair string
}

// Log is the stream of committed changes. One goroutine uses it. It may not call Next for minutes: the Log keeps its session alive.
type Log interface {
	// Next returns the next event, which is valid until the next call. If none arrives for about 100 ms it returns one of kind Idle.
	// Only tables that the lists select have events.
	Next(ctx context.Context) (*Event, error)
	// Position returns the position of the last Boundary that Next has returned, or else the one at which the Log starts.
	Position() Position
	// Renumbered reports whether commits cannot be compared with those of the position given to Open, although no change is
	// missing: the log is that of another server.
	Renumbered() bool
	// Expect says that the caller waits for a Boundary at or above commit, so that the Log can ask an idle server for it.
	Expect(commit uint64)
	// Confirm allows the server to discard the log before a position. It does not wait. Close sends the last one, if it can.
	Confirm(p Position)
	Close()
}

// Kind is the kind of an Event.
type Kind uint8

// The kinds of events, with the fields that they have.
const (
	// Idle has no fields. It may come within a transaction.
	Idle Kind = iota
	// Boundary has Commit, as in Position. It follows each transaction, and comes when the log moves on without changes for us.
	Boundary
	// Insert has After, Update has After and perhaps Before, Delete has Before, and Truncate has no row. All have Table, Commit,
	// Ordinal, Origin and Transaction.
	Insert
	Update
	Delete
	Truncate
	// Altered says that the catalogue may have changed. It has Commit, and perhaps ID and Reason.
	Altered
	// Cascaded says that a foreign key may have changed rows of a table without events. It has Commit, ID and Reason.
	Cascaded
	// Statement says that a statement, which is logged in place of its rows, may have changed a table. It has Commit, ID and Reason.
	// The ID is zero if it names no captured table. In any case, a trigger that the user cannot see may have changed others.
	Statement
	// Skipped says that changes of a table are left out, because the log has too little of them. It has Commit, ID, Reason and Advice.
	Skipped
)

// Event is an entry of the log.
type Event struct {
	Kind  Kind
	Table *Table
	// Commit is that of the transaction. Ordinal counts its changes from 1, including those of tables that the lists leave out.
	Commit, Ordinal uint64
	// Before is nil in an update whose key has not changed, if the log has no old row.
	Before, After *Row
	Origin        Origin
	// Transaction is transaction.id as plain text. If it is empty, transaction is null.
	Transaction []byte
	// Description is MongoDB's updateDescription as JSON, or empty.
	Description []byte

	// Reason, if it is not empty, says why the rows of table ID have changed without events, such as "a partition was dropped".
	ID     TableID
	Reason string
	// Advice is the step that ends the cause, such as "reconnect the sessions".
	Advice string
	// OnlyRows means that the table still has the same columns and key.
	OnlyRows bool
}

// Origin is the part of the member source that the database's package fills.
type Origin struct {
	// Micros is the time of the commit or of the cut, since 1970.
	Micros int64
	// Sequence is the JSON of source.sequence. If it is empty, that is null.
	Sequence []byte
	// Members has the values of Dialect.Fields, such as `"schema":"public","table":"orders","txId":7`, without an outer comma.
	Members []byte
}

// Cut is a snapshot that has exactly the transactions below Commit. Its readers are connections with numbers from 0. Different
// readers are used at the same time, each by one goroutine.
type Cut interface {
	// Commit returns the commit of the cut. Its rows are sent with Commit-1.
	Commit() uint64
	// Scan prepares to read one of the cut's tables from a cursor, which is that of a Scan of an earlier cut, or empty for the start.
	// It may be called more than once for a table. If the table is gone or was rewritten after the cut, the error wraps ErrVoid.
	Scan(ctx context.Context, reader int, id TableID, cursor string) (Scan, error)
	Close()
}

// Scan divides a table into ranges of about Options.RangeRows rows. Over a series of cuts the ranges cover each row that no
// event has changed meanwhile. The functions each get a Row that is valid during the call; their error ends the reading.
type Scan interface {
	Table() *Table
	// Origin is that of all rows.
	Origin() Origin
	// Restarted reports whether the cursor was of no use, so that the Scan starts at the beginning.
	Restarted() bool
	// Next returns the next range, or nil after the last. Calls of Next and Cursor do not overlap, but those of Read do with all.
	Next(ctx context.Context, reader int) (Range, error)
	// Cursor returns the place after the last range that Next has returned, as valid UTF-8 that is not empty. It is stored.
	Cursor() string
	// Read passes on the rows of a range as they arrive. It may use any reader. Its error may wrap ErrVoid.
	Read(ctx context.Context, reader int, r Range, each func(*Row) error) error
	// ReadRefs passes on those of the rows with these values of Row.Ref that exist, each once.
	ReadRefs(ctx context.Context, reader int, refs []string, each func(*Row) error) error
}

// Range is a part of a table. Only the Scan that made it knows its meaning.
type Range any
