package barrier

// Counters count what was done under a sink's commit.cost.limit.
type Counters struct {
	Commits int64 `json:"commits"`
	// CatchUps are those of the Commits that were the first of a task, or part of a backlog.
	CatchUps int64 `json:"catch_ups,omitempty"`

	// Writes are all uploads and listings. They include CommitWrites, which commits and their merges have made, and CompactionWrites.
	Writes           int64 `json:"writes"`
	CommitWrites     int64 `json:"commit_writes,omitempty"`
	CompactionWrites int64 `json:"compaction_writes,omitempty"`
	// VectorWrites is the number of writes that cost as much as keeping the deletion vectors of those merges.
	VectorWrites float64 `json:"vector_writes,omitempty"`
	// Merges counts the commits to silver tables among the CommitWrites. Releases before 0.10 do not report it.
	Merges int64 `json:"merges,omitempty"`
}

// Plus returns the sum of two Counters.
func (c Counters) Plus(other Counters) Counters { return c.add(other, 1) }

// Minus returns the difference of two Counters.
func (c Counters) Minus(other Counters) Counters { return c.add(other, -1) }

func (c Counters) add(other Counters, sign int64) Counters {
	c.Commits += sign * other.Commits
	c.CatchUps += sign * other.CatchUps
	c.Writes += sign * other.Writes
	c.CommitWrites += sign * other.CommitWrites
	c.CompactionWrites += sign * other.CompactionWrites
	c.VectorWrites += float64(sign) * other.VectorWrites
	c.Merges += sign * other.Merges
	return c
}

// Spending is what a node reports about a sink's commit.cost.limit. Its Counters begin at the start of the node.
type Spending struct {
	Counters
	// Busy is the number of topics that the node commits in each commit interval.
	Busy float64 `json:"busy,omitempty"`

	// Price is the number of writes of a commit, and Balance the unused part of the limit. Both are of the whole sink, which the node has
	// observed since SinceMs. That is 0 if it has not begun.
	Price   float64 `json:"price,omitempty"`
	Balance float64 `json:"balance,omitempty"`
	SinceMs int64   `json:"since_ms,omitempty"`
	// Tables is the number of tables that a commit feeds, and VectorPrice the part of Price that is for deletion vectors.
	Tables      float64 `json:"tables,omitempty"`
	VectorPrice float64 `json:"vector_price,omitempty"`
}

// Continues reports whether the node has not restarted since an earlier report.
func (s Spending) Continues(earlier Spending) bool {
	isSameLedger := earlier.SinceMs == 0 || s.SinceMs == earlier.SinceMs
	return isSameLedger && s.Commits >= earlier.Commits && s.Writes >= earlier.Writes
}
