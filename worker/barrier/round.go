// Package barrier has what sources, barrier coordinators and the tasks of sinks tell each other so that readers see only whole
// transactions. worker/source/barriercoordinator/DESIGN.md describes a round.
package barrier

import (
	"errors"
	"maps"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/consistent"
)

// LimitsLast is how long a node obeys the limits of a Request. So bronze never waits long for a barrier coordinator or a source that is
// down.
const LimitsLast = 5 * time.Second

// Ends has the offsets of partitions, by topic, as Kafka counts them.
type Ends map[string]map[int32]kafka.Offsets

// Mark describes the topics of a source at one moment.
type Mark struct {
	// Whole reports whether the records before Ends are exactly the changes of all transactions before Position. Otherwise the Ends can only
	// serve as limits.
	Whole    bool
	Position consistent.Position
	// Time is when the database was at Position.
	Time time.Time
	Ends Ends
	// LeftOut has the other topics of the source.
	LeftOut map[string]Omission
	// Session identifies the session of the source. The next one may give the offsets of a direct source to other records.
	Session int64
}

// Omission says why a table is not in a state.
type Omission struct {
	// Reason is a phrase such as "it is being copied".
	Reason string
	// Lasting means that the table does not return unless somebody acts, and that something else reports this. Its readers are not kept at
	// an earlier state.
	Lasting bool
}

// NotRunning is the Reason for a table or a topic that no task works on.
const NotRunning = "its task is not running"

// ErrFinished means that a source has nothing more to read, and gives no more marks.
var ErrFinished = errors.New("the source has finished")

// Request is what a barrier coordinator sends to each node that has tasks of its sink.
type Request struct {
	Sink string `json:"round"`
	// Limits has the offsets up to which topics are read. Other topics run freely.
	Limits Ends `json:"limits"`
	// Empty has what the nodes have last reported as Report.Empty.
	Empty Ends `json:"empty,omitempty"`
	// Await has the paths of the tables for whose arrival at the limits the node waits, but no longer than Wait.
	Await []string      `json:"await,omitempty"`
	Wait  time.Duration `json:"wait,omitempty"`
	// Published has the paths of the tables whose versions in the state have just changed, so that the node can wake their readers.
	Published []string `json:"published,omitempty"`
	// Load is set once after each round that a cost limit spaces, so that each node can report the sink's pace.
	Load CommitLoad `json:"load,omitzero"`
	// SpendingOf asks only for Report.Spending, and Sink is then empty.
	SpendingOf []string `json:"spending_of,omitempty"`
}

// Report is a node's answer to a Request.
type Report struct {
	// Tables has the silver tables that the node merges, by their paths.
	Tables map[string]Answer `json:"tables,omitempty"`
	// Ahead has the topics in which the broker has records beyond the limits.
	Ahead []string `json:"ahead,omitempty"`
	// Empty has the ranges of offsets that end at the limits and contain no records, but for example the markers of Kafka's transactions.
	// Bronze commits only records, so its progress may stay before such a range.
	Empty Ends `json:"empty,omitempty"`
	// Spending has the counters of the sinks in Request.SpendingOf.
	Spending map[string]Spending `json:"spending,omitempty"`
}

// Progress says where a table is in relation to the limits.
type Progress uint8

// The values of Progress. Nodes send them to each other, so they must not change.
const (
	// Behind means that the table has not merged all records before the limits.
	Behind Progress = iota
	// Arrived means that a version has exactly the records before the limits.
	Arrived
	// Beyond means that the table has merged later records, too.
	Beyond
	// Unsettled means that the rows of the table are not final, whatever it has merged.
	Unsettled
)

// Answer is the part of a Report about one table.
type Answer struct {
	Progress Progress `json:"progress"`
	// Table is the version that has Arrived. Its ID is empty if no record has created the table yet.
	Table consistent.Table `json:"table,omitzero"`
	// Merged has the offsets that a table has merged while it is Behind.
	Merged Offsets `json:"merged,omitempty"`
	// VectorWrites is what keeping the deletion vectors of the table's last merge costs, as a number of writes.
	VectorWrites float64 `json:"vector_writes,omitempty"`
}

// Offsets has the next offsets of partitions, by topic. A partition without records may be missing.
type Offsets map[string]map[int32]int64

// Compare returns where the offsets of a table are in relation to the ends of its topics.
func (o Offsets) Compare(ends Ends) Progress {
	progress := Arrived
	for topic, offsets := range o {
		for partition, next := range offsets {
			if next > ends[topic][partition].End {
				return Beyond
			}
		}

		for partition, end := range ends[topic] {
			if max(offsets[partition], end.Start) < end.End {
				progress = Behind
			}
		}
	}

	return progress
}

// Skip returns the offsets of a table after the empty ranges that it has reached, as far as those end at the limits. The table has the same
// records before both.
func (o Offsets) Skip(empty, limits Ends) Offsets {
	if len(empty) == 0 {
		return o
	}

	skipped := make(Offsets, len(o))
	for topic, offsets := range o {
		skipped[topic] = map[int32]int64{}
		maps.Copy(skipped[topic], offsets)
		for partition, gap := range empty[topic] {
			limit := limits[topic][partition]
			if gap.End == limit.End && max(offsets[partition], limit.Start) >= gap.Start {
				skipped[topic][partition] = max(offsets[partition], gap.End)
			}
		}
	}

	return skipped
}

// Set sets the offsets of a partition.
func (e Ends) Set(topic string, partition int32, offsets kafka.Offsets) {
	if e[topic] == nil {
		e[topic] = map[int32]kafka.Offsets{}
	}
	e[topic][partition] = offsets
}

// Has reports whether there are ends for all of some topics.
func (e Ends) Has(topics []string) bool {
	for _, topic := range topics {
		if _, ok := e[topic]; !ok {
			return false
		}
	}
	return true
}

// Limit returns the offset up to which a partition is read, which is kafka.NoLimit unless there are ends for its topic.
func (e Ends) Limit(topic string, partition int32) int64 {
	if e[topic] == nil {
		return kafka.NoLimit
	}
	return e[topic][partition].End
}

// Equal reports whether two Ends are the same.
func (e Ends) Equal(other Ends) bool { return maps.EqualFunc(e, other, maps.Equal) }

// Equal reports whether two Offsets are the same.
func (o Offsets) Equal(other Offsets) bool { return maps.EqualFunc(o, other, maps.Equal) }
