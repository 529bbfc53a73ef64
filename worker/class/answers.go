package class

import (
	"fmt"
	"time"
)

// The types in this file have the fields of their namesakes in package api, which describes them.

// Offset is the next offset of a partition, or the version of a table that is reflected.
type Offset struct {
	Topic     string
	Partition int32
	Next      int64
	Table     string
	Time      time.Time
}

// Partition is a partition that a connector reads.
type Partition struct {
	Topic           string
	Partition       int32
	Next            *int64
	Start, End, Lag int64
	Problem         string
}

// RaisedEpoch has the new epochs of a table, by source.
type RaisedEpoch struct {
	Table  string
	Epochs map[string]uint32
}

// BackwardError refuses to move progress back.
type BackwardError struct {
	Connector, Topic string
	Partition        int32
	From, To         int64
}

// Error implements error.
func (e *BackwardError) Error() string {
	return fmt.Sprintf("the offset of %s-%d is %d and cannot be moved back to %d", e.Topic, e.Partition, e.From, e.To)
}
