package mysql

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/sys/delay"
)

// probeInterval is the time between two checks whether a session waits for a cut's lock.
const probeInterval = 250 * time.Millisecond

var _ capture.LockingCut = (*cut)(nil)

// WatchLock implements capture.LockingCut. A transaction keeps the metadata lock of each table that it has read. ALTER TABLE waits for
// that lock, and all later queries wait behind it. So does this probe, which needs no privilege to see other sessions. A rollback to a
// savepoint would release the lock in MySQL, but does not in MariaDB while its binary log is on.
func (c *cut) WatchLock(ctx context.Context, id capture.TableID) error {
	probe, err := dial(ctx, c.o, "")
	if err != nil {
		return err
	}
	defer probe.close()

	// MySQL rounds the timeout up to one second.
	if err := probe.exec(ctx, "SET SESSION lock_wait_timeout=0, SESSION autocommit=1"); err != nil {
		return err
	}

	for {
		if !delay.Sleep(ctx, probeInterval) {
			return ctx.Err()
		}

		err := probe.exec(ctx, "SELECT 1 FROM "+quoteTable(id)+" LIMIT 0")
		if isError(err, errLockTimeout, errDeadlock) {
			return fmt.Errorf("another session needs a lock on table %s: %w", id, capture.ErrVoid)
		}
		if err != nil {
			return readError(id, err)
		}
	}
}
