package sinktask

import (
	"context"
	"maps"
	"math"
	"time"

	"sluice.io/sluice/worker/barrier"
)

// Delta writes the whole deletion vector of a file again whenever one more of its rows is deleted, and old versions keep the earlier
// vectors. In a large table with scattered updates, storing them costs more than the requests of a commit. That cost is therefore
// converted into the number of writes that have the same price, and paid from the same limit.

// storagePrice is the price of keeping a gigabyte in S3 for a day, in dollars.
const storagePrice = 0.023 / 30

// vectorCost is the cost of the deletion vectors that the last merge of a table wrote.
type vectorCost struct {
	writes float64
	at     time.Time
}

// negligibleWrites is the cost below which a merge does not affect the pace. Most tables stay below it, and so need no entry.
const negligibleWrites = 0.01

// KeepVectors records that a merge into a table wrote deletion vectors, which the lake will keep for some time. ctx is that of the merge,
// and limited says whether commit.cost.limit applies to the table.
//
// The many merges of a rebuild do not affect the pace, and a round pays only for the last merge of each table.
func (a *account) KeepVectors(ctx context.Context, table string, bytes int64, kept time.Duration, limited bool, now time.Time) {
	dollars := float64(bytes) / 1e9 * float64(kept) / float64(day) * storagePrice
	writes := dollars / barrier.WritePrice * 1e6
	a.mu.Lock()
	defer a.mu.Unlock()

	a.vectorDollars += dollars
	if !limited || writes < negligibleWrites {
		delete(a.vectors, table)
		return
	}

	if purposeOf(ctx) == committing {
		a.spent.VectorWrites += writes
	}
	if a.vectors == nil {
		a.vectors = map[string]vectorCost{}
	}
	a.vectors[table] = vectorCost{writes: writes, at: now}
}

// VectorWrites returns the cost, in writes, of the last merge of each table that has been merged since some time.
func (a *account) VectorWrites(since time.Time) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	writes := 0.0
	for _, cost := range a.vectors {
		if !cost.at.Before(since) {
			writes += cost.writes
		}
	}
	return int(math.Round(writes))
}

// vectorWritesOf returns the cost, in writes, of the last merge of a table.
func (a *account) vectorWritesOf(table string) float64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.vectors[table].writes
}

// expireVectors forgets the tables that are idle or gone. The caller holds a.mu.
func (a *account) expireVectors(now time.Time) {
	maps.DeleteFunc(a.vectors, func(_ string, cost vectorCost) bool { return now.Sub(cost.at) > 2*barrier.MaxSpacing })
}
