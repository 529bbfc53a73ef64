package gold

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
)

// A column is *lost* if the database behind a silver table has dropped or renamed it. Silver keeps it with NULLs, so a query that uses it
// still runs, but its result is wrong. The gold table therefore stays as it is.

const kindColumnLost = "column-lost"

// ErrColumnLost means that the table keeps its rows, because the query uses a lost column.
var ErrColumnLost = errors.New("the table is not updated until gold.query is corrected or the notice " + kindColumnLost + " is dismissed")

// checkLostColumns returns ErrColumnLost if a table, which is nil if it does not exist, must not follow its sources.
func (m *Maintainer) checkLostColumns(ctx context.Context, table *delta.Snapshot) error {
	var lost []notice.Key
	for _, s := range m.sources.choice.Tables {
		path := s.Table().Path()
		if m.lostIn[path] == nil {
			m.lostIn[path] = &silver.LostColumns{}
		}

		columns, err := m.lostIn[path].Find(ctx, s)
		if err != nil {
			return fmt.Errorf("look for dropped columns in %s: %w", path, err)
		}
		for _, column := range columns {
			if m.Uses(path, column) {
				lost = append(lost, notice.Key{Kind: kindColumnLost, Table: path, Subject: column})
			}
		}
	}

	m.lost = lost
	isOpen := func(key notice.Key) bool { return m.IsDismissed == nil || !m.IsDismissed(key) }
	i := slices.IndexFunc(lost, isOpen)
	if i < 0 || table == nil || m.mayShowHidden(table) {
		return nil
	}
	return fmt.Errorf("the source of %s has lost the column %s, so %w", lost[i].Table, lost[i].Subject, ErrColumnLost)
}

// mayShowHidden reports whether a table has yet to follow an erasure, a rebuild or a new query, each of which may hide values. That cannot
// wait, and the rows can only be computed from what the sources have now.
func (m *Maintainer) mayShowHidden(table *delta.Snapshot) bool {
	query, _ := table.Property(propQuery)
	recomputed, _ := table.Txn(recomputedID)
	if query != m.Query || recomputed < generationOf(table).Discards || owesErasure(m) {
		return true
	}

	known := origins(table)
	return slices.ContainsFunc(m.sources.choice.Tables, func(s *delta.Snapshot) bool {
		reflected, _ := table.Txn(lakeformat.TxnReplaced + s.Metadata.ID)
		return known[s.Table().Path()].ID != s.Metadata.ID || reflected < rebuilds(s)
	})
}

// isDismissed returns Options.IsDismissed for a task.
func isDismissed(t *class.Task, connector string) func(notice.Key) bool {
	return func(key notice.Key) bool {
		status, err := t.Port.Status(connector)
		if err != nil { // The connector has just been deleted.
			return false
		}
		return slices.ContainsFunc(status.Notices, func(n notice.Notice) bool { return n.Key == key && n.Dismissed })
	}
}

// noteLostColumns keeps a notice for each lost column that the last step has found.
func (r *run) noteLostColumns() {
	var open []notice.Notice
	for _, key := range r.maintainer.lost {
		open = append(open, notice.Notice{
			Key: key,
			Text: fmt.Sprintf("The query uses the column %s of %s, which its source has dropped or renamed. Rows that have changed since "+
				"then have NULL in it, so %s is not updated, except for erasures and rebuilds.", key.Subject, key.Table, r.Path),
			Repair: "# Change gold.query, or restore the column. If NULL is right for these rows:\n# " +
				notice.Command("sluice", "connector", "notices", r.Name, "--dismiss", kindColumnLost, "--table", key.Table),
		})
	}

	r.shownLost.Sync(r.task.Notices, notice.OfKinds(kindColumnLost), open...)
}
