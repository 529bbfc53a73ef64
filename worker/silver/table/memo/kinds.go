// Package memo declares what a silver table remembers in its mergestate.Findings without raising a notice. The type of each kind says how
// it is stored. A release keeps the findings that it does not know, so a new kind needs no new format of the state.
//
// The subject of a finding is the column or topic that it is about, for example, or empty.
//
// The kind "generation" has its accessors in package mergestate, and the findings that become notices are listed in package checks.
package memo

// These kinds describe the source's columns and events.
const (
	// SourceColumns has the columns that the source has now and has had before (package drift).
	SourceColumns JSON = "source-columns"
	// DeclaredTypes has the types that the source has declared after it had sent encoded values without them.
	DeclaredTypes Types = "declared-types"
	// Schemaless says that Debezium's last row had no schema.
	Schemaless Flag = "schemaless"
	// Undecoded has the columns whose stored values, or masks, a later schema has shown to be those of encoded values.
	Undecoded List = "undecoded"
	// ValueCounts has, for each column of numbers, how many values without a schema it has had and how many were codes. 1 is the version of
	// that format.
	ValueCounts JSON = "value-counts1"
	// LargeIntegers says that a column of longs, which is its subject, has had a value that a double may not hold.
	LargeIntegers Flag = "large-integers"
	// RecordTypes has the names of the first two types of an appended table's events.
	RecordTypes List = "record-types"
	// SequenceFormat has the meaning and the pattern of the first text in a column of silver.sequence.by, which is its subject.
	SequenceFormat List = "sequence-format"
	// SequenceDigits is "true" if the first text in such a column was all digits, and otherwise "false".
	SequenceDigits Text = "sequence-digits"
	// KeylessLayouts has the sets of columns that the rows of a table without a key have had. 1 is the version of that format.
	KeylessLayouts JSON = "keyless-layouts1"
	// SnapshotLandmarks has the rows that bound the last snapshots of MySQL or MariaDB in a topic, which is its subject. 1 is the version of
	// that format.
	SnapshotLandmarks JSON = "snapshot-landmarks1"
	// RefusedKeys has the keys for which events have become dead letters, as entries of silver.keys.former.
	RefusedKeys List = "refused-keys"
	// NewestKey has the columns of the key for which an event has last become a dead letter.
	NewestKey List = "newest-key"
	// ShardsProven has the time, in milliseconds, since which two live source tables of one name have a key in common.
	ShardsProven Text = "shards-proven"
	// OwnValues says that a row has had another value than its record's key in a key column, which is its subject.
	OwnValues Flag = "own-values"
	// KeysHashed says that each row that differs from its record's key has _cdc_key_hash. Tables of releases before 0.12 do not say so.
	KeysHashed Flag = "keys-hashed"
)

// These kinds keep hidden columns hidden.
const (
	// Hold has the hiding.Hold of the column that is its subject. 1 is the version of that format.
	Hold JSON = "hold1"
	// SeenColumns has all columns of a table whose default review has begun, and ApprovedColumns those that have passed it. Both are sorted.
	SeenColumns     List = "seen-columns"
	ApprovedColumns List = "approved-columns"
	// AskedHolds has the holds for which the source's newest row has asked, whether or not they are in force. 1 is the version of that format.
	AskedHolds JSON = "asked-holds1"
	// KeySalt is the salt that a table has made for the hashes of its keys.
	KeySalt Text = "key-salt"
	// OnlyHashes has the excluded columns that are reported as readable only because earlier rows have their masks.
	OnlyHashes List = "only-hashes"
	// LastColumns has the source's columns in their order, and the time of the first event that had them.
	LastColumns TimedList = "last-columns"
	// ReviewedColumns has the possible renames of hidden columns whose new names an operator has hidden once. Whoever removes such a name
	// from the list afterwards has decided to show it, but not to show another hidden column that gets the name later.
	ReviewedColumns List = "reviewed-columns"
	// ColumnIDs has the newest IDs that PostgreSQL has given a hidden column, which is its subject.
	ColumnIDs List = "column-ids"
	// HiddenFields has pairs of a field's identifier and its listed name. Its subject is the property that lists them.
	HiddenFields List = "hidden-fields"
	// SparseColumns has the names of columns in rows that may omit some.
	SparseColumns List = "sparse-columns"
)

// These kinds decide which rows a tombstone or a truncate deletes under the Iceberg sink's class. The subject of each is a topic.
const (
	// ComparedKeys says that a row has been compared with its record's key. Release 0.6 compared none.
	ComparedKeys Flag = "compared-keys"
	// OtherKeys says that the record keys are single values, but not those of the ID column.
	OtherKeys Flag = "other-keys"
	// Origin has the source table of the rows, or says that there are several.
	Origin Text = "origin"
	// SkippedOrigin is like Origin for the rows that the table does not get, because of its route, a filter or a transform.
	SkippedOrigin Text = "skipped-origin"
	// CountedOrigins says that the source tables were counted from the first row on. Release 0.6 counted none. Only routed tables with
	// upserts have it.
	CountedOrigins Flag = "counted-origins"
)

// These kinds are the evidence from which a notice may follow later.
const (
	// Audit has the state of package audit. 1 is the version of that format.
	Audit JSON = "audit1"
	// HiddenPast has the masks and exclusions with which rows were merged. 1 is the version of that format.
	HiddenPast JSON = "hidden1"
	// MissingRows counts the rows that a table without bronze has lost and not fetched again. 1 is the version of that format.
	MissingRows JSON = "missing-rows1"
	// TextField says that a column or member, which is its subject, is meant as text although it gets JSON numbers.
	TextField Flag = "text-field"
	// NumberTally counts the values of such a field until that is known. 1 is the version of that format.
	NumberTally JSON = "number-tally1"
	// Unions has the source column and the entry of silver.columns.types for a field that has become a union. Its subject is the field's path.
	Unions List = "unions"
	// Beginning describes the first event of a table that began without a snapshot.
	Beginning JSON = "beginning"
	// MergingSnapshot has the time of the snapshot that a table without a key is merging, or the position of the first that was added.
	MergingSnapshot Text = "snapshot-merging"
	// KeylessSnapshot describes the newest of Debezium's snapshots in a table without a key. 1 is the version of that format.
	KeylessSnapshot JSON = "keyless-snapshot1"
	// Alterations has the changes of columns after which older rows may be wrong. 1 is the version of that format.
	Alterations JSON = "alterations1"
)
