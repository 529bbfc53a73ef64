package sinktask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/class/sink"
	"sluice.io/sluice/worker/internal/pipe"
	"sluice.io/sluice/worker/silver"
)

// In a backup that was taken while a mirror ran, silver may have merged versions that bronze lacks. A table task then merges all of bronze
// again, but it can only tell as long as bronze has not written versions with those numbers. Afterwards it would skip them. So the bronze
// table of a direct source takes no records until its silver tables have started over.

// awaitSilver waits while a silver table is ahead of the pump's bronze table.
func (p *pump) awaitSilver(ctx context.Context, lake store.Bucket) error {
	feed := p.u.rt.tables.Opened(lake, p.cfg.BronzeTable(p.topic.Name))
	if feed == nil {
		return nil
	}
	paths := []string{p.cfg.SilverTable(p.topic.Name)}
	if config.PathNeedsRow(paths[0]) {
		paths = tablesMadeOf(feed.Cached(), p.cfg.Name, paths[0])
	}
	defer p.awaited.Store(nil)
	for _, path := range paths {
		for first := true; ; first = false {
			ahead, err := isAhead(ctx, lake, p.cfg.Name, path, feed)
			if err != nil {
				return err
			}
			if !ahead {
				break
			}
			if first {
				p.u.log.Info("a silver table is newer than its bronze table; waiting until its task has started over", "table", path)
				text := silverAheadText(p.cfg.Name, path)
				p.awaited.Store(&text)
			}
			if !class.Sleep(ctx, watchInterval) {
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

// isDirect reports whether a bronze table may be continued by a direct source.
func isDirect(s *delta.Snapshot, connector, topic string) bool {
	_, err := bronze.ProgressOf(s, connector, topic, pipe.TopicID, 0)
	return err == nil
}

// tablesMadeOf returns the silver tables that a bronze table has recorded for a path with variables.
func tablesMadeOf(s *delta.Snapshot, connector, template string) (paths []string) {
	for txn := range s.Txns() {
		_, path, ok := strings.Cut(txn.AppID, sink.TableMark)
		if ok && strings.HasPrefix(txn.AppID, manyApp(connector, template)+"#") && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// isAhead reports whether a silver table has merged a version that a bronze table does not have. A silver table that cannot be opened is
// not, since its own task reports that.
func isAhead(ctx context.Context, lake store.Bucket, connector, path string, feed *delta.Table) (bool, error) {
	table, err := delta.Open(ctx, lake, path)
	if err != nil {
		if isUnusable(err) {
			return false, ctx.Err()
		}
		return false, err
	}
	merged := silver.Merged(table.Cached(), connector, feed.Path())
	if merged <= feed.Cached().Version || !silver.Follows(table.Cached(), feed.Path(), feed.Cached().Metadata.ID) {
		return false, nil
	}
	s, err := feed.Snapshot(ctx) // another writer may have committed since
	return err == nil && merged > s.Version, err
}

// isUnusable reports whether an error means that a table is missing or damaged, and not that the store has failed.
func isUnusable(err error) bool {
	return errors.Is(err, delta.ErrNotTable) || errors.Is(err, delta.ErrGap) || !commit.Transient(err)
}
