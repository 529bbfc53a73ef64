package silver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/progress"
)

// IsTable reports whether a table is a silver table.
func IsTable(s *delta.Snapshot) bool {
	_, ok := s.Property(table.PropKeys)
	return ok
}

// Refresh catches up with the commits of other writers, and returns the newest version of the table, or nil if there is no table yet.
func (m *Merger) Refresh(ctx context.Context) (*delta.Snapshot, error) {
	if m.Delta == nil && m.isShared() { // another node may have created it
		if err := m.load(ctx); err != nil {
			return nil, fmt.Errorf("open silver table %s: %w", m.options.Path, err)
		}
		m.report()
	}

	if m.Delta == nil {
		return nil, nil
	}
	s, err := m.Delta.Snapshot(ctx)
	if err != nil || (m.knowsVersion() && s.Version == m.Snap.Version) {
		return s, err
	}

	end, err := m.awaitOpening(ctx)
	if err != nil {
		return nil, err
	}
	defer end()

	if err := m.load(ctx); err != nil {
		return nil, fmt.Errorf("read silver table %s again: %w", m.options.Path, err)
	}
	m.report()
	return m.Snap, m.verifyRebuilt(ctx)
}

// HasLostRows reports whether the log of a silver table shows a loss of rows that its Merger may not have recorded yet.
func HasLostRows(ctx context.Context, s *delta.Snapshot) (bool, error) {
	found, err := findLoss(ctx, s, -1, func() {})
	return found.cause != "", err
}

// unsettledCommits is the number of a Merger's last commits to look beyond for a loss. A Merger may commit once on top of another writer
// before it reads what that has done. Its next commit stores what it has found.
const unsettledCommits = 1

// loss is a commit by which another writer has taken rows or changes from a table. The zero value is none.
type loss struct {
	cause   string
	restore bool
	version int64
}

// findLoss returns a loss after version known. A negative known stands for the last version that a Merger has certainly examined. The
// table's progress outlasts such a commit (D1), so the rows would never be merged again. A DELETE is no loss, since its author means these
// very rows. edited is called for such commits.
func findLoss(ctx context.Context, s *delta.Snapshot, known int64, edited func()) (loss, error) {
	done := progress.Of(s, "")
	own := 0
	then, restored := s.Version, int64(0) // the RESTORE at version restored undid the versions after then
	for v := s.Version; v > min(known, then); v-- {
		for e, err := range s.Table().Commits(ctx, v, v) {
			operation := ""
			if err == nil && e.CommitInfo != nil {
				operation = e.CommitInfo.Operation
			}

			switch {
			case errors.Is(err, delta.ErrVersionNotFound):
				return loss{}, nil // the log was cleaned up
			case err != nil:
				return loss{}, err
			case slices.ContainsFunc(e.Txns, done.Ours):
				if v > then {
					return loss{fmt.Sprintf("a RESTORE in version %d has brought back version %d", restored, then), true, restored}, nil
				}
				own++
				if operation == "REBUILD" || (known < 0 && own > unsettledCommits) {
					return loss{}, nil
				}
			case v > then: // it is undone
			case operation == "FSCK" && len(e.Removes) > 0:
				return loss{cause: fmt.Sprintf("FSCK has removed missing files in version %d", v), version: v}, nil
			case operation == "UPDATE" && e.CommitInfo.OperationParameters["reason"] == reasonBackfill: // a Merger's own
			case operation == "DELETE" && e.CommitInfo.OperationParameters["reason"] == reasonRetention: // likewise
			case slices.Contains([]string{"DELETE", "UPDATE", "MERGE", "TRUNCATE", "WRITE"}, operation) && !admin.ErasesRows(e):
				edited()
			case operation == "RESTORE":
				restored = v
				then, err = strconv.ParseInt(strings.Trim(e.CommitInfo.OperationParameters["version"], `"`), 10, 64)
				if err != nil {
					return loss{fmt.Sprintf("version %d is a RESTORE to a timestamp", v), true, v}, nil
				}
			}
		}
	}

	return loss{}, nil
}

// examineLog looks for a loss of rows in the versions up to snap that the Merger has not seen. It returns ErrSetBack for a RESTORE since
// the Merger was opened, unless the table has no bronze. Its new rows do not depend on the lost ones, and must not wait in Kafka.
func (m *Merger) examineLog(ctx context.Context, snap *delta.Snapshot) error {
	known := int64(-1)
	if m.Snap != nil {
		known = m.Snap.Version
	}
	if m.follows || known >= snap.Version {
		return nil
	}

	found, err := findLoss(ctx, snap, known, func() { m.edited = true })
	if err != nil || found.cause == "" {
		return err
	}

	if m.countsLosses() {
		m.Log.Error("rows are missing from the table, and the notice rows-lost shows how to fetch them", "cause", found.cause)
		losses, err := countLosses(ctx, snap, known)
		m.losses = append(m.losses, losses...)
		return err
	}
	m.Loss = found.cause

	if !found.restore || known < 0 {
		m.Log.Error("changes are missing from the table: sluice table rebuild restores it from bronze; merging continues with the rows as "+
			"they are", "cause", found.cause)
		return nil
	}

	if m.watcher != nil { // the next Merger stores the finding, but a task with many tables may not open this one soon
		m.watcher.ReportLostRows(found.cause)
	}
	return &SetBackError{Path: m.Path, Cause: found.cause}
}

// countLosses returns all losses that findLoss can find, oldest first, each with the number of rows by which it has shrunk the table.
func countLosses(ctx context.Context, s *delta.Snapshot, known int64) ([]checks.Loss, error) {
	found, err := findLoss(ctx, s, known, func() {})
	if err != nil {
		return nil, err
	}
	if found.cause == "" {
		return nil, nil
	}

	last := checks.Loss{Version: found.version, Cause: found.cause}
	before, err := s.Table().SnapshotAt(ctx, found.version-1)
	if errors.Is(err, delta.ErrVersionNotFound) {
		return []checks.Loss{last}, nil
	}
	if err != nil {
		return nil, err
	}

	after, err := s.Table().SnapshotAt(ctx, found.version)
	if err != nil {
		return nil, err
	}

	had, _ := before.NumRecords()
	has, _ := after.NumRecords()
	last.Rows = max(0, had-has)

	earlier, err := countLosses(ctx, before, known)
	if err != nil {
		return nil, err
	}
	return append(earlier, last), nil
}

// inheritLosses keeps the notice about lost rows through a rebuild that cannot restore them. The old table may not have stored the last
// losses yet. The same goes for the values that a migration has changed without events.
func (m *Merger) inheritLosses(ctx context.Context, old oldTable) error {
	if old.state == nil {
		return nil
	}

	checks.InheritAlterations(&m.Table, old.state.Findings)
	if !m.countsLosses() {
		return nil
	}
	losses, err := countLosses(ctx, old.snap, -1)
	if err != nil {
		return err
	}

	checks.NoteLosses(&old.state.Findings, losses)
	m.Unsaved = checks.InheritLosses(&m.State.Findings, old.state.Findings) || m.Unsaved
	return m.inheritDrops(old)
}

// SetBackError is ErrSetBack with its table.
type SetBackError struct{ Path, Cause string }

// Error implements error.
func (e *SetBackError) Error() string {
	return fmt.Sprintf("%v: in %s, %s", ErrSetBack, e.Path, e.Cause)
}

// Unwrap returns ErrSetBack.
func (e *SetBackError) Unwrap() error { return ErrSetBack }

// noteLoss adds what other writers have done to the rows to the state that the next commit stores.
func (m *Merger) noteLoss() {
	if m.edited {
		audit.NoteEdit(&m.Table, m.now())
		m.edited = false
	}
	if checks.NoteLosses(&m.State.Findings, m.losses) {
		m.Unsaved = true
	}
	if m.Loss != "" && m.State.Findings.Put(checks.LostRows(m.Loss)) {
		m.Unsaved = true
	}
}
