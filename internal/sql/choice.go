package sql

import (
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
)

// Choice is the result of States.Choose: the versions to read, and where they come from.
type Choice struct {
	// Tables contains the version of each table, in the order in which they were given.
	Tables []*delta.Snapshot
	// State is the state that all versions come from, or nil if there is no such state.
	State *consistent.State
	// Holds has an entry for each sink whose newest state is missing one of the tables, so that an earlier state was chosen.
	Holds []Hold
	// Lost is a clause that explains why a state could not be read, so that the newest versions of its tables were chosen instead. It is
	// empty if no state was lost.
	Lost string
	// BehindSince is the time of the oldest chosen state that lists a version other than a table's newest. It is zero if there is none.
	BehindSince time.Time

	// newest is the sink whose newest Object, with the given number, is State. It is nil if State is nil or an earlier state.
	newest *stateSink
	number int64
}

// Hold explains why an earlier state of a sink was chosen.
type Hold struct {
	// Time is when the database had the chosen state.
	Time time.Time
	// Table is the path of a table that the newer states are missing, and Reason is the reason that the sink gives.
	Table, Reason string
}

// Cause returns a clause that names the table and the reason.
func (h Hold) Cause() string {
	return fmt.Sprintf("%s is missing from newer states: %s", h.Table, h.Reason)
}

// Label returns the number of the state and its time in the format of RFC 3339, separated by a space, or "none".
func (c Choice) Label() string {
	if c.State == nil {
		return "none"
	}
	return fmt.Sprintf("%d %s", c.State.Number, c.State.Time.UTC().Format(time.RFC3339Nano))
}

// Warning returns one line that tells a person how old the chosen state is and which table holds it back, or that the state is
// lost. It is empty if there is nothing to tell.
func (c Choice) Warning(now time.Time) string {
	var clauses []string
	for _, h := range c.Holds {
		age := max(0, now.Sub(h.Time)).Round(time.Second)
		clauses = append(clauses, fmt.Sprintf("the result shows the database as it was %s ago (%s), because %s", age,
			h.Time.UTC().Format(time.RFC3339), h.Cause()))
	}

	if c.Lost != "" {
		clauses = append(clauses, "the result may contain parts of transactions, because "+c.Lost)
	}
	return strings.Join(clauses, "; ")
}
