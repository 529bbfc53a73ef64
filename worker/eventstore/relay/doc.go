// Package relay turns the rows of outbox tables into events of an event store. An application writes these rows in the same
// transaction as the changes of its own tables, and Debezium sends them to Kafka.
//
// Each row becomes one event, in the order of its partition. Debezium sends rows again after a restart, and so does a relay that
// has not stored its position. Whether a row was sent is decided by the store, which has an event with the row's id, and not by the
// offset of a consumer group.
//
// An event is appended on condition that the aggregate still has the version that the relay knows (compare and set), and its id is
// derived from that of the row. Before the first event of an aggregate the relay reads which events the store has. Rows of one
// aggregate are sent in order; those of several are sent concurrently.
//
// If the store has no owner or does not answer, the relay tries again with the same ids. If a row cannot become an event, the relay
// stores all rows before it, and Run ends with an error that names its position, since later events may depend on it. The operator
// removes the cause, or lists the row in Options.Skip.
package relay
