package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/checks/filecheck"
)

// Nothing reads the old files of bronze until a rebuild needs them, when their backups may be gone. So a table task checks them, too.

// bronzeCheck is the state of the checks of an input's bronze table.
type bronzeCheck struct {
	filecheck.Scan
	due time.Time
}

// bronzeChecks is the hook that makes these checks.
type bronzeChecks struct{ run *tableRun }

// afterStep checks some files of a bronze table whose turn it is. It returns an error only if the table was deleted or replaced.
func (h bronzeChecks) afterStep(ctx context.Context, _ []*silverTable) error {
	run := h.run
	now := time.Now()
	i := slices.IndexFunc(run.inputs, func(input *bronzeInput) bool { return !input.check.due.After(now) })
	if i < 0 {
		return nil
	}

	input := run.inputs[i]
	key := notice.Key{Kind: filecheck.KindMissing, Table: input.path}
	noticed := slices.Contains(run.env.Notices.Keys(filecheck.KindMissing), key)
	every, files := run.checkPace()
	if objstore.Remote(run.lake) {
		every *= closedCheckFactor
	}

	first := input.check.due.IsZero()
	input.check.due = now.Add(every)
	if input.table == nil {
		run.env.Notices.Clear(key) // the damaged table was moved away
		return nil
	}
	if first && !noticed {
		return nil
	}

	run.env.Watchdog.Doing("checking the files of bronze")
	// Each step checks only a few files. whole reports that the steps together have found all of them.
	missing, whole, err := input.check.Step(ctx, input.table.Cached(), files)
	switch {
	case errors.Is(err, delta.ErrReplaced):
		return err
	case err != nil:
		run.env.Log.Debug("cannot check the files of a table; trying again later", "table", input.path, "error", err)
	case missing != "":
		if !noticed {
			run.env.Log.Error("a file of the bronze table is missing", "file", missing)
		}
		run.env.Notices.Raise(filecheck.BronzeNotice(input.table, run.cfg.Name))
		input.check.due = now.Add(min(every, damagedCheckEvery))
	case noticed && whole:
		run.env.Notices.Clear(key)
	case noticed:
		input.check.due = now.Add(checkPause) // the notice ends when all files have been found
	}

	return nil
}
