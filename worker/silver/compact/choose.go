package compact

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
)

// backlogFactor scales the compaction thresholds of a table that is behind: the required number of small files is multiplied by it,
// and the share of live rows at which a file is rewritten is divided by it.
const backlogFactor = 8

// Plan describes a compaction.
type Plan struct {
	// Files are the index ordinals of the files to rewrite, in the order of their rows. There are none if no compaction is due.
	Files []uint32
	// Layout says which rows go to which new file.
	Layout Layout
}

// Planner plans the compactions of one table. The zero value is ready to use.
type Planner struct {
	// known holds the bounds that the last call read without finding anything to do, because the next call is likely to need them again.
	known boundsCache
	// examined holds the paths of the large files of merges that need no split.
	examined map[string]bool
}

// Plan returns the next compaction. If the small files are many, or suffice for a full file, it joins some of them. Otherwise it
// splits a large file that mixes new and old keys, or rewrites the files with the highest share of deleted rows, if that share or the
// table's is high. A table that is behind, with changes waiting to be merged, is compacted only when it is urgent. ../DESIGN.md explains
// the policy under "The layout of files".
//
// The thresholds come from DuckDB's time to read ten million rows (../FIGURES.md): a deleted row costs as much as a live one,
// and 25 files cost no more than five.
//
// Files whose paths are skipped are left out.
func (p *Planner) Plan(o *Options, keys *follow.Keys, behind bool, skip func(path string) bool) Plan {
	if p.examined == nil {
		p.examined = map[string]bool{}
	}
	maps.DeleteFunc(p.examined, func(path string, _ bool) bool {
		_, exists := keys.Files.Snap.File(path)
		return !exists
	})

	reader := boundsReader{keys: keys, earlier: p.known}
	c := choice{
		Options:     o,
		files:       slices.DeleteFunc(describe(keys), func(f *file) bool { return skip(f.path) }),
		partitioned: len(keys.Files.Snap.Metadata.PartitionColumns) > 0,
		behind:      behind,
		maxRows:     o.maxJoinedRows(keys.Index),
		readBounds:  reader.read,
		examined:    p.examined,
	}

	plan := c.plan()
	p.known = reader.cache
	if len(plan.Files) > 0 {
		p.known = boundsCache{}
	}
	return plan
}

// maxJoinedRows returns the most rows that one compaction of small files takes. They are fewer if the index does not fit in memory,
// because a compaction holds an entry for each row.
func (o *Options) maxJoinedRows(x *index.Index) int64 {
	if x.LakeBytes() > 0 {
		return o.TargetRows / 4
	}
	return o.TargetRows / 2
}

const (
	// fileCostBytes is about how much data a reader processes in the time that it needs to open one more file.
	fileCostBytes = 512 << 10
	// minFullBytes is the size of a full file in a small table.
	minFullBytes = 4 << 20
	// tinyBytes is the size up to which a file is so cheap to read and to rewrite that it is joined with files of any size and range.
	tinyBytes = 256 << 10
)

// fullBytes returns the size that compaction aims at for the files of a table. A lookup reads a whole file, and a scan pays for opening
// each file. The geometric mean of the table's size and that price makes the two costs equal.
func (o *Options) fullBytes(tableBytes int64) int64 {
	balanced := int64(math.Sqrt(float64(tableBytes) * fileCostBytes))
	return min(max(balanced, minFullBytes), o.StepBytes, o.TargetBytes/2)
}

// choice is the work of choosing one compaction.
type choice struct {
	*Options
	files               []*file
	partitioned, behind bool
	maxRows             int64
	// readBounds sets the bounds of files. That is slow, so it is called only when a join or a split may be due.
	readBounds func([]*file)
	examined   map[string]bool // as in Planner

	full int64 // the size of a full file
}

func (c *choice) plan() Plan {
	if c.SmallFiles < 0 {
		return Plan{}
	}

	c.full = c.fullBytes(bytesOf(c.files))
	if plan := c.joinSmall(); len(plan.Files) > 1 {
		return plan
	}
	if plan := c.splitLarge(); len(plan.Files) > 0 {
		return plan
	}
	return c.dropDeleted()
}

// small reports whether a file is small enough to be joined with others. At least four such files fit into a full one.
func (c *choice) small(f *file) bool { return f.size < c.full/4 && f.live < c.maxRows/4 }

// fill returns which part of a full file the files would fill.
func (c *choice) fill(files []*file) float64 {
	_, live := rowsOf(files)
	return max(float64(bytesOf(files))/float64(c.full), float64(live)/float64(c.maxRows))
}

// joinSmall plans a join of small files, if one is due. Files of different partitions cannot be joined.
func (c *choice) joinSmall() Plan {
	fewest := c.SmallFiles
	if c.behind {
		fewest *= backlogFactor
	}
	if c.partitioned {
		fewest = max(2, fewest/4) // a commit has a file for each partition that it touches
	}

	for _, small := range byPartition(filter(c.files, c.small)) {
		if len(small) < fewest && !c.suffice(small) {
			continue
		}
		if plan := c.joinNeighbors(c.partitionOf(small[0]), fewest); len(plan.Files) > 1 {
			return plan
		}
	}

	return Plan{}
}

// partitionOf returns all files in the partition of a file.
func (c *choice) partitionOf(f *file) []*file {
	return filter(c.files, func(other *file) bool { return other.partition == f.partition })
}

// suffice reports whether some small files are joined however few they are, because they fill a file.
func (c *choice) suffice(small []*file) bool { return !c.behind && c.fill(small) >= 1 }

// joinNeighbors plans a join in one partition, if a group of neighbors fills a file or if the partition has at least fewest small files.
// A file that has no small neighbor does not count.
func (c *choice) joinNeighbors(partition []*file, fewest int) Plan {
	c.readBounds(partition)
	keys := bestAxis(partition)
	groups := c.neighbors(partition, keys)
	count := 1
	for _, group := range groups {
		count += len(group) - 1
	}

	var chosen []*file
	if i := slices.IndexFunc(groups, c.suffice); i >= 0 {
		chosen = groups[i]
	} else if count >= max(2, fewest) {
		chosen = slices.MaxFunc(groups, func(a, b []*file) int { return cmp.Compare(len(a), len(b)) })
	}

	chosen = c.take(chosen, fewest)

	plan := Plan{Files: ordinals(chosen)}
	// A small result is split when it is joined again. Splitting the rows of two files would not lower the number of files.
	if c.fill(chosen) >= 1.0/4 && len(chosen) > 2 {
		plan.Layout.split = splitAxis(chosen, partition, keys)
	}
	return plan
}

// take returns the files of a group that one compaction joins. If the group fills half of a file, those are the leading ones, because
// their rows are then not joined again until the table is several times larger. But the smallest come first if fewest of them are waiting
// behind the leading ones, or they would pile up while a growing table joins files that have just become small.
func (c *choice) take(group []*file, fewest int) []*file {
	leading, smallest := c.fitting(group), c.fitting(similar(group))
	if c.fill(group) < 1.0/2 || len(smallest) >= len(leading)+fewest {
		return smallest
	}
	return leading
}

// splitAxis returns the axis by which the rows of the chosen files are split, or nil if there is nothing to compare them with. It leaves
// out newer scattered files, which cover the range of these rows only until they are split themselves.
func splitAxis(chosen, partition []*file, keys *axis) *axis {
	newest := slices.MaxFunc(chosen, byArrival)
	others := filter(partition, func(f *file) bool {
		return !slices.Contains(chosen, f) && (byArrival(f, newest) < 0 || !keys.scattered(f))
	})
	if len(others) == 0 || keys.column == "" {
		return nil
	}
	return newAxis(others, keys.column)
}

// splitLarge plans the split of a scattered file that a merge has written, and that is too large to be joined. Such files come from a
// backlog or a rebuild. Each is rewritten at most once, and only if it has the newest keys of a table whose keys follow the time.
func (c *choice) splitLarge() Plan {
	if c.behind {
		return Plan{}
	}
	unexamined := filter(c.files, func(f *file) bool {
		return f.merged() && !c.small(f) && f.size <= c.TargetBytes && f.live <= c.maxRows && !c.examined[f.path]
	})

	for _, large := range byPartition(unexamined) {
		partition := c.partitionOf(large[0])
		c.readBounds(partition)
		keys := bestAxis(partition)
		advancing := keys.advancing(partition)
		for _, f := range large {
			// A file that is most of a small partition is scattered without covering much else.
			if advancing[f] && keys.scattered(f) && keys.overlap(keys.spanOf(f)) > 2*f.size {
				if split := splitAxis([]*file{f}, partition, keys); split != nil {
					return Plan{Files: []uint32{f.ordinal}, Layout: Layout{split: split}}
				}
			}
			c.examined[f.path] = true
		}
	}

	return Plan{}
}

// neighbors returns the groups of small files that may be joined. The scattered and the tiny files are one group, in the order of their
// arrival. The others are in the order of their keys, and a large file between them ends a group, because their join would cover it.
func (c *choice) neighbors(partition []*file, keys *axis) (groups [][]*file) {
	var scattered, narrow []*file
	for _, f := range partition {
		if f.size > tinyBytes && !keys.scattered(f) {
			narrow = append(narrow, f)
		} else if c.small(f) {
			scattered = append(scattered, f)
		}
	}

	slices.SortFunc(scattered, byArrival)
	slices.SortFunc(narrow, keys.byRange)
	groups = [][]*file{scattered, nil}
	for _, f := range narrow {
		if last := len(groups) - 1; c.small(f) {
			groups[last] = append(groups[last], f)
		} else {
			groups = append(groups, nil)
		}
	}

	return slices.DeleteFunc(groups, func(group []*file) bool { return len(group) == 0 })
}

// fitting returns the leading files that fit into a full one.
func (c *choice) fitting(files []*file) []*file {
	bytes, rows := int64(0), int64(0)
	for n, f := range files {
		bytes += f.size
		rows += f.live
		if bytes > c.full || rows > c.maxRows {
			return files[:n]
		}
	}
	return files
}

// similar returns the smallest files, in their given order. It ends the selection where the combined size is the highest multiple of the
// largest selected file. Each rewrite thus moves a row into a file that is several times larger, and the number of its rewrites grows only
// with the logarithm of the table's size.
func similar(files []*file) []*file {
	sorted := slices.SortedFunc(slices.Values(files), func(a, b *file) int { return cmp.Compare(a.size, b.size) })
	var total, largest int64
	bestGrowth := 0.0
	for _, f := range sorted {
		total += f.size
		growth := float64(total) / float64(max(1, f.size))
		if growth >= bestGrowth || f.size <= tinyBytes {
			largest = f.size
		}
		bestGrowth = max(bestGrowth, growth)
	}

	return filter(files, func(f *file) bool { return f.size <= largest })
}

// byPartition groups files by their partitions. The largest group comes first.
func byPartition(files []*file) [][]*file {
	by := map[string][]*file{}
	for _, f := range files {
		by[f.partition] = append(by[f.partition], f)
	}
	return slices.SortedFunc(maps.Values(by), func(a, b []*file) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a[0].partition, b[0].partition))
	})
}

// dropDeleted plans a rewrite of the files with the highest share of deleted rows, if one is due. It takes as many as one piece of a
// compaction can read, because each compaction costs a commit. The files stay apart, so that their ranges stay as they are.
func (c *choice) dropDeleted() Plan {
	candidates := filter(c.files, func(f *file) bool {
		return f.live < f.rows && f.rows > 1024 && f.size <= 2*c.TargetBytes && f.rows <= 2*c.TargetRows
	})
	limit := c.DeadShare
	surplus := int64(0) // the deleted rows to drop for the sake of the whole table

	if c.behind {
		limit = 1 - (1-limit)/backlogFactor
	} else if rows, live := rowsOf(c.files); deletedShare(c.files...) >= c.DeadShare/4 {
		// Going a little below the threshold keeps the next merge from reaching it again.
		surplus = rows - live - int64(float64(rows)*c.DeadShare/4*15/16)
	}

	slices.SortStableFunc(candidates, func(a, b *file) int { return cmp.Compare(deletedShare(b), deletedShare(a)) })
	var plan Plan
	bytes, rows := int64(0), int64(0)
	for _, f := range candidates {
		bytes += f.size
		rows += f.live
		due := surplus > 0 || deletedShare(f) >= limit
		fits := bytes <= c.PieceBytes && rows <= c.maxRows
		if !due || (!fits && len(plan.Files) > 0) {
			break
		}
		surplus -= f.rows - f.live
		plan.Files = append(plan.Files, f.ordinal)
	}

	plan.Layout = Layout{Apart: true, pieceBytes: c.full}
	return plan
}
