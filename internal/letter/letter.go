// Package letter defines what operators ask about the dead letters of a connector, and the answers. The worker, the API and the command
// line share these types.
package letter

import (
	"fmt"
	"strconv"
	"strings"
)

// The states of a letter. All stands for any of them in a Selection.
const (
	Open      = "open"      // a table lacks the record's change
	Resolved  = "resolved"  // a retry or a rebuild has applied it
	Dismissed = "dismissed" // an operator has accepted that it is missing, or its record was erased
	All       = "all"
)

// Place is where a record is in Kafka. Its text is TOPIC/PARTITION@OFFSET.
type Place struct {
	Topic     string
	Partition int32
	Offset    int64
}

// String implements fmt.Stringer.
func (p Place) String() string { return fmt.Sprintf("%s/%d@%d", p.Topic, p.Partition, p.Offset) }

// ParsePlace is the inverse of Place.String.
func ParsePlace(text string) (Place, error) {
	topic, rest, _ := strings.Cut(text, "/")
	partition, offset, _ := strings.Cut(rest, "@")
	p, err := strconv.ParseUint(partition, 10, 31)
	o, err2 := strconv.ParseUint(offset, 10, 63)
	if topic == "" || err != nil || err2 != nil {
		return Place{}, fmt.Errorf("%q is not a record: write TOPIC/PARTITION@OFFSET, such as orders/0@17", text)
	}
	return Place{topic, int32(p), int64(o)}, nil
}

// Selection selects letters. Empty fields do not restrict it.
type Selection struct {
	State   string
	Topics  []string
	Records []Place
}

// Report describes the letters of a connector. A record counts once, however many stages have refused it.
type Report struct {
	// Open, Resolved and Dismissed count the letters of the selected topics and records, whatever state is selected.
	Open      int64   `json:"open"`
	Resolved  int64   `json:"resolved"`
	Dismissed int64   `json:"dismissed"`
	Groups    []Group `json:"groups"`
	// Advice is by topic, for those whose next step is known.
	Advice map[string]Advice `json:"advice,omitempty"`
	// Table is the URL of the table that has the records.
	Table string `json:"table"`
}

// Group stands for the letters of a topic that have the same state, and reasons that differ only in their values.
type Group struct {
	Topic  string `json:"topic"`
	State  string `json:"state"`
	Stage  string `json:"stage"`
	Reason string `json:"reason"` // of one of them
	Count  int64  `json:"count"`
	// Records has the places of the first ones.
	Records []string `json:"records"`
}

// Count is a number of open letters, and their most frequent reason.
type Count struct {
	Open   int64
	Reason string
}

// Retry is the progress of a retry.
type Retry struct {
	ID string `json:"id"`
	// Done reports whether no outcome waits.
	Done     bool      `json:"done"`
	Outcomes []Outcome `json:"outcomes"`
}

// Outcome is the result of a retry for the tables of one task.
type Outcome struct {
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
	Rebuilds []Rebuild `json:"rebuilds,omitempty"`
}

// Rebuild says that a table must be rebuilt to apply some records.
type Rebuild struct {
	Table   string `json:"table"`
	Count   int64  `json:"count"`
	Why     string `json:"why"`
	Command string `json:"command"`
}
