package tabletask

import (
	"context"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/tableio"
)

// With errors.tolerance=none a task stops at each dead letter that is not dismissed.

// stopAt returns the error for the first of some stored letters that is not dismissed, or nil.
func (s *letterStates) stopAt(ctx context.Context, list []connectors.DeadLetter) error {
	l, err := s.index().Read(ctx, s.run.cfg.Name, time.Now())
	if err != nil {
		return err
	}
	for i := range list {
		if !l.Skips(deadletter.PlaceOf(list[i].Record)) {
			return tableio.Permanent(bronze.StopAt(&list[i]))
		}
	}

	return nil
}
