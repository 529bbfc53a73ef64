package silver

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/table"
)

// Role says how a Merger shares its table with those of other nodes. Only an appended table without a key can be shared.
//
// Each Contributor moves the offsets of its own partitions, so their commits do not conflict. One that loses a race for a new column or
// for the state starts over on the new version (D2). There it skips the records that the table has by then, so each is added once (D5).
type Role int

const (
	// SoleWriter takes another Merger's commit for the sign that it has lost the table.
	SoleWriter Role = iota
	// Maintainer maintains a table to which Contributors add rows, and raises its notices.
	Maintainer
	// Contributor adds the rows of some partitions. Options.Maintenance must be manual, since compaction is left to the Maintainer.
	Contributor
)

// ErrRebuilding reports that a Contributor must wait, because the table is being rebuilt from its own rows.
var ErrRebuilding = errors.New("the table is being rebuilt")

// IsBeingRebuilt reports whether Append would return ErrRebuilding for a version.
func IsBeingRebuilt(s *delta.Snapshot) bool {
	_, is := s.Property(admin.PropRebuilding)
	return is
}

// sharing is what a Merger needs only for a shared table.
type sharing struct {
	encoded *Encoded // during Append
	// pausesUntil is the value of pauseApp that this Merger has stored, or 0 once it has released the table.
	pausesUntil int64
	// commits counts the commits outside of merges, which tells a successful change of columns from a lost one.
	commits int
	// seenPause is the last value of pauseApp that another Merger has stored, and seenPauseAt when this one found it.
	seenPause   int64
	seenPauseAt time.Time
	// sawNoTable reports that the Merger was opened before the table was created.
	sawNoTable bool
}

func (m *Merger) isShared() bool { return m.options.Role != SoleWriter }

// foreignLevel returns the level at which the effects of other writers are logged.
func (m *Merger) foreignLevel() slog.Level {
	if m.isShared() {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

// checkNotRebuilt ends a Contributor whose table a rebuild has replaced, since its rows may have been made with the former properties.
func (m *Merger) checkNotRebuilt(next *delta.Snapshot) error {
	if m.options.Role == Contributor && m.Snap != nil && admin.Rebuilds(next) != admin.Rebuilds(m.Snap) {
		return table.ErrReplaced
	}
	return nil
}

// admit decides whether an attempt at a merge may begin on the loaded version, m.Snap. If it has had to wait, the Merger is not ready
// afterwards, which means that it must load the table again.
func (m *Merger) admit(ctx context.Context, call *mergeCall) error {
	if !m.isShared() || !m.ready {
		return nil
	}
	if m.options.Role == Contributor && m.Snap != nil && IsBeingRebuilt(m.Snap) {
		return ErrRebuilding
	}

	// Files that were encoded ahead of the merge must still fit the table's columns and offsets.
	if err := m.checkEncoded(call.batches); err != nil {
		return err
	}
	if !m.isPausedByOther() {
		return nil
	}

	m.ready = false
	call.attempt, call.lost = 0, -1 // waiting is not losing
	if !delay.Sleep(ctx, pausePoll) {
		return ctx.Err()
	}
	return nil
}

// A commit that changes the columns conflicts with every append. If it also rewrites the files, for a wider type or a default, it takes
// longer than the gap between two appends, and would lose forever. So a Merger that has lost asks the others to pause: it stores the time
// until which they wait, and releases them when it is done. Clocks decide only how long they wait, never whether a commit is valid.
const (
	pauseApp   = lakeformat.TxnPause // in Unix ms; 1 is the version of this format
	releaseApp = lakeformat.TxnRelease

	pausePoll = 200 * time.Millisecond
	// minPause is added to the time that a Merger expects to need when it asks for a pause.
	minPause = 5 * time.Second
	// maxPause limits the wait for a Merger whose clock is ahead.
	maxPause = 10 * time.Minute
	// A Merger asks for a pause after losing lostAttempts in a row, or one that has taken longAttempt.
	lostAttempts, longAttempt = 3, time.Second
)

// isPausedByOther reports whether another Merger has asked for a pause in the loaded version.
func (m *Merger) isPausedByOther() bool {
	if !m.isShared() || m.Snap == nil {
		return false
	}
	until := m.Snap.TxnVersion(pauseApp)
	if until == m.pausesUntil || until <= m.Snap.TxnVersion(releaseApp) {
		return false
	}

	// The stored time comes from another node's clock. If that is a day ahead, the pause still ends maxPause after this Merger first saw
	// it.
	now := m.now()
	if until != m.seenPause {
		m.seenPause, m.seenPauseAt = until, now
	}
	return until > now.UnixMilli() && now.Sub(m.seenPauseAt) < maxPause
}

// pauseOthersIfLosing asks for a pause if a merge is unlikely to succeed without one. took is the duration of its last attempt.
func (m *Merger) pauseOthersIfLosing(ctx context.Context, call *mergeCall, took time.Duration) error {
	isLosing := call.lost >= lostAttempts || (call.lost > 0 && took >= longAttempt)
	if !m.isShared() || m.Delta == nil || !isLosing || m.pausesUntil > m.now().Add(2*took).UnixMilli() {
		return nil
	}
	return m.pauseOthers(ctx, 3*took+minPause)
}

// pauseOthers asks the other writers to pause, unless one of them has just done that. The Merger is not ready afterwards.
func (m *Merger) pauseOthers(ctx context.Context, span time.Duration) error {
	if err := m.load(ctx); err != nil {
		return err
	}
	if m.isPausedByOther() {
		return nil
	}

	from := m.Snap.TxnVersion(pauseApp)
	until := max(from+1, m.now().Add(span).UnixMilli())
	outcome := m.commitTxn(ctx, "HOLD WRITERS", pauseApp, from, until)
	switch {
	case outcome.Kind == delta.Committed:
		m.pausesUntil = until
	case !errors.Is(outcome.Err, delta.ErrConflict) && !errors.Is(outcome.Err, delta.ErrProgress):
		return outcome.Err
	}

	return nil
}

// releaseOthers ends the pause that this Merger has asked for, if any. If that fails, the others wait until its time is over.
func (m *Merger) releaseOthers(ctx context.Context) {
	until := m.pausesUntil
	if until == 0 {
		return
	}

	m.pausesUntil = 0
	from := m.Delta.Cached().TxnVersion(releaseApp)
	if from >= until {
		return
	}
	if outcome := m.commitTxn(ctx, "RELEASE WRITERS", releaseApp, from, until); outcome.Kind != delta.Committed {
		m.Log.Debug("cannot release the other writers of the table; they continue by themselves", "error", outcome.Err)
	}
}

// commitTxn commits nothing but a txn, on the newest version that is known.
func (m *Merger) commitTxn(ctx context.Context, operation, app string, from, to int64) delta.Outcome {
	c := m.Delta.NewCommit(m.Delta.Cached())
	c.Progress(app, from, to)
	c.Info(delta.CommitInfo{Operation: operation})
	m.ready = false
	return m.commit(ctx, c)
}

// completeWideningAlone commits the wider column types for which the table has been rewritten in the background. The other writers pause
// while it copies the remaining files.
func (m *Merger) completeWideningAlone(ctx context.Context) error {
	if !m.isShared() {
		return m.completeWidening(ctx)
	}

	defer m.releaseOthers(ctx)

	if err := m.pauseOthers(ctx, 2*minPause); err != nil {
		return err
	}
	if err := m.load(ctx); err != nil {
		return err
	}
	if m.pausesUntil == 0 || m.widening == nil || !m.widensLater() {
		return nil
	}
	return m.completeWidening(ctx)
}

// The metrics of a commit that only a shared table has. From them and the usual ones, its Maintainer counts the work of the Contributors.
const (
	metricExpired     = "numExpiredRows"
	metricDeadLetters = "numDeadLetters"
)

// countContributions adds the merges up to snap that the Maintainer has not loaded yet to its statistics.
func (m *Merger) countContributions(ctx context.Context, snap *delta.Snapshot) error {
	from := int64(0)
	if m.Snap != nil {
		from = m.Snap.Version + 1
	}
	if m.options.Role != Maintainer || (m.Snap == nil && !m.sawNoTable) || from > snap.Version {
		return nil
	}

	for entry, err := range snap.Table().Commits(ctx, from, snap.Version) {
		if errors.Is(err, delta.ErrVersionNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if entry.CommitInfo != nil && entry.CommitInfo.OperationMetrics[metricExpired] != "" {
			m.stats.addContribution(entry.CommitInfo.OperationMetrics)
		}
	}

	return nil
}

func (s *Stats) addContribution(metrics map[string]string) {
	count := func(name string) int64 {
		n, err := strconv.ParseInt(metrics[name], 10, 64)
		if err != nil {
			return 0
		}
		return n
	}

	s.Merges++
	s.Upserted += count("numOutputRows")
	s.DeadLetters += count(metricDeadLetters)
	s.Contributed.Events += count("numSourceRows")
	s.Contributed.Expired += count(metricExpired)
	s.Contributed.DeadLetters += count(metricDeadLetters)
}

// Contributions counts what a Maintainer has seen the Contributors do.
type Contributions struct{ Events, Expired, DeadLetters int64 }

// Discard frees a Merger like Close, but commits nothing.
func (m *Merger) Discard() {
	m.recalls.stop()
	m.release()
}
