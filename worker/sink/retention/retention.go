// Package retention keeps the storage of a task's tables in bounds. It stores the settings versions.* as table properties, expires the
// versions beyond them, vacuums, measures the stored size, and raises the notices about old versions. DESIGN.md describes the rules.
//
// It runs beside the task, which never waits for it. Two owners that tidy a table at the same time do no harm.
package retention

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/task/idle"
	"sluice.io/sluice/worker/task/lease"
)

// Options configure Start.
type Options struct {
	Connector string
	Versions  config.Versions
	// VacuumEvery is the time between two vacuums; 0: never.
	VacuumEvery time.Duration
	// MinAge is how long a version stays after it was replaced. It is delta.MinVersionAge except in tests.
	MinAge time.Duration

	Lake objstore.Bucket
	// Tables returns the paths of the tables. Shared is the path of a table that other connectors write as well, if there is one.
	Tables func() []string
	Shared string
	// Foreign reports whether a table is somebody else's, and must be left alone. It is nil if Tables returns only the task's own.
	Foreign func(*delta.Snapshot) bool
	// Spares, if not nil, reports whether versions.max must wait, because an undo may return the table at a path to the restore point of its
	// topic.
	Spares func(path string, now time.Time) bool
	// ExpireBefore, if not nil, returns the version of a table before which all others expire as soon as they may, or 0. It must not send
	// requests.
	ExpireBefore func(path string) int64
	// Commits returns a number that grows with each commit to a table. It must not send requests.
	Commits func(path string) int64
	// DiskFull reports whether the lake is on a disk that is nearly full.
	DiskFull func() bool
	// Turn has a capacity of one, and lets one table of the node be tidied at a time.
	Turn    chan struct{}
	Notices notice.Reporter
	Log     *slog.Logger
}

func (o *Options) configured() bool { return o.Versions != config.Versions{} }

// limitsCount reports whether the connector keeps no more versions than a nearly full disk would.
func (o *Options) limitsCount() bool { return o.Versions.Max > 0 && o.Versions.Max <= suggestedMax }

const (
	// firstVacuum is the part of the interval after which a new table is first vacuumed.
	firstVacuum = 24
	// pollInterval is the time between two checks for tables that are due, unless the task is idle. A check sends no requests.
	pollInterval = 2 * time.Second
	// startDelay is the time after which a task first examines a table that nothing is urgent for. Up to the same is added at random.
	startDelay = time.Minute
)

// schedule says when a table gets its next pass: as soon as one of the conditions holds. Zero values never hold.
type schedule struct {
	at          time.Time
	afterCommit time.Time // like at, but only if there was a commit since the last pass
	commits     int64     // since the last pass
}

func (s *schedule) noLaterThan(at time.Time) {
	if !at.IsZero() && (s.at.IsZero() || at.Before(s.at)) {
		s.at = at
	}
}

func (s *schedule) withinCommits(n int64) {
	if s.commits == 0 || n < s.commits {
		s.commits = n
	}
}

func (s *schedule) due(now time.Time, commits int64) bool {
	reached := func(at time.Time) bool { return !at.IsZero() && !now.Before(at) }
	return reached(s.at) || (commits > 0 && reached(s.afterCommit)) || (s.commits > 0 && commits >= s.commits)
}

// table is what a run remembers about a table between passes.
type table struct {
	path string
	schedule
	counted      int64 // Options.Commits at the last pass
	diskFull     bool  // at the last pass
	stored       bool  // The settings were stored in this run.
	shrunk       bool  // Versions have expired since the last measurement.
	vacuumedMs   int64 // in case the time could not be stored with the table
	expireBefore int64 // Options.ExpireBefore at the last poll
	failures     int   // of consecutive passes
}

// Start tidies the tables until polls is closed. It retries after errors; only a panic ends the Group.
func Start(polls *idle.Group, o Options) {
	o.Notices = notice.Or(o.Notices)
	tables := map[string]*table{}
	polls.Repeat(o.poll(), func(ctx context.Context) (time.Duration, error) {
		if !lease.Held(ctx) {
			return o.poll(), nil
		}

		diskFull := o.DiskFull()
		for _, path := range o.Tables() {
			x := tables[path]
			if x == nil {
				x = &table{path: path, counted: o.Commits(path)}
				x.at = time.Now().Add(o.firstPass())
				tables[path] = x
			}

			if o.ExpireBefore != nil && o.ExpireBefore(path) != x.expireBefore {
				x.expireBefore = o.ExpireBefore(path)
				x.noLaterThan(time.Now())
			}
			commits := o.Commits(path)

			// The count falls if the table was replaced.
			x.counted = min(x.counted, commits)
			filledUp := diskFull && !x.diskFull
			if !filledUp && !x.due(time.Now(), commits-x.counted) {
				continue
			}
			if filledUp {
				polls.Alert()
			}

			x.counted = commits
			x.diskFull = diskFull
			if err := o.takeTurn(ctx, x); err != nil || ctx.Err() != nil {
				return 0, err
			}
		}

		return o.poll(), nil
	})
}

func (o *Options) poll() time.Duration {
	return max(o.shortened(min(pollInterval, o.MinAge/4)), 10*time.Millisecond)
}

// shortened returns a delay, or a part of the vacuum interval if that is less.
func (o *Options) shortened(delay time.Duration) time.Duration {
	if o.VacuumEvery > 0 {
		return min(delay, o.VacuumEvery/firstVacuum)
	}
	return delay
}

// firstPass returns the delay before a run's first pass over a table. It is short, so that a node which restarts often still cleans up.
func (o *Options) firstPass() time.Duration {
	if o.configured() {
		return 0
	}
	delay := o.shortened(min(startDelay, o.MinAge))
	return delay + rand.N(delay+1) //nolint:gosec // only so that tables do not all begin at once
}

// takeTurn makes a pass when it is the table's turn. It returns an error only after a panic.
func (o *Options) takeTurn(ctx context.Context, x *table) error {
	select {
	case o.Turn <- struct{}{}:
		defer func() { <-o.Turn }()
	case <-ctx.Done():
		return nil
	}

	err := guard.Do(func() error { return o.pass(ctx, x, time.Now()) })
	if _, panicked := errors.AsType[*guard.PanicError](err); panicked {
		return err
	}
	if err == nil || ctx.Err() != nil {
		x.failures = 0
		return nil
	}

	// The delay doubles up to some hours, since a pass that can never succeed may be expensive.
	x.failures++
	delay := o.poll() << min(x.failures+1, 13)
	if x.diskFull {
		delay = min(delay, time.Minute)
	}
	x.schedule = schedule{at: time.Now().Add(delay)}
	o.Log.Warn("vacuum failed; retrying later", "table", x.path, "error", err)
	return nil
}
