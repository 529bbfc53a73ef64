package partitiontask

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// A table without bronze keeps its former properties while it is rebuilt (package deferral). The task starts over when that ends.

// watchDeferred returns deferral.ErrOutdated when such a table has been replaced, or nil when ctx ends.
func watchDeferred(ctx context.Context, env *sinktask.TaskRun, group *sinktask.AppenderGroup) error {
	for len(group.Deferred) > 0 && delay.Sleep(ctx, recheckInterval(group.Lake)) {
		err := group.Deferred.CheckNewest(ctx)
		if errors.Is(err, deferral.ErrOutdated) {
			return err
		}
		if err != nil {
			env.Log.Debug("cannot determine whether a rebuild has replaced its table", "error", err)
		}
	}

	return nil
}

// retryIfDeferred keeps a task from failing for good at a record that only the former properties may refuse.
func retryIfDeferred(err error, deferred deferral.Tables) error {
	if _, isStop := errors.AsType[*apitypes.DeadLetterStop](err); !isStop || len(deferred) == 0 {
		return err
	}
	return tableio.Retry(fmt.Errorf("the properties of a rebuild apply only when it is complete, so the task will try again: %w", err))
}
