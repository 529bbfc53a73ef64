package apitypes

import (
	"fmt"
	"strconv"
	"strings"
)

// This file defines what operators ask about the dead letters of a connector, and the answers. The worker, the API and the command
// line share these types.

// The states of a letter. AllLetters stands for any of them in a Selection.
const (
	LettersOpen      = "open"      // a table lacks the record's change
	LettersResolved  = "resolved"  // a retry or a rebuild has applied it
	LettersDismissed = "dismissed" // an operator has accepted that it is missing, or its record was erased
	AllLetters       = "all"
)

// RecordPlace is where a record is in Kafka. Its text is TOPIC/PARTITION@OFFSET.
type RecordPlace struct {
	Topic     string
	Partition int32
	Offset    int64
}

// String implements fmt.Stringer.
func (p RecordPlace) String() string { return fmt.Sprintf("%s/%d@%d", p.Topic, p.Partition, p.Offset) }

// ParseRecordPlace is the inverse of Place.String.
func ParseRecordPlace(text string) (RecordPlace, error) {
	topic, rest, _ := strings.Cut(text, "/")
	partition, offset, _ := strings.Cut(rest, "@")
	p, err := strconv.ParseUint(partition, 10, 31)
	o, err2 := strconv.ParseUint(offset, 10, 63)
	if topic == "" || err != nil || err2 != nil {
		return RecordPlace{}, fmt.Errorf("%q is not a record: write TOPIC/PARTITION@OFFSET, such as orders/0@17", text)
	}
	return RecordPlace{topic, int32(p), int64(o)}, nil
}

// DeadLetterSelection selects letters. Empty fields do not restrict it.
type DeadLetterSelection struct {
	State   string
	Topics  []string
	Records []RecordPlace
	// Count is the number of open letters that a dismissal expects. It is refused if it would dismiss more or fewer.
	Count *int64
}

// DeadLetterReport describes the letters of a connector. A record counts once, however many stages have refused it.
type DeadLetterReport struct {
	// Open, Resolved and Dismissed count the letters of the selected topics and records, whatever state is selected.
	Open      int64             `json:"open"`
	Resolved  int64             `json:"resolved"`
	Dismissed int64             `json:"dismissed"`
	Groups    []DeadLetterGroup `json:"groups"`
	// Advice is by topic, for those whose next step is known.
	Advice map[string]DeadLetterAdvice `json:"advice,omitempty"`
	// Table is the URL of the table that has the records.
	Table string `json:"table"`
}

// DeadLetterGroup stands for the letters of a topic that have the same state, and reasons that differ only in their values.
type DeadLetterGroup struct {
	Topic  string `json:"topic"`
	State  string `json:"state"`
	Stage  string `json:"stage"`
	Reason string `json:"reason"` // of one of them
	Count  int64  `json:"count"`
	// Records has the places of the first ones.
	Records []string `json:"records"`
}

// DeadLetterCount is a number of open letters, and their most frequent reason with its class.
type DeadLetterCount struct {
	Open          int64
	Reason, Class string
}

// DeadLetterRetry is the progress of a retry.
type DeadLetterRetry struct {
	ID string `json:"id"`
	// Done reports whether no outcome waits.
	Done     bool           `json:"done"`
	Outcomes []RetryOutcome `json:"outcomes"`
}

// RetryOutcome is the result of a retry for the tables of one task.
type RetryOutcome struct {
	Table string `json:"table"`
	// Waits says why the retry has not ended yet. It is empty once it has.
	Waits    string `json:"waits,omitempty"`
	Resolved int64  `json:"resolved"`
	// Refused counts the records that fail again, and Reason is that of the first one.
	Refused int64  `json:"refused"`
	Reason  string `json:"reason,omitempty"`
	// Missing counts the records that bronze does not have.
	Missing int64 `json:"missing"`
	// Rebuilds lists the records that are valid now, but that only a rebuild can apply.
	Rebuilds []RetryRebuild `json:"rebuilds,omitempty"`
}

// RetryRebuild says that a table must be rebuilt to apply some records.
type RetryRebuild struct {
	Table   string `json:"table"`
	Count   int64  `json:"count"`
	Why     string `json:"why"`
	Command string `json:"command"`
}
