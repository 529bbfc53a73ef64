package barrier

import (
	"time"

	"sluice.io/sluice/connectors/config"
)

// commit.cost.limit is a number of writes to object storage per day. A sink whose tables commit together, in rounds, keeps to it by waiting
// between them. With a limit of 86,400, a write takes a second to pay for, so a round that commits to three tables is followed by at least
// 19 s. With commit.cost.mode=per-table, that wait ends at the ceiling that package barrier describes.

const (
	// WritesPerCommit is the usual cost of a commit to bronze: two requests, about three for silver, and one for maintenance.
	WritesPerCommit = 6
	// MaxSpacing limits how long changes wait because of the cost of commits.
	MaxSpacing = 30 * time.Minute
)

// LimitOf returns the limit of a sink's commits.
func LimitOf(sink *config.Sink) CommitLimit {
	return CommitLimit{WritesADay: float64(sink.CommitCostLimit), PerTable: sink.CommitCostPerTable}
}

// Accounts is what a node knows about the spending of sinks.
type Accounts interface {
	// Spent counts what a sink has done on all nodes. Only the difference between two calls has a meaning.
	Spent(sink string) Counters
	// NoteRound takes the load of a sink's latest round, for its status.
	NoteRound(sink string, load CommitLoad)
}

// Budget spaces the rounds of a sink, or the checkpoints of a direct source. Each pays the usual cost of its commits, and whatever the
// previous one has written beyond that. The zero value has paid nothing.
type Budget struct {
	// Accounts may be nil. The ceiling then assumes commits of the usual cost.
	Accounts Accounts
	// Load is that of the latest round.
	Load CommitLoad

	// paid is the count of writes up to which the rounds so far have paid.
	paid   int64
	rounds int64

	// These were measured after the latest round.
	spent          Counters
	writesPerTable float64
}

// Spacing returns the time in which a sink's commit.cost.limit pays for a commit to some tables and for one more object. written counts the
// sink's real writes. vectorWrites is what keeping the deletion vectors of these commits costs, as a number of writes.
func (b *Budget) Spacing(sink *config.Sink, tables, vectorWrites int, written int64) time.Duration {
	if sink.CommitCostLimit <= 0 {
		return 0
	}

	// A direct source stores a checkpoint in each round, through a connection to the lake whose requests are not counted.
	b.rounds++
	written += b.rounds
	if b.rounds == 1 {
		b.paid = written
	}

	// Writes are counted with a delay, so a round may pay for some of the next one's. It never pays further ahead.
	usual := int64(tables*WritesPerCommit + 1)
	writes := max(usual, written-b.paid)
	b.paid = min(b.paid+writes, written+usual)

	b.measure(sink.Name, float64(tables), float64(vectorWrites))
	limit := LimitOf(sink)
	owed := CommitLoad{Writes: float64(writes) + float64(vectorWrites)}
	return min(limit.Cap(owed.PaidIn(limit.WritesADay), b.Load), MaxSpacing)
}

// measure sets b.Load. That includes no other work, and no single expensive round, so neither raises the ceiling.
func (b *Budget) measure(sink string, tables, vectorWrites float64) {
	previous := b.writesPerTable
	if b.Accounts != nil {
		// The new writes may still be those of the previous round's tables. A table commits several times in a round if memory is short,
		// which a longer round would only make worse.
		total := b.Accounts.Spent(sink)
		if b.rounds > 1 {
			done := total.Minus(b.spent)
			b.writesPerTable = float64(done.CommitWrites) / max(tables, b.Load.Tables, float64(done.Commits))
		}
		b.spent = total
	}

	each := max(WritesPerCommit, min(previous, b.writesPerTable))
	b.Load = CommitLoad{Tables: tables, Writes: tables*each + 1 + vectorWrites, VectorWrites: vectorWrites}
	if b.Accounts != nil {
		b.Accounts.NoteRound(sink, b.Load)
	}
}
