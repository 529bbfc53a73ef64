package apitypes

import (
	"fmt"
	"slices"
	"strings"
)

// This file describes what a sink would do with a sample of records. It contains no values of records, so it may be logged.

// RecordFate is what would happen to a record.
type RecordFate string

// The fates of records.
const (
	FateRow        RecordFate = "row"
	FateUpdate     RecordFate = "update"
	FateDelete     RecordFate = "delete"
	FateSkipped    RecordFate = "skipped"
	FateDeadLetter RecordFate = "dead-letter"
	FateBlocked    RecordFate = "blocked"
)

// ForecastOutcome is the fate of a record. Unless that is Row, Reason completes a sentence such as "3 records would".
type ForecastOutcome struct {
	Fate   RecordFate `json:"fate"`
	Reason string     `json:"reason,omitempty"`
}

// ForecastGroup counts the records with the same Outcome.
type ForecastGroup struct {
	ForecastOutcome
	Records int      `json:"records"`
	Topics  []string `json:"topics"`
}

// TopicForecast is the result for one topic that has records.
type TopicForecast struct {
	Name string `json:"name"`
	// Rows counts the records whose fate is Row.
	Rows int `json:"rows"`
	// Summary names the format and the key, and counts the rows that remain. It is empty if no record has reached a table.
	Summary string `json:"summary,omitempty"`
	// AppendProperty is the property to set to append, if the records may be events that the sink would not keep.
	AppendProperty string `json:"append_property,omitempty"`
	// Approvals has the entries of columns.approved that keep the visible columns visible under review.
	Approvals []string `json:"approvals,omitempty"`
}

// Forecast is the result for some topics of a sink.
type Forecast struct {
	// Topics are those that were sampled, and MoreTopics counts the sink's other ones.
	Topics     []string `json:"topics"`
	MoreTopics int      `json:"more_topics"`
	// Records counts the sampled records, of which Rows would become rows, and Others would not.
	Records int             `json:"records"`
	Rows    int             `json:"rows"`
	Others  []ForecastGroup `json:"others,omitempty"`
	ByTopic []TopicForecast `json:"by_topic,omitempty"`
	// Tally is the result of CountFates, for the console.
	Tally string `json:"tally,omitempty"`
	// Doubts are warnings about the keys and columns of the rows.
	Doubts []string `json:"doubts,omitempty"`
	// Problems says why topics could not be sampled.
	Problems []string `json:"problems,omitempty"`
	// Pace has sentences about the delay and the price on object storage if all topics were busy.
	Pace []string `json:"pace,omitempty"`
}

// Add counts a record of a topic.
func (f *Forecast) Add(topic string, outcome ForecastOutcome) {
	f.Records++
	if outcome.Fate == FateRow {
		f.Rows++
		return
	}

	i := slices.IndexFunc(f.Others, func(g ForecastGroup) bool { return g.ForecastOutcome == outcome })
	if i < 0 {
		i = len(f.Others)
		f.Others = append(f.Others, ForecastGroup{ForecastOutcome: outcome})
	}

	group := &f.Others[i]
	group.Records++
	if !slices.Contains(group.Topics, topic) {
		group.Topics = append(group.Topics, topic)
	}
}

// fateNames has the words with which one and several records of each fate are counted.
var fateNames = []struct {
	fate         RecordFate
	one, several string
}{
	{FateRow, "new row", "new rows"},
	{FateUpdate, "update", "updates"},
	{FateDelete, "delete", "deletes"},
	{FateSkipped, "left out", "left out"},
	{FateDeadLetter, "dead letter", "dead letters"},
	{FateBlocked, "waiting", "waiting"},
}

// CountFates returns a line that counts each record once, such as "20 records: 15 new rows, 2 updates, 3 deletes", or "" without records.
func (f *Forecast) CountFates() string {
	if f.Records == 0 {
		return ""
	}

	records := map[RecordFate]int{FateRow: f.Rows}
	for _, g := range f.Others {
		records[g.Fate] += g.Records
	}

	var parts []string
	for _, name := range fateNames {
		if n := records[name.fate]; n > 0 {
			parts = append(parts, counted(n, name.one, name.several))
		}
	}
	return counted(f.Records, "record", "records") + ": " + strings.Join(parts, ", ")
}

func counted(n int, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", several)
}

// Warnings returns the doubts, after warnings if no record of the sink, or of a topic, would become a row. f may be nil.
func (f *Forecast) Warnings() (warnings []string) {
	if f == nil {
		return nil
	}
	if f.Records > 0 && f.Rows == 0 {
		warnings = append(warnings, "no sampled record would become a row: "+strings.Join(f.reasons(), "; "))
	}

	for _, g := range f.Others {
		if topics := f.emptiedBy(g); len(topics) > 0 {
			warnings = append(warnings, "no sampled record of "+strings.Join(topics, ", ")+" would become a row: "+g.clause())
		}
	}
	return append(warnings, f.Doubts...)
}

// emptiedBy returns the topics that a failure leaves without rows, while other topics have some.
func (f *Forecast) emptiedBy(g ForecastGroup) (topics []string) {
	if f.Rows == 0 || (g.Fate != FateDeadLetter && g.Fate != FateBlocked) {
		return nil
	}

	for _, topic := range f.ByTopic {
		if topic.Rows == 0 && slices.Contains(g.Topics, topic.Name) {
			topics = append(topics, topic.Name)
		}
	}
	return topics
}

// Summaries returns those of the topics, and says if some topics were not sampled. f may be nil.
func (f *Forecast) Summaries() (lines []string) {
	if f == nil {
		return nil
	}

	for _, topic := range f.ByTopic {
		if topic.Summary != "" {
			lines = append(lines, topic.Summary)
		}
	}

	if f.MoreTopics > 0 {
		lines = append(lines, fmt.Sprintf("%d of %d topics were sampled (%s); the others are empty, or beyond the limit",
			len(f.Topics), len(f.Topics)+f.MoreTopics, strings.Join(f.Topics, ", ")))
	}
	return lines
}

// Lines returns what Warnings does not say. f may be nil.
func (f *Forecast) Lines() (lines []string) {
	if f == nil {
		return nil
	}

	if f.Records > 0 {
		lines = append(lines, f.CountFates())
	} else if len(f.Topics) > 0 && len(f.Problems) == 0 {
		lines = append(lines, "no records were found")
	}

	if f.Rows > 0 {
		lines = append(lines, f.reasons()...)
	}
	lines = append(lines, f.Summaries()...)
	return append(lines, f.Problems...)
}

// reasons describes the groups that have no warning of their own.
func (f *Forecast) reasons() (clauses []string) {
	for _, g := range f.Others {
		if len(f.emptiedBy(g)) == 0 {
			clauses = append(clauses, g.clause())
		}
	}
	return clauses
}

func (g ForecastGroup) clause() string {
	return fmt.Sprintf("%d of the records in %s would %s", g.Records, strings.Join(g.Topics, ", "), g.Reason)
}
