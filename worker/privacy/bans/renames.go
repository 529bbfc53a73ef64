package bans

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/internal/lakeformat/pgcolumn"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/privacy/succession"
	"sluice.io/sluice/worker/tableio"
)

// A column that appears as an erased one disappears may be that one under a new name. PostgreSQL's column numbers can tell, and otherwise
// it is held. The bans keep the last columns of their tables, so that a column which was dropped and another which is added later are no
// rename, even if a restart or another partition has missed the time in between.

// inheritedMark separates the name of an erasure from a hash of the column in the key of an inherited ban.
const inheritedMark = ".renamed-"

const (
	// maxEarlierColumnLists limits ColumnBan.Earlier for each table.
	maxEarlierColumnLists = 8
	// maxColumnListNames limits a column list that partial rows extend. No relational database allows more columns.
	maxColumnListNames = 4096
)

// timeline has the last column list of a source table, and some earlier ones. firstMs is the time of the column list that an erasure has
// found.
type timeline struct {
	columnList
	earlier []columnList
	firstMs int64
}

// before returns the column lists that may have directly preceded a change at a time. Those of the same time may be older or newer.
func (t timeline) before(ms int64) []columnList {
	all := append(slices.Clip(t.earlier), t.columnList)
	first, end := 0, 1
	for i, l := range all {
		if l.Ms < ms {
			first = i
		}
		if l.Ms <= ms {
			end = i + 1
		}
	}

	return all[first:end]
}

func newestColumnLists(bans []*ColumnBan) map[string]timeline {
	columnLists := map[string]timeline{}
	for _, ban := range bans {
		for table, names := range ban.Layouts {
			if ms := ban.LayoutsMs[table]; ms >= columnLists[table].Ms {
				columnLists[table] = timeline{columnList{names, ms}, ban.Earlier[table], ban.firstMs(table)}
			}
		}
	}
	return columnLists
}

func (b *ColumnBan) firstMs(table string) int64 { return cmp.Or(b.FirstMs[table], b.LayoutsMs[table]) }

// withColumnList returns a copy of a ban, which partitions share, in which a column list follows the timeline of a sighting's table.
func (b *ColumnBan) withColumnList(s *sighting, past timeline, l columnList) *ColumnBan {
	table := s.table
	earlier := append(slices.Clip(past.earlier), past.columnList)
	next := *b
	next.Layouts = with(b.Layouts, table, l.Names)
	next.LayoutsMs = with(b.LayoutsMs, table, l.Ms)
	next.FirstMs = with(b.FirstMs, table, b.firstMs(table))
	next.Earlier = with(b.Earlier, table, earlier[max(0, len(earlier)-maxEarlierColumnLists):])
	if id, isNew := b.idIn(s); isNew {
		next.IDs = with(b.IDs, table, id)
	}
	return &next
}

// with returns a copy of a map in which a key has a value.
func with[V any](m map[string]V, key string, value V) map[string]V {
	next := map[string]V{}
	maps.Copy(next, m)
	next[key] = value
	return next
}

// columnListChange is the error for a record that can only be added after Guard.followColumnList.
type columnListChange struct {
	to *sighting
	ms int64
}

func (*columnListChange) Error() string {
	return "the columns of a table with an erased column have changed"
}

// hasErased reports whether any of some columns, or a member of one, was erased.
func (w *columnWatch) hasErased(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return touches(w.bans, name) })
}

// changesColumnList reports whether a change at a time has other columns than the bans know, in a way that concerns an erased column.
func (w *columnWatch) changesColumnList(s *sighting, ms int64) bool {
	last, isWatched := w.columnLists[s.table]
	switch {
	case !isWatched || s.isDocument:
		return false
	case ms < last.firstMs: // an old record lacks the columns that were added later
		return false
	case slices.Equal(last.Names, s.comparedWith):
		return false
	case slices.Equal(last.Names, s.names) && ms >= last.Ms && w.hasNewID(s):
		return true
	case slices.Equal(last.Names, s.names):
		s.comparedWith = last.Names
		return false
	case !s.whole && len(s.unknownTo(last.columnList)) == 0: // a partial row may lack any column
		s.comparedWith = last.Names
		return false
	case len(w.heirs(s, ms)) > 0:
		return true
	case ms < last.Ms:
		return false
	case !s.whole:
		return len(last.Names) < maxColumnListNames
	}

	return w.hasErased(last.Names) || w.hasErased(s.names)
}

// unknownTo returns the columns of a sighting that a column list lacks.
func (s *sighting) unknownTo(l columnList) []string {
	return slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return slices.Contains(l.Names, name) })
}

// heirs returns the bans for the columns of a change at a time that may be erased ones, and that nobody has approved. The columns of the
// last column list have been judged before. A key cannot be erased, so its columns are never suspect in a partial row, which may have no
// others.
func (w *columnWatch) heirs(s *sighting, ms int64) (heirs []*ColumnBan) {
	past := w.columnLists[s.table]
	isNew := func(name string) bool {
		return !slices.Contains(past.Names, name) && (s.whole || !slices.Contains(s.key, name))
	}

	for _, l := range past.before(ms) {
		for _, successor := range succession.Columns(succession.Named(l.Names), succession.Named(s.names)) {
			for _, ban := range w.bans {
				hid := func(name string) bool { return ban.Layouts[s.table] != nil && ban.Touches(name, nil) }
				exposed, _ := succession.Mapping{successor}.Exposed(succession.Policy{Hid: hid, Shows: isNew})
				for _, name := range exposed {
					heir := w.heirOf(ban, s, successor.Old, name)
					if heir != nil && !covered(heirs, s.table, heir.Names[0]) {
						heirs = append(heirs, heir)
					}
				}
			}
		}
	}

	return heirs
}

// heirOf returns the ban that a column of a sighting needs because another one may have been renamed to it, or nil if it needs none.
func (w *columnWatch) heirOf(ban *ColumnBan, s *sighting, from, to string) *ColumnBan {
	heir := ban.heir(from, to)
	if w.isSettled(s.table, heir.Names[0]) {
		return nil
	}

	erased, id := ban.IDs[s.table], s.ids[to]
	heir.IDs = withID(ban.IDs, s.table, id)
	verdict := w.o.verdict(heir.Names[0])

	switch {
	case id.Comparable(erased) && id != erased:
		return nil
	case id.Comparable(erased) && !ban.IsHeld():
		heir.Confirmed = true
	case verdict == approval.Approved:
		return nil
	default:
		heir.Confirmed = verdict == approval.Erased
	}

	return heir
}

// withID returns a copy of some IDs in which a table has an ID, which may be unknown.
func withID(ids map[string]pgcolumn.ID, table string, id pgcolumn.ID) map[string]pgcolumn.ID {
	next := with(ids, table, id)
	if id == (pgcolumn.ID{}) {
		delete(next, table)
	}
	return next
}

// idIn returns the ID that the column of a ban has in a sighting, and reports whether that is news to the ban. It is after a table was
// recreated, or after the column was dropped and added again.
func (b *ColumnBan) idIn(s *sighting) (id pgcolumn.ID, isNew bool) {
	i := slices.IndexFunc(s.names, func(name string) bool { return b.Touches(name, s.names) })
	if i < 0 || b.Layouts[s.table] == nil {
		return id, false
	}
	id = s.ids[s.names[i]]
	return id, id != pgcolumn.ID{} && id != b.IDs[s.table]
}

// hasNewID reports whether a sighting has an ID of an erased column that its ban lacks.
func (w *columnWatch) hasNewID(s *sighting) bool {
	return slices.ContainsFunc(w.bans, func(ban *ColumnBan) bool {
		_, isNew := ban.idIn(s)
		return isNew
	})
}

// memberOf returns the path below a column that a ban keeps out, with its leading separator, or "" if it bans the whole column.
func (b *ColumnBan) memberOf(column string) (member string) {
	for _, name := range b.Names {
		one := scrub.Column{Names: []string{name}, Separator: b.Separator}
		if !b.Covers(column) && one.Touches(column, nil) && len(name) > len(column) {
			member = name[len(column):]
		}
	}
	return member
}

// heir returns the ban that is needed if a column was renamed. b bans that column, or a member of it.
func (b *ColumnBan) heir(from, to string) *ColumnBan {
	member := b.memberOf(from)
	erasure, _, _ := strings.Cut(strings.TrimSuffix(b.object, columnBanSuffix), inheritedMark)

	heir := *b
	heir.Names = []string{to + member}
	heir.Inherited = from + member
	heir.Finished = true // none of its values has been stored
	heir.object = fmt.Sprintf("%s%s%016x%s", erasure, inheritedMark, xxh3.HashString(to+member), columnBanSuffix)
	return &heir
}

// doubtsAbout returns the doubts that some heirs leave.
func doubtsAbout(heirs []*ColumnBan) (doubts []doubt) {
	for _, heir := range heirs {
		if heir.IsHeld() {
			doubts = append(doubts, doubt{heir, heir.Names})
		}
	}
	return doubts
}

// namesAfter returns the columns that a table has after a change. A partial row only adds columns, and replaces those that have heirs.
func (s *sighting) namesAfter(last columnList, heirs []*ColumnBan) []string {
	if s.whole {
		return s.names
	}
	kept := slices.DeleteFunc(slices.Clone(last.Names), func(name string) bool {
		return slices.ContainsFunc(heirs, func(heir *ColumnBan) bool {
			return heir.Inherited == name || strings.HasPrefix(heir.Inherited, name+".")
		})
	})
	return append(kept, s.unknownTo(last)...)
}

// follow compares a change with the bans, stores the result, and makes it the watch's bans. The error may be an *Undecided.
func (w *columnWatch) follow(ctx context.Context, change *columnListChange) error {
	s, last := change.to, w.columnLists[change.to.table]
	if !w.changesColumnList(s, change.ms) {
		return nil
	}

	heirs := w.heirs(s, change.ms)
	if err := w.checkDecided(doubtsAbout(heirs)); err != nil && !s.isOwn && !w.o.IsDirect {
		return err
	}
	next := columnList{s.namesAfter(last.columnList, heirs), change.ms}

	// All heirs are stored before any ban has the new column list, which does not show why they are needed.
	for _, heir := range heirs {
		if err := heir.saveAs(ctx, w.o.Bucket, heir.object); err != nil {
			return tableio.Retry(err)
		}
	}

	bans := slices.Concat(heirs, w.bans)
	for i, ban := range bans {
		if ban.Layouts[s.table] == nil {
			continue
		}
		if next.Ms >= last.Ms {
			ban = ban.withColumnList(s, last, next)
		}
		if err := ban.saveAs(ctx, w.o.Bucket, ban.object); err != nil {
			return tableio.Retry(err)
		}
		bans[i] = ban
	}

	s.comparedWith = last.Names // rows that alternate between two column lists must not cause a write each
	w.setBans(&Bans{columns: bans, lifted: w.lifted})
	return nil
}

// followColumnList brings the partition's bans of columns up to date with a change. It begins with those in the lake, since another
// partition may have seen more migrations.
func (g *Guard) followColumnList(ctx context.Context, change *columnListChange) error {
	stored, err := g.topic.loadDecidedBans(ctx)
	if err != nil {
		return err
	}

	g.columns.setBans(stored)
	err = g.columns.follow(ctx, change)
	g.applyColumnBans()
	return err
}
