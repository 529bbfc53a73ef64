package tabletask

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/silver/evolve"
)

// A table task checks between its merges that nobody has damaged its tables, since nothing else may read them for a long time.

const (
	// closedCheckFactor is how much rarer the checks of a table are that is not open, since each of them reads its log.
	closedCheckFactor = 4
	// damagedCheckEvery is the longest interval while a file is missing, so that restoring it ends the notice soon.
	damagedCheckEvery = time.Minute
	// checkPause is the least time between two checks of a task.
	checkPause = 200 * time.Millisecond
)

// fileChecks is the hook that makes these checks, of one table at a time.
type fileChecks struct {
	run      *tableRun
	lookedAt time.Time
}

// fileCheck is the state of the checks of one table.
type fileCheck struct {
	filecheck.Scan
	due     time.Time
	noticed bool // the table had a notice about a missing file at the last look
	// surveyed knows which files engines misread, until the table is open.
	surveyed survey.Files
}

// checkPace returns the interval of a table's checks, and the number of files for each.
func (run *tableRun) checkPace() (every time.Duration, files int) {
	every, files = filecheck.Pace(run.lake)
	return cmp.Or(run.env.Runner.Options.CheckFilesEvery, every), files
}

// afterStep checks the table whose turn it is, if any. Its error is that of catching up with other writers.
func (h *fileChecks) afterStep(ctx context.Context, tables []*silverTable) error {
	table := h.due(tables)
	if table == nil {
		return nil
	}
	run, c := h.run, &table.check
	run.env.Watchdog.Doing("checking the table's files")
	every, files := run.checkPace()
	defer func() { c.schedule(every, table.merger != nil) }()

	s, err := table.newest(ctx)
	if err != nil || s == nil {
		return err
	}

	missing, whole, err := c.Step(ctx, s, files)
	switch {
	case err != nil:
		run.env.Log.Debug("cannot check the files of a table; trying again later", "table", table.path, "error", err)
	case missing != "":
		if !c.noticed {
			run.env.Log.Error("a file of the table is missing", "file", missing)
		}
		run.env.Notices.Raise(filecheck.Notice(s.Table(), run.cfg.Name))
		c.noticed = true
	case c.noticed && whole:
		run.env.Notices.Clear(notice.Key{Kind: filecheck.KindMissing, Table: table.path})
		c.noticed = false
	case c.noticed:
		every = 0 // the notice ends when all files have been found
	}

	return nil
}

// schedule sets the time of a table's next check.
func (c *fileCheck) schedule(every time.Duration, open bool) {
	switch {
	case c.noticed:
		every = min(every, damagedCheckEvery)
	case !open:
		every *= closedCheckFactor
	}
	c.due = time.Now().Add(every)
}

// due returns the table whose check is most overdue, or nil. A table that has got a notice, from a reader or an earlier run, is due at
// once.
func (h *fileChecks) due(tables []*silverTable) (first *silverTable) {
	now := time.Now()
	if now.Sub(h.lookedAt) < checkPause {
		return nil
	}

	h.lookedAt = now
	every, _ := h.run.checkPace()
	notices := h.run.env.Notices.Keys(filecheck.KindMissing)
	for _, table := range tables {
		c := &table.check
		if c.due.IsZero() {
			c.due = now.Add(every - rand.N(every/2+1)) //nolint:gosec // only so that tables are not all due at once
		}

		noticed := slices.Contains(notices, notice.Key{Kind: filecheck.KindMissing, Table: table.path})
		if noticed && !c.noticed {
			c.due, c.Found = now, 0
		}
		c.noticed = noticed
		if !c.due.After(now) && (first == nil || c.due.Before(first.check.due)) {
			first = table
		}
	}

	return first
}

// newest returns the newest version of the table, or nil if it does not exist or is being rebuilt. A table that is not open is opened only
// if it needs maintenance.
func (table *silverTable) newest(ctx context.Context) (*delta.Snapshot, error) {
	if table.state.Replacing() {
		return nil, nil
	}
	if table.merger != nil {
		return table.merger.Refresh(ctx)
	}

	stored, err := delta.Open(ctx, table.run.lake, table.path)
	isDue := false
	if err == nil {
		isDue, err = table.check.needsMaintenance(ctx, stored.Cached())
	}
	if err != nil { // that is no reason to stop the other tables; the router notices one that is gone
		table.run.env.Log.Debug("cannot read the log of a table to check it", "table", table.path, "error", err)
		return nil, nil
	}
	if isDue {
		err = table.open(ctx)
	}
	return stored.Cached(), err
}

// needsMaintenance reports whether a table has work that must not wait for its next change: another writer has taken rows from it, an
// earlier run has left a widening unfinished, or it may have files that engines misread.
func (c *fileCheck) needsMaintenance(ctx context.Context, s *delta.Snapshot) (bool, error) {
	lost, err := silver.HasLostRows(ctx, s)
	if err != nil {
		return false, err
	}
	if lost || evolve.HasDeferred(s.Schema()) {
		return true, nil
	}

	// A long search is left to the Merger, since the checks are too rare for it.
	misread, isSearching, err := c.surveyed.Misread(ctx, s)
	return len(misread) > 0 || isSearching, err
}
