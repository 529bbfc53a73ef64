package bronze

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/succession"
)

// A column that may be an erased one under a new name inherits its ban, until an operator deletes that. Waiting instead would stop all
// tables of a direct source. The bans also keep the last columns of their tables, so that a column which was dropped and another which is
// added later are no rename, even if a restart or another partition has missed the time in between.

// inheritedMark separates the name of an erasure from a hash of the column in the key of an inherited ban.
const inheritedMark = ".renamed-"

// layout has the columns of a source table, and the time of a change that had them. firstMs is the time of the layout that an
// erasure has found.
type layout struct {
	names       []string
	ms, firstMs int64
}

func newestLayouts(bans []*ColumnBan) map[string]layout {
	layouts := map[string]layout{}
	for _, ban := range bans {
		for table, names := range ban.Layouts {
			if ms := ban.LayoutsMs[table]; ms >= layouts[table].ms {
				layouts[table] = layout{names, ms, ban.firstMs(table)}
			}
		}
	}
	return layouts
}

func (b *ColumnBan) firstMs(table string) int64 { return cmp.Or(b.FirstMs[table], b.LayoutsMs[table]) }

// withLayout returns a copy of a ban, which partitions share, with other columns for a table.
func (b *ColumnBan) withLayout(table string, names []string, ms int64) *ColumnBan {
	next := *b
	next.Layouts = with(b.Layouts, table, names)
	next.LayoutsMs = with(b.LayoutsMs, table, ms)
	next.FirstMs = with(b.FirstMs, table, b.firstMs(table))
	return &next
}

// with returns a copy of a map in which a key has a value.
func with[V any](m map[string]V, key string, value V) map[string]V {
	next := map[string]V{}
	maps.Copy(next, m)
	next[key] = value
	return next
}

// layoutChange is the error for a record that can only be added after Partition.followLayout.
type layoutChange struct {
	to *sighting
	ms int64
}

func (*layoutChange) Error() string {
	return "the columns of a table with an erased column have changed"
}

func (w *columnWatch) hasErased(names []string) bool { return slices.ContainsFunc(names, w.isErased) }

// changesLayout reports whether a change at a time has other columns than the bans know, in a way that concerns an erased column.
func (w *columnWatch) changesLayout(s *sighting, ms int64) bool {
	last, isWatched := w.layouts[s.table]
	switch {
	case !isWatched || !s.whole:
		return false
	case ms < last.firstMs: // an old record, which lacks the columns that were added later
		return false
	case slices.Equal(last.names, s.names) || slices.Equal(last.names, s.comparedWith):
		return false
	case ms < last.ms: // A lagging partition may have a name that the column had between two renames.
		hasFormerName := slices.ContainsFunc(s.names, func(name string) bool { return w.isErased(name) && !slices.Contains(last.names, name) })
		return !hasFormerName && len(w.heirs(s)) > 0
	case s.deletes: // Its columns may be only those of the key, so they count only if one of them is suspect.
		return len(w.heirs(s)) > 0
	}
	return w.hasErased(last.names) || w.hasErased(s.names)
}

// heirs returns the bans for the columns of a sighting that may be erased ones.
func (w *columnWatch) heirs(s *sighting) (heirs []*ColumnBan) {
	mapping := succession.Columns(succession.Named(w.layouts[s.table].names), succession.Named(s.names))
	shows := func(name string) bool {
		return !w.isErased(name) && !slices.ContainsFunc(heirs, func(heir *ColumnBan) bool { return heir.Covers(name) })
	}
	for _, ban := range w.bans {
		if ban.Layouts[s.table] == nil {
			continue
		}
		exposed, from := mapping.Exposed(succession.Policy{Hid: ban.Covers, Shows: shows})
		erasure, _, _ := strings.Cut(strings.TrimSuffix(ban.object, columnBanSuffix), inheritedMark)
		for _, name := range exposed {
			heir := *ban
			heir.Names = []string{name}
			heir.Inherited = from[0]
			heir.Finished = true // none of its values has been stored
			heir.object = fmt.Sprintf("%s%s%016x%s", erasure, inheritedMark, xxh3.HashString(name), columnBanSuffix)
			heirs = append(heirs, &heir)
		}
	}
	return heirs
}

// follow compares a change with the bans, stores the result, and makes it the watch's bans.
func (w *columnWatch) follow(ctx context.Context, change *layoutChange) error {
	s, last := change.to, w.layouts[change.to.table]
	if !w.changesLayout(s, change.ms) {
		return nil
	}
	bans := slices.Concat(w.heirs(s), w.bans) // The heirs are stored first, since the new layout no longer shows why they are needed.
	for i, ban := range bans {
		if ban.Layouts[s.table] == nil {
			continue
		}
		if change.ms >= last.ms {
			ban = ban.withLayout(s.table, s.names, change.ms)
		}
		if err := ban.saveAs(ctx, w.o.Bucket, w.o.Topic, ban.object); err != nil {
			return err
		}
		bans[i] = ban
	}
	s.comparedWith = last.names // rows that alternate between two layouts must not cause a write each
	w.setBans(bans)
	return nil
}

// followLayout brings the partition's bans of columns up to date with a change. It begins with those in the lake, since another partition
// may have seen more migrations. Only the caller of Add uses the watch and the bans, so the requests need no lock.
func (p *Partition) followLayout(ctx context.Context, change *layoutChange) error {
	stored, err := p.a.bans.load(ctx, p.a.o.Bucket, p.a.o.Topic)
	if err != nil {
		return err
	}
	p.columns.setBans(stored.Columns())
	if err := p.columns.follow(ctx, change); err != nil {
		return commit.Retry(err)
	}
	bans := *p.bans
	bans.columns = p.columns.bans
	p.bans = &bans
	return nil
}
