package bronze

import (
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

// layout has the columns of a source table, and the time of a change that had them.
type layout struct {
	names []string
	ms    int64
}

func newestLayouts(bans []*ColumnBan) map[string]layout {
	layouts := map[string]layout{}
	for _, ban := range bans {
		for table, names := range ban.Layouts {
			if ms := ban.LayoutsMs[table]; ms >= layouts[table].ms {
				layouts[table] = layout{names, ms}
			}
		}
	}
	return layouts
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
	case ms < last.ms: // an old record, which lacks the columns that were added later
		return false
	case slices.Equal(last.names, s.names) || slices.Equal(last.names, s.comparedWith):
		return false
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
		next := *ban // the original is shared with other partitions
		next.Layouts = maps.Clone(ban.Layouts)
		next.Layouts[s.table] = s.names
		next.LayoutsMs = map[string]int64{}
		maps.Copy(next.LayoutsMs, ban.LayoutsMs)
		next.LayoutsMs[s.table] = change.ms
		if err := next.saveAs(ctx, w.o.Bucket, w.o.Topic, next.object); err != nil {
			return err
		}
		bans[i] = &next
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
