package sql

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// fileChange is what the commits of a step have done to the rows of a file. A compaction changes no rows: it only ends the changes of its
// inputs, and begins those of its outputs.
type fileChange struct {
	*lane
	before, after *delta.Add // nil if the file is not in the table
	stays         bool       // the file is in the table after the step

	// findRows sets these.
	size                     uint64
	goneBefore, gained, lost *roaring64.Bitmap
}

func (c *fileChange) isEmpty() bool {
	if c.before == nil || c.after == nil {
		return c.before == c.after
	}
	return c.before.DVID() == c.after.DVID()
}

// changesSince reads the commits after an earlier version, and returns the files whose rows they change.
func (l *scanFlow) changesSince(last *delta.Snapshot) ([]*fileChange, error) {
	if last.Metadata.ID != l.snap.Metadata.ID || last.Version > l.snap.Version {
		return nil, fmt.Errorf("%w: it was replaced or restored to an earlier version", ErrMoved)
	}
	if last.Version == l.snap.Version {
		return nil, nil
	}

	log := changeLog{start: last, lanes: l.lanes, current: map[string]*fileChange{}}
	for commit, err := range l.snap.Table().Commits(l.run.ctx, last.Version+1, l.snap.Version) {
		if err != nil {
			return nil, err
		}
		if err := cmp.Or(l.n.table.checkCommit(commit), l.check()); err != nil {
			return nil, err
		}

		onlyMoves, err := l.onlyMovesRows(commit, &log)
		if err != nil {
			return nil, err
		}
		log.add(commit, onlyMoves)

		if len(commit.Removes) > 0 && slices.ContainsFunc(commit.Adds, changesData) {
			l.isCaching = !l.firstStep && !l.snap.PropertyIs(lakeformat.PropAppend) // A resumed table first becomes current.
		}
	}

	return log.finish(l.snap), nil
}

func changesData(file *delta.Add) bool { return file.DataChange }

// changeLog collects the changes of files.
type changeLog struct {
	start   *delta.Snapshot
	lanes   map[string]*lane
	current map[string]*fileChange // by path
	all     []*fileChange
}

// of returns the current change of a file.
func (g *changeLog) of(path string) *fileChange {
	file, existed := g.start.File(path)
	if existed {
		path = file.Path // Commits may spell an absolute path in several ways.
	}
	if g.current[path] == nil {
		g.begin(path, file, cmp.Or(g.lanes[path], &lane{}))
	}
	return g.current[path]
}

func (g *changeLog) begin(path string, file *delta.Add, known *lane) {
	g.current[path] = &fileChange{lane: known, before: file, after: file}
	g.all = append(g.all, g.current[path])
}

func (g *changeLog) add(commit delta.CommitEntry, onlyMoves bool) {
	set := func(path string, file *delta.Add) {
		change := g.of(path)
		if onlyMoves {
			g.begin(path, file, &lane{})
		} else {
			change.after = file
		}
	}

	for _, removed := range commit.Removes {
		set(removed.Path, nil)
	}
	for _, added := range commit.Adds {
		set(added.Path, added)
	}
}

// finish keeps the lanes of the files that the last version has, and returns the changes that affect rows.
func (g *changeLog) finish(end *delta.Snapshot) (changes []*fileChange) {
	for path, c := range g.current {
		c.after, c.stays = end.File(path)
		delete(g.lanes, path)
		if c.stays {
			g.lanes[path] = c.lane
		}
	}

	for _, c := range g.all {
		if !c.isEmpty() {
			changes = append(changes, c)
		} else if !c.stays {
			c.cache.clear()
		}
	}
	return changes
}
