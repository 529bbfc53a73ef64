// Package forecast describes what a sink would do with a sample of records. It contains no values of records, so it may be logged.
package forecast

import (
	"fmt"
	"slices"
	"strings"
)

// Fate is what would happen to a record.
type Fate string

// The fates of records.
const (
	Row        Fate = "row"
	Delete     Fate = "delete"
	Skipped    Fate = "skipped"
	DeadLetter Fate = "dead-letter"
	Blocked    Fate = "blocked"
)

// Outcome is the fate of a record. Unless that is Row, Reason completes a sentence such as "3 records would".
type Outcome struct {
	Fate   Fate   `json:"fate"`
	Reason string `json:"reason,omitempty"`
}

// Group counts the records with the same Outcome.
type Group struct {
	Outcome
	Records int      `json:"records"`
	Topics  []string `json:"topics"`
}

// Forecast is the result for some topics of a sink.
type Forecast struct {
	// Topics are those that were sampled, and MoreTopics counts the sink's other ones.
	Topics     []string `json:"topics"`
	MoreTopics int      `json:"more_topics"`
	// Records counts the sampled records, of which Rows would become rows, and Others would not.
	Records int     `json:"records"`
	Rows    int     `json:"rows"`
	Others  []Group `json:"others,omitempty"`
	// Doubts are warnings about the columns of the rows.
	Doubts []string `json:"doubts,omitempty"`
	// Problems says why topics could not be sampled.
	Problems []string `json:"problems,omitempty"`
	// Pace has sentences about the delay and the price on object storage if all topics were busy.
	Pace []string `json:"pace,omitempty"`
}

// Add counts a record of a topic.
func (f *Forecast) Add(topic string, outcome Outcome) {
	f.Records++
	if outcome.Fate == Row {
		f.Rows++
		return
	}

	i := slices.IndexFunc(f.Others, func(g Group) bool { return g.Outcome == outcome })
	if i < 0 {
		i = len(f.Others)
		f.Others = append(f.Others, Group{Outcome: outcome})
	}

	group := &f.Others[i]
	group.Records++
	if !slices.Contains(group.Topics, topic) {
		group.Topics = append(group.Topics, topic)
	}
}

// Warnings returns the doubts, after a warning if there are records and none of them would become a row. f may be nil.
func (f *Forecast) Warnings() (warnings []string) {
	if f == nil {
		return nil
	}
	if f.Records > 0 && f.Rows == 0 {
		warnings = append(warnings, "no sampled record would become a row: "+strings.Join(f.reasons(), "; "))
	}
	return append(warnings, f.Doubts...)
}

// Lines returns what Warnings does not say. f may be nil.
func (f *Forecast) Lines() (lines []string) {
	if f == nil {
		return nil
	}

	if f.Records > 0 {
		lines = append(lines, fmt.Sprintf("%d of %d records would become rows", f.Rows, f.Records))
	} else if len(f.Topics) > 0 && len(f.Problems) == 0 {
		lines = append(lines, "no records were found")
	}

	if f.Rows > 0 {
		lines = append(lines, f.reasons()...)
	}
	if f.MoreTopics > 0 {
		lines = append(lines, fmt.Sprintf("%d of %d topics were sampled (%s); the others are empty, or beyond the limit",
			len(f.Topics), len(f.Topics)+f.MoreTopics, strings.Join(f.Topics, ", ")))
	}
	return append(lines, f.Problems...)
}

func (f *Forecast) reasons() (clauses []string) {
	for _, g := range f.Others {
		clauses = append(clauses, fmt.Sprintf("%d of the records in %s would %s", g.Records, strings.Join(g.Topics, ", "), g.Reason))
	}
	return clauses
}
