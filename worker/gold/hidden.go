package gold

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/tableio/outage"
)

// If a rebuild hides values and lets the earlier versions of its table expire, it sets lakeformat.TxnHidden to the table's number of
// rebuilds. A gold table that follows it does the same, which reaches the tables that read this one. It then rewrites the files that
// contain deleted rows, and records the version before which all others must expire.

const kindReadable = "values-readable"

// markHidden sets lakeformat.TxnHidden in a commit that follows such a rebuild. A table that is new to the query has left no values.
func markHidden(c *delta.Commit, sources []*delta.Snapshot) {
	base := c.Base()
	hasHidden := func(s *delta.Snapshot) bool {
		hiddenBy, _ := s.Txn(lakeformat.TxnHidden)
		reflected, _ := base.Txn(lakeformat.TxnReplaced + s.Metadata.ID)
		return reflected < hiddenBy && origins(base)[s.Table().Path()].ID == s.Metadata.ID
	}

	if slices.ContainsFunc(sources, hasHidden) {
		moveTxn(c, base, lakeformat.TxnHidden, rebuilds(base)+1)
	}
}

// cleanVersionID returns the name of the txn with the first version that has no hidden values, or "" if no version has had any.
func cleanVersionID(s *delta.Snapshot) string {
	hiddenBy, hasHidden := s.Txn(lakeformat.TxnHidden)
	if !hasHidden {
		return ""
	}
	return lakeformat.TxnGoldClean + strconv.FormatInt(hiddenBy, 10)
}

// purgeHidden writes the first version without hidden values, if that is due. What fails is done in the next step.
func (m *Maintainer) purgeHidden(ctx context.Context) {
	id := cleanVersionID(m.Table())
	if _, isDone := m.Table().Txn(id); isDone || id == "" {
		return
	}

	ctx = outage.With(ctx, nil)
	err := admin.PurgeDeleted(ctx, m.table, nil)
	if err == nil {
		_, err = tableio.Update(ctx, m.table, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
			moveTxn(c, s, id, s.Version+1) // Files only expire together with the commit that has removed them.
			return true, nil
		})
	}

	if err != nil && ctx.Err() == nil {
		m.Logger.Warn("cannot remove hidden values from the files of a gold table; retrying later", "table", m.Path, "error", err)
	}
}

// oldVersions is what a run knows about the versions that may show hidden values.
type oldVersions struct {
	// expireBefore is the version before which all others expire early, or 0. The goroutine that vacuums reads it.
	expireBefore atomic.Int64
	// goneBefore is a version before which the log is known to have no commits.
	goneBefore int64
	nextCheck  time.Time
	shown      notice.Synced
}

// watchOldVersions lets those versions expire, and keeps a notice open until they are gone.
func (r *run) watchOldVersions(ctx context.Context) {
	s, old := r.maintainer.Table(), &r.oldVersions
	if s == nil || cleanVersionID(s) == "" {
		return
	}

	clean, isPurged := s.Txn(cleanVersionID(s))
	if old.goneBefore < clean && !time.Now().Before(old.nextCheck) {
		old.nextCheck = time.Now().Add(time.Minute)
		_, err := r.maintainer.Lake.Stat(ctx, fmt.Sprintf("%s/_delta_log/%020d.json", s.Table().Path(), clean-1))
		if errors.Is(err, objstore.ErrNotFound) {
			old.goneBefore = clean
		}
	}

	var open []notice.Notice
	expireBefore := int64(0)
	switch {
	case isPurged && old.goneBefore >= clean:
	case r.ChangeDataFeed || r.Vacuum <= 0 || r.Versions.Retention > 0 || r.hasVersionsMax || rebuildlog.WantsOldVersions(s):
		open = append(open, r.readableNotice("They expire as usual, because of the table's change data feed or retention. "+
			"You can wait for that, shorten versions.retention.ms, or dismiss the notice to accept the values."))
	default:
		expireBefore = clean
		open = append(open, r.readableNotice("No action is needed. They expire half an hour after the table has followed the rebuild."))
	}

	old.expireBefore.Store(expireBefore)
	old.shown.Sync(r.task.Notices, notice.OfKinds(kindReadable), open...)
}

func (r *run) readableNotice(advice string) notice.Notice {
	text := "A rebuild has hidden values in a table that the query reads, but old versions of " + r.Path + " may show them."
	return notice.Notice{Kind: kindReadable, Table: r.Path, Text: text, Repair: notice.Advise("", advice)}
}
