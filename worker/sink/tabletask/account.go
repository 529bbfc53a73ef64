package tabletask

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/sink/rebuild"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// accountForRows gives up the rebuild of an appended table unless each old row is in the closed replacement, or is left out for an accepted
// reason. It stores the numbers in the replacement, which passes them on to the table.
func (table *silverTable) accountForRows(ctx context.Context) error {
	if table.copy.old == nil {
		return nil
	}

	run, old := table.run, table.copy.old.Cached()
	restore := table.restoreOf(old)
	if run.rebuilds.AwaitsConfig(old) {
		return fmt.Errorf("the rebuild of %s waits up to a minute for the properties with which it was requested", table.path)
	}

	replacement, err := delta.Open(ctx, run.lake, table.mergePath())
	if errors.Is(err, delta.ErrNotTable) { // The old table stays.
		return nil
	}
	if err != nil {
		return err
	}

	run.env.Watchdog.Doing("accounting for the rows of the old table")
	missing, err := rebuild.MissingFiles(ctx, replacement.Cached())
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return table.abandon(ctx, fmt.Errorf("the file %s of the new table was deleted or truncated. Repeat the rebuild", missing[0].Path))
	}

	audit := storedrows.Audit{Old: old, New: replacement.Cached(), DeadLetters: run.letterStates.all(), Moved: run.env.Watchdog.Moved}
	account, err := audit.Account(ctx)
	if err != nil {
		return err
	}
	if refusal := restore.CheckAccount(account); refusal != nil {
		return table.abandon(ctx, refusal)
	}

	return run.rebuilds.PrepareSwitch(ctx, table.copy.old, replacement, account)
}
