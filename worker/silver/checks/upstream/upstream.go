// Package upstream is how the audit of a silver table asks about the records that lead up to it. Package upstreamcheck has the answers.
package upstream

import (
	"context"

	"sluice.io/sluice/connectors"
)

// Topics are the topics of one table. They belong to the goroutine that merges it.
type Topics interface {
	// Decode returns the change of a record together with its before image, or nil if the record has not exactly one.
	Decode(*connectors.Record) *connectors.Change
	// Explain looks for a known reason why a change has not reached the table.
	Explain(context.Context, Missing) (Explanation, error)
	// SilverTables returns the paths of the connector's silver tables by topic, for those topics with settings of their own that are wanted.
	SilverTables(ctx context.Context, wanted func(topic string) bool) (map[string][]string, error)
	// KeyCopies returns the columns into which the keys of a source table's oldest records certainly carry hidden values.
	KeyCopies(ctx context.Context, topic, sourceTable string) ([]string, error)
}

// Reminder is implemented by the Topics of a table that is opened only when it has work.
type Reminder interface {
	// Remind says that the audit has yet to decide whether a change is missing, for which the table must be open.
	Remind()
}

// Missing is a change that should have preceded a record.
type Missing struct {
	Topic     string
	Partition int32
	Offset    int64
	// AnyKey means that the change need not have the key of the record.
	AnyKey bool
	// SinceMs is a time that precedes the change, or 0 if it may be older than the table.
	SinceMs int64
}

// Explanation says whether a missing change is intended or has been reported in another way.
type Explanation int

const (
	// Unexplained means that the change never reached Kafka.
	Unexplained Explanation = iota
	// NormalForKey means that a record with this key was erased or is a dead letter.
	NormalForKey
	// NormalForTopic means that records of any key may be missing.
	NormalForTopic
)
