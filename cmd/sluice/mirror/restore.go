package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/cmd/sluice/cli/restorenote"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/worker/backup"
	"sluice.io/sluice/worker/backup/salvage"
)

// restoreLake takes over a lake that `sluice backup` has written. It does nothing to any other lake.
func (m *Mirror) restoreLake(ctx context.Context) error {
	lake, err := stores.Open(ctx, m.Settings.LakeURL)
	if err != nil {
		return err
	}
	defer lake.Close()
	asking, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()

	if isBackup, err := backup.Exists(asking, lake); !isBackup {
		return err
	}

	for _, d := range m.Databases {
		// The original cannot be fenced through a copy of its lake, and each mirror would consume changes that the other needs.
		if d.checkSlotFree() != nil {
			return fmt.Errorf("%s is a backup, and the replication slot of %s is still in use: stop the original mirror first", lake.URL(),
				d.name())
		}
	}

	taken, err := backup.BeginRestore(ctx, lake)
	if err != nil {
		return err
	}
	m.say("Restoring the backup of %s. If a database's log does not reach back to that time, its tables are copied again. Repeat the "+
		"erasures that you have made since.", taken.Format(time.RFC3339))
	m.say("warning: %s", restorenote.Of(ctx, lake))
	return backup.EndRestore(ctx, lake)
}

// repairLake repairs a damaged copy of the lake. The mirror starts even if that fails, and its tasks then report the damage.
func (m *Mirror) repairLake(ctx context.Context, declared []declaration, saved *savedConnectors) {
	if !m.folder.Embedded || m.folder.needsConversion() {
		return
	}
	connectors := slices.Collect(maps.Keys(saved.declared))
	for _, d := range declared {
		connectors = append(connectors, d.name)
	}

	slices.Sort(connectors)
	announce := sync.OnceFunc(func() {
		m.say("warning: the lake is damaged, and is being repaired. If it was copied while a mirror was running, use `%s backup` next time.",
			m.Program)
	})

	err := salvage.Repair(ctx, saved.lake, slices.Compact(connectors), func(repair string) {
		announce()
		m.say("  %s", repair)
	})
	if err != nil && ctx.Err() == nil {
		m.say("warning: the lake could not be checked and repaired: %v. The next start tries again.", err)
	}
}
