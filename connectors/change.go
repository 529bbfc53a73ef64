package connectors

// Kind is the kind of an event.
type Kind uint8

const (
	// RowChange is a change of one row: Op is Insert, Update, Delete or Read.
	RowChange Kind = iota
	// Tombstone is a record with a key and a null value. Without a key it has no effect.
	Tombstone
	// TruncateTable empties Source's table of all rows with a lower position.
	TruncateTable
	// Control is an event that changes no row, such as a schema change, a transaction boundary, a heartbeat, a
	// notification, a logical message or a snapshot signal. ControlKind says which.
	Control
)

// Op is the operation on a row. It is never derived from which image is null.
type Op uint8

const (
	NoOp Op = iota
	Insert
	Update
	Delete
	Read // a row of a snapshot
	Truncate
	Message
)

// ControlKind is the kind of a Control event.
type ControlKind uint8

const (
	NotControl ControlKind = iota
	SchemaChange
	TxBegin
	TxEnd
	Heartbeat
	Notification
	LogicalMessage
	Signal
	OtherControl
	// Description is how Sluice's own sources announce the columns and the key of a table. After and Key are rows of NULLs with these
	// columns, or zero if the record does not declare them.
	Description
	// Unrouted replaces a row that matches no route of the Iceberg sink.
	Unrouted
)

// SnapshotKind is the relation of an event to a snapshot of the source.
type SnapshotKind uint8

const (
	NotSnapshot SnapshotKind = iota
	SnapshotTrue
	SnapshotFirst
	SnapshotFirstInCollection
	SnapshotLastInCollection
	SnapshotLast
	SnapshotIncremental
)

// InitialSnapshot reports whether the event is a row of an initial or blocking snapshot.
func (s SnapshotKind) InitialSnapshot() bool { return s != NotSnapshot && s != SnapshotIncremental }

// BeforeQuality says which values of Before are real. With REPLICA IDENTITY DEFAULT PostgreSQL makes up values for the
// NOT NULL columns of a deleted row: only its key columns are real.
type BeforeQuality uint8

const (
	BeforeNone BeforeQuality = iota
	BeforeKeyOnly
	BeforePartial
	BeforeFull
)

// PosQuality says how far a Position can be trusted.
type PosQuality uint8

const (
	// OffsetOnly: the event has no position; within a partition the later offset wins.
	OffsetOnly PosQuality = iota
	// TieMayHappen: different events of a key may share a position; then the later offset wins.
	TieMayHappen
	// Exact: events with equal positions are the same event.
	Exact
)

// Source is the table that a change comes from. All changes of a table share one Source. Compare Sources by value (DB,
// Schema and Table identify the table), and use the address as the key of a cache.
type Source struct {
	Connector string // mysql, mariadb, postgresql, sqlserver, oracle, mongodb, dms, …
	Version   string
	Name      string // logical name: Debezium's topic.prefix
	DB        string
	Schema    string
	Table     string
	// SharesTopic means that the producer writes all its tables to one topic by default.
	SharesTopic bool
	// Origin is the table in the database if Table names a destination instead, as it does behind the Iceberg sink's transforms.
	// Positions belong to the log of the origin. It is nil for other changes.
	Origin *Source
}

// Lineage identifies the log that positions belong to, as far as an event shows it: a MySQL server id with the base
// name of its binlog, a MariaDB GTID domain, a SQL Server database. Positions of different lineages cannot be compared
// (D5). The table's owner decides what counts as a change of lineage.
type Lineage string

// Position is the place of an event in the log of its source. It consists of big-endian fields of fixed width, so that
// bytes.Compare (and < on strings) orders the events of one lineage. It ends with the order within the transaction, if
// that is needed, and with the sub order of formats (a delete comes before a create at the same position). The epoch
// and the Kafka offset are not part of it: the table's owner adds them.
type Position string

// PosFirst is a bit in the last byte of PostgreSQL's positions. It marks changes of the first transaction that a
// connector sends after a snapshot. That transaction was committed after the snapshot and is not in it, although its
// changes may have lower positions; the events name no earlier commit.
const PosFirst = 4

// First reports whether PosFirst is set.
func (p Position) First() bool { return len(p) == 3*8+1 && p[3*8]&PosFirst != 0 }

// Tx is the transaction block of an event.
type Tx struct {
	// ID is the transaction's id as the event has it. Group is the part that all events of the transaction share:
	// PostgreSQL's id is txId:lsn and differs from row to row.
	ID, Group string
	// TotalOrder and CollectionOrder count from 1; 0 means unknown.
	TotalOrder, CollectionOrder int64
}

// Raw holds the exact texts that bronze stores. All of them point into the record's value.
type Raw struct {
	Before, After, Source, Transaction string
	// Schema is the schema member of the envelope, if the record carries one.
	Schema string
	// Complete reports whether the members above, the operation and the capture time are everything that the value
	// contains. Then bronze need not store the value itself: the decoder's Rebuild returns an equal change.
	Complete bool
}

// Omitted says what it means if a row lacks a column of the table.
type Omitted uint8

// Meanings of a missing column.
const (
	// OmittedGone: the source's table does not have the column, or no longer has it.
	OmittedGone Omitted = iota
	// OmittedNull: the column is NULL (AWS DMS leaves out NULLs).
	OmittedNull
	// OmittedUnchanged: the column keeps its value (GoldenGate's compressed updates).
	OmittedUnchanged
)

// Change is the content of one event: a change of a row, of a table, or of the stream. The fields that every merge
// reads come first, since thousands of changes are held in memory and rarely are in the processor's cache.
type Change struct {
	Kind        Kind
	Op          Op
	ControlKind ControlKind
	Snapshot    SnapshotKind
	// Sub numbers the changes of one record from 0: a Canal message or a key change of DMS has several.
	Sub int32
	// Record is the record that the change comes from.
	Record *Record
	Source *Source

	Position      Position
	Lineage       Lineage
	PosQuality    PosQuality
	BeforeQuality BeforeQuality
	// Omitted says what columns mean that After does not have.
	Omitted Omitted
	// Filtered reports whether this Delete replaces a change whose row no longer matches silver.filter; After is that
	// row. Such a delete is applied whatever silver.delete.mode says. On a Control, it marks a change that a filter has dropped.
	Filtered bool
	// SourceTsDigits is the number of digits below the second that the source provides: 0, 3, 6 or 9.
	SourceTsDigits int8
	// SourceTsNs is the time of the change in the database, in nanoseconds since the epoch, or 0 if it is not known. It
	// never decides the order of changes.
	SourceTsNs int64

	// Key is the row's key, taken from the record's key if there is one. It is zero for a table without key.
	Key    Row
	After  Row
	Before Row
	// Fields that few changes have are stored separately, which keeps a Change small.
	rekey *rekey
	tx    *Tx

	// CaptureTsNs is the connector's clock when it created the event, or 0 if it is not known.
	CaptureTsNs int64

	// Route is the topic name that a transform gave the change, for paths. If empty, Record.Topic applies.
	Route string

	// OpText is the operation as bronze shows it: c, u, d, r, t, m, tombstone or control.
	OpText string
	Raw    Raw
}

// rekey holds the other key of a key change.
type rekey struct{ old, new Row }

// OldKey returns the former key of the row, for the create half of a key change.
func (c *Change) OldKey() Row {
	if c.rekey == nil {
		return Row{}
	}
	return c.rekey.old
}

// NewKey returns the new key of the row, for the delete half of a key change and for its tombstone.
func (c *Change) NewKey() Row {
	if c.rekey == nil {
		return Row{}
	}
	return c.rekey.new
}

// HasHint reports whether OldKey or NewKey is known.
func (c *Change) HasHint() bool { return c.rekey != nil }

// SetKeyHints sets OldKey and NewKey; copies of c keep theirs.
func (c *Change) SetKeyHints(old, new Row) {
	c.rekey = nil
	if !old.IsZero() || !new.IsZero() {
		c.rekey = &rekey{old, new}
	}
}

// Tx returns the transaction block, or the zero Tx if there is none.
func (c *Change) Tx() Tx {
	if c.tx == nil {
		return Tx{}
	}
	return *c.tx
}

// SetTx sets the transaction block. The caller must not change t afterwards.
func (c *Change) SetTx(t *Tx) {
	if *t == (Tx{}) {
		t = nil
	}
	c.tx = t
}

// Topic returns the topic name for all further steps: the one that a routing transform set, or that of the record.
func (c *Change) Topic() string {
	if c.Route != "" {
		return c.Route
	}
	return c.Record.Topic
}
