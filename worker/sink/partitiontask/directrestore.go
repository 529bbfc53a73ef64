package partitiontask

import (
	"context"
	"fmt"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/sinktask"
)

// In a backup that was taken while a mirror ran, silver may have merged versions that bronze lacks. A table task then merges all of bronze
// again, but it can only tell as long as bronze has not written versions with those numbers. Afterwards it would skip them. So the bronze
// table of a direct source takes no records until its silver tables have started over.

// awaitSilver waits while a silver table is ahead of the reader's bronze table.
func (p *partitionReader) awaitSilver(ctx context.Context, lake objstore.Bucket) error {
	bronzeTable := p.env.Runner.Tables.Opened(lake, p.cfg.BronzeTable(p.topic.Name))
	if bronzeTable == nil {
		return nil
	}
	defer p.awaited.Store(nil)

	for _, path := range layout.Of(p.cfg, p.topic.Name).TablesIn(bronzeTable.Cached()) {
		for first := true; ; first = false {
			ahead, err := sinktask.IsAhead(ctx, lake, p.cfg.Name, path, bronzeTable)
			if err != nil {
				return err
			}
			if !ahead {
				break
			}

			if first {
				p.env.Log.Info("a silver table is newer than its bronze table; waiting until its task has started over", "table", path)
				text := silverAheadText(p.cfg.Name, path)
				p.awaited.Store(&text)
			}

			if !delay.Sleep(ctx, watchInterval) {
				return ctx.Err()
			}
		}
	}

	return nil
}

// silverAheadText returns the status of a task that waits for a silver table.
func silverAheadText(connector, path string) string {
	return fmt.Sprintf("waiting until the silver table %s has started over, because it is newer than its bronze table. If the task of that "+
		"table has failed, move the table's directory out of the lake and run `%s`, which builds it again from bronze",
		path, notice.Command("sluice", "connector", "restart", connector, "--tasks"))
}
