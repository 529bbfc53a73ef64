package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/backup/lakefiles"
)

// lostAndFound is at the top of a new volume, and only root can read it.
const lostAndFound = "lost+found"

const useEmptyLocation = "choose an empty location as the destination"

// errNoBackup completes a sentence about a destination.
var errNoBackup = errors.New("is not a backup")

// walk calls visit for the objects of a backup, except those of its own bookkeeping.
func walk(ctx context.Context, b objstore.Bucket, visit func(objstore.Info) error) error {
	list := func(after string) error {
		for info, err := range b.List(ctx, "", after) {
			if err != nil {
				return fmt.Errorf("list %s: %w", b.URL(), err)
			}
			if hasPrefix(info.Key, lakeformat.Backup, "_sluice_probe-") {
				continue
			}
			if err := visit(info); err != nil {
				return err
			}
		}

		return nil
	}

	err := list("")
	if at, ok := errors.AsType[*fs.PathError](err); ok && path.Base(at.Path) == lostAndFound {
		return list(lostAndFound + "0") // A local directory is listed in byte order, in which '0' follows '/'.
	}
	return err
}

// readDestination reads the manifest. It refuses a destination that is neither empty nor a backup, and writes nothing.
func (r *replicator) readDestination(ctx context.Context) (err error) {
	r.previous, err = readManifest(ctx, r.destination)
	switch {
	case err != nil:
		return err
	case r.previous == nil:
		r.previous = &manifest{Version: lakejson.Backup.Version, Lake: r.lake.URL()}
		return walk(ctx, r.destination, func(info objstore.Info) error {
			return fmt.Errorf("%s contains %s, and %w, or Sluice has been started on it: %s", r.destination.URL(), info.Key, errNoBackup,
				useEmptyLocation)
		})
	case r.previous.Started:
		return fmt.Errorf("%s is not a backup anymore, because Sluice has been started on it: %s", r.destination.URL(), useEmptyLocation)
	}

	return nil
}

// checkSeparate refuses a destination within the lake. Buckets at different endpoints can have equal URLs, so a bucket is refused only
// if the destination's lock is visible in the lake.
func (r *replicator) checkSeparate(ctx context.Context) error {
	below, within := strings.CutPrefix(strings.TrimSuffix(r.destination.URL(), "/")+"/", strings.TrimSuffix(r.lake.URL(), "/")+"/")
	if !within {
		return nil
	}

	if objstore.Remote(r.lake) {
		locks, err := lakefiles.List(ctx, r.lake, below+lockPrefix, "")
		if err != nil || len(locks) == 0 {
			return err
		}
	}

	return fmt.Errorf("the destination %s is part of the lake: choose a location outside of it", r.destination.URL())
}

// takeInventory lists the destination, and refuses it if it contains something that no backup has written.
func (r *replicator) takeInventory(ctx context.Context) error {
	r.stored = map[string]int64{}
	r.storedLogs = map[string][]string{}
	return walk(ctx, r.destination, func(info objstore.Info) error {
		if !r.previous.explains(info.Key) {
			return fmt.Errorf("%s contains %s, which is not part of the backup, so something else has written there: %s", r.destination.URL(),
				info.Key, useEmptyLocation)
		}
		r.stored[info.Key] = info.Size
		if table, _, inLog := strings.Cut(info.Key, lakefiles.Log); inLog {
			r.storedLogs[table] = append(r.storedLogs[table], info.Key)
		}
		return nil
	})
}

// explains reports whether a backup can have written an object.
func (m *manifest) explains(key string) bool {
	if _, ok := m.Objects[key]; ok {
		return true
	}

	for dir := path.Dir(key); dir != "." && dir != "/"; dir = path.Dir(dir) {
		t, complete := m.Tables[dir]
		if _, begun := slices.BinarySearch(m.Begun, dir); !complete && !begun {
			continue
		}
		if version, ok := lakefiles.LogVersion(dir, key); ok {
			return complete && version <= t.Version
		}
		return slices.Contains([]string{".parquet", ".bin", ""}, path.Ext(key))
	}

	return false
}

// checkSameLake refuses to replace the backup of another lake. A lake is known by the ids of its tables, so it may have moved, and a new
// lake in the place of a lost one is another lake.
func (r *replicator) checkSameLake(c *cut) error {
	if slices.ContainsFunc(c.tables, r.isKnown) || (len(r.previous.Tables) == 0 && r.previous.Lake == r.lake.URL()) {
		return nil
	}
	if len(c.vanished) > 0 && r.previous.Lake == r.lake.URL() {
		return r.vanishedError(c.vanished, "was not changed, since the lake has none of its tables")
	}

	return fmt.Errorf("%s contains a backup of another lake, which was at %s and has no table in common with this one: %s",
		r.destination.URL(), r.previous.Lake, useEmptyLocation)
}

// isKnown reports whether the destination has a copy of a table.
func (r *replicator) isKnown(t *table) bool { return r.previous.Tables[t.path].ID == t.Metadata.ID }

// announce records the tables whose files the run is about to copy, so that the next run recognizes them after an interruption.
func (r *replicator) announce(ctx context.Context, c *cut) error {
	m := r.previous
	for _, t := range c.tables {
		if _, known := m.Tables[t.path]; !known {
			m.Begun = append(m.Begun, t.path)
		}
	}
	slices.Sort(m.Begun)
	m.Begun = slices.Compact(m.Begun)
	return m.write(ctx, r.destination)
}

// removeLeftovers removes what a listing of a directory omits and may contain erased values: the temporary files of killed runs, and the
// empty directories of partitions.
func (r *replicator) removeLeftovers() error {
	disk, ok := middleware.Find[middleware.Disk](r.destination)
	if !ok {
		return nil
	}

	for _, dir := range slices.Concat(slices.Collect(maps.Keys(r.previous.Tables)), r.previous.Begun, []string{path.Clean(journalPrefix)}) {
		if err := disk.RemoveLeftovers(dir, time.Now()); err != nil {
			return err
		}
	}

	return nil
}
