package barrier

import "time"

// This file has the rule by which a sink on object storage trades delay for requests. Each busy topic commits once in each commit interval:
//
//	commit interval = writes of all those commits × one day / commit.cost.limit
//
// With commit.cost.mode=per-table, each pause also has a *ceiling*. That is a minute, as long as the limit or a fixed *grant* of writes
// for each busy table pays for it. Beyond that, the ceiling rises in proportion to the writes.

const (
	// FreshnessGoal is the lowest ceiling.
	FreshnessGoal = time.Minute
	// Grant is the number of writes that a busy table may take in that time. A commit usually needs five or six.
	Grant = 8
	// MaxTables is the number of tables that get a grant. It bounds the bill if a field routes to thousands of tables by mistake.
	MaxTables = 500

	// UsualWrites is the cost of a commit until it has been measured: two writes for bronze, and about three for silver.
	UsualWrites = 5
	// UsualWritesWithoutBronze takes its place if a commit writes only a file of silver and the log.
	UsualWritesWithoutBronze = 2

	// WritePrice and ReadPrice are the prices of S3 for a million requests, in dollars. Google's and Azure's are within a tenth.
	WritePrice, ReadPrice = 5.0, 0.4
)

const day = 24 * time.Hour

// CommitLoad is what a sink commits in one commit interval. Nodes exchange it, so members are only added.
type CommitLoad struct {
	// Tables counts the busy tables, once for each node that commits records for them.
	Tables float64 `json:"tables"`
	// Writes includes VectorWrites, which is the number of writes that cost as much as keeping the deletion vectors.
	Writes       float64 `json:"writes"`
	VectorWrites float64 `json:"vector_writes,omitempty"`
}

// PaidIn returns the time in which a number of writes a day pays for the load.
func (l CommitLoad) PaidIn(writesADay float64) time.Duration {
	const longest = 365 * day // A tiny limit must not overflow a Duration.
	return time.Duration(min(l.Writes*float64(day)/max(writesADay, 1), float64(longest)))
}

// Granted returns the writes that the grants of the busy tables allow in a day.
func (l CommitLoad) Granted() float64 {
	return min(max(l.Tables, 1), MaxTables) * Grant * float64(day/FreshnessGoal)
}

// CommitLimit is the part of a sink's cost limit that is for commits.
type CommitLimit struct {
	WritesADay float64
	PerTable   bool
}

// Interval returns the time between two commits of a busy topic.
func (l CommitLimit) Interval(load CommitLoad) time.Duration {
	return l.Cap(load.PaidIn(l.WritesADay), load)
}

// Cap lowers a pause to the ceiling, if there is one.
func (l CommitLimit) Cap(pause time.Duration, load CommitLoad) time.Duration {
	if !l.PerTable {
		return pause
	}

	ceiling := max(FreshnessGoal, load.PaidIn(max(l.WritesADay, load.Granted())))
	return min(pause, ceiling)
}

// HasGrown reports whether the grants set the commit interval, so that the sink writes more than WritesADay.
func (l CommitLimit) HasGrown(load CommitLoad) bool {
	return l.Interval(load) < load.PaidIn(l.WritesADay)
}
