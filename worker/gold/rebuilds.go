package gold

import (
	"context"
	"errors"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// A rebuild may hide values, so it must reach all tables that are made of the rebuilt one without delay. Each rebuild of a silver table
// leaves a txn. A gold table has such txns too: one for each source, with the rebuilds that its rows reflect, and two for itself.

const (
	// redefinedID names the txn that counts the changes of a gold table's query, columns and source tables.
	redefinedID = lakeformat.TxnReplaced + "query"
	// recomputedID names the txn that counts the table's own rebuilds, once its rows reflect them.
	recomputedID = lakeformat.TxnReplaced + "rows"
)

// rebuilds returns a number that grows whenever a table is rebuilt, or follows a rebuild of its sources.
func rebuilds(s *delta.Snapshot) (n int64) {
	for txn := range s.Txns() {
		if strings.HasPrefix(txn.AppID, lakeformat.TxnReplaced) {
			n += txn.Version
		}
	}
	return n
}

// addRebuilds makes a commit pass on the rebuilds of the sources to the tables that read this one, and reports whether any are new.
func addRebuilds(c *delta.Commit, sources []*delta.Snapshot, isRedefined, isFirst bool) (hasAdded bool) {
	counts := map[string]int64{} // A query may read a table twice.
	for _, s := range sources {
		counts[lakeformat.TxnReplaced+s.Metadata.ID] = rebuilds(s)
	}

	if isFirst {
		counts[recomputedID] = generationOf(c.Base()).Discards
	}
	if isRedefined && !awaitsFirstResult(c.Base()) {
		was, _ := c.Base().Txn(redefinedID)
		counts[redefinedID] = was + 1
	}

	for id, n := range counts {
		if was, _ := c.Base().Txn(id); n > was {
			moveTxn(c, c.Base(), id, n)
			hasAdded = true
		}
	}
	return hasAdded
}

// OwesRebuild reports whether a source was rebuilt or replaced after the version that the last Step has chosen. It ignores sources that
// cannot be read at the moment, and must be called between Steps.
func (m *Maintainer) OwesRebuild(ctx context.Context) bool {
	for _, chosen := range m.sources.choice.Tables {
		newest, err := chosen.Table().Snapshot(ctx)
		if errors.Is(err, delta.ErrReplaced) {
			return true
		}
		if err == nil && rebuilds(newest) != rebuilds(chosen) {
			return true
		}
	}

	return false
}
