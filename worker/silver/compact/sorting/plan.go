package sorting

import (
	"cmp"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/sys/delay"
)

// A slot is usually sorted once its time has ended and rows have stopped arriving.

const (
	// periodRunBytes and windowRunBytes are the size of the files that are sorted together. A run may be half as large again.
	periodRunBytes, windowRunBytes = 2 << 30, 128 << 20
	// worthwhileRows is the number of rows from which a part of a window is sorted on its own.
	worthwhileRows = 100_000
	// A sorted slot is sorted again when it has one late row for each lateShare sorted ones.
	lateShare = 10
	// deadShare is the share of deleted rows at which a sorted file is rewritten without them.
	deadShare = 0.3

	// The last rows of a slot are expected within shortGrace after its end. If the table has had no commit since, as under a cost limit,
	// they may take until longGrace.
	shortGrace, longGrace = time.Minute, 15 * time.Minute
	// A slot is sorted when hardly any rows have arrived for minQuiet, or for openQuiet if it has not ended.
	minQuiet, openQuiet = 10 * time.Second, time.Minute

	// Small runs with the same end share a commit, up to these limits.
	jobRuns, jobBytes = 64, 16 << 20
)

// Plan says what is to be sorted in one version of a table, at one moment.
type Plan struct {
	// Runs are those of the next job. The rows of each are sorted together. Its files are in the order of their arrival.
	Runs [][]*delta.Add
	// Sorted has the paths of the sorted files, and Waiting those of the files that soon will be. Ordinary compaction leaves them alone.
	Sorted, Waiting map[string]bool
	// NextAt is when the plan changes without a commit, or zero.
	NextAt time.Time
	// SortedRows counts the rows in sorted files, and DueRows the unsorted ones that are due. HasMore means that those need further jobs.
	SortedRows, DueRows int64
	HasMore             bool
}

// Planner plans the sorting of one table. The zero value is ready to use.
type Planner struct {
	// known has the files of the last plan, so that their statistics are parsed only once.
	known map[*delta.Add]*file
	// halvings counts the calls of Shrink.
	halvings int
}

// Shrink halves the size of later runs, after one has not fitted on the disk.
func (p *Planner) Shrink() { p.halvings = min(p.halvings+1, 6) }

// group has the files of a slot.
type group struct {
	slot
	sorted, unsorted []*file
}

// planning is the work of making one Plan.
type planning struct {
	Plan
	now time.Time
	// lastWrite is when the newest file of the table was written.
	lastWrite time.Time
	quiet     time.Duration
	halvings  int
	due       [][]*file
}

// Plan returns the plan for a version that has an order.
func (p *Planner) Plan(s *delta.Snapshot, cfg *config.Sink, now time.Time) (Plan, error) {
	d, err := newDescriber(s, cfg)
	if err != nil {
		return Plan{}, err
	}

	files := make([]*file, 0, s.NumFiles())
	known := make(map[*delta.Add]*file, s.NumFiles())
	for add := range s.Files() {
		f := p.known[add]
		if f == nil {
			f = d.describe(add)
		}
		known[add] = f
		files = append(files, f)
	}

	p.known = known

	work := planning{now: now, quiet: max(minQuiet, 2*cfg.CommitInterval), halvings: p.halvings}
	return work.plan(files, sortorder.Of(s.Metadata.Configuration).Fingerprint()), nil
}

// plan makes the Plan for some files. A file is sorted if its tag has the fingerprint of the table's present order.
func (p *planning) plan(files []*file, fingerprint string) Plan {
	p.Sorted, p.Waiting = map[string]bool{}, map[string]bool{}
	groups := map[slot]*group{}
	for _, f := range files {
		g := groups[f.slot]
		if g == nil {
			g = &group{slot: f.slot}
			groups[f.slot] = g
		}

		p.lastWrite = delay.Later(p.lastWrite, f.written())
		if f.Tags[sortorder.Tag] == fingerprint {
			g.sorted = append(g.sorted, f)
			p.Sorted[f.Path] = true
			p.SortedRows += f.live
		} else {
			g.unsorted = append(g.unsorted, f)
		}
	}

	for _, g := range groups {
		slices.SortFunc(g.unsorted, byArrival)
		if p.isDue(g) {
			p.DueRows += liveRowsOf(g.unsorted)
			p.due = append(p.due, p.firstRun(g))
		} else if i := slices.IndexFunc(g.sorted, isWorn); i >= 0 {
			p.due = append(p.due, g.sorted[i:i+1])
		}
	}

	p.chooseJob()
	return p.Plan
}

// isDue reports whether the unsorted files of a group are to be sorted now. It also notes them as waiting if that is about to happen.
func (p *planning) isDue(g *group) bool {
	if len(g.unsorted) == 0 {
		return false
	}

	isFull := !g.isPeriod && bytesOf(g.unsorted) >= p.runBytes(g)
	if !isFull && !p.hasCome(g.end) {
		return !g.isPeriod && liveRowsOf(g.unsorted) >= worthwhileRows && p.hasCome(lastBusy(g.unsorted).Add(max(p.quiet, openQuiet)))
	}
	if !p.hasEnough(g) {
		return false
	}

	for _, f := range g.unsorted {
		p.Waiting[f.Path] = true
	}

	complete := g.end.Add(shortGrace)
	if p.lastWrite.Before(complete) {
		complete = g.end.Add(longGrace)
	}
	return isFull || p.hasCome(delay.Later(complete, lastBusy(g.unsorted).Add(p.quiet)))
}

// hasCome reports whether a time has come. Otherwise it notes that the plan changes then.
func (p *planning) hasCome(t time.Time) bool {
	if !p.now.Before(t) {
		return true
	}

	if p.NextAt.IsZero() || t.Before(p.NextAt) {
		p.NextAt = t
	}
	return false
}

// hasEnough reports whether a group has enough unsorted rows, compared with its sorted ones.
func (p *planning) hasEnough(g *group) bool {
	unsorted := liveRowsOf(g.unsorted)
	if unsorted*lateShare >= liveRowsOf(g.sorted) || bytesOf(g.unsorted) >= p.runBytes(g)/4 {
		return true
	}

	wasPunctual := g.unsorted[0].written().Before(g.end) // It is the rest of a window that was sorted in parts.
	return !g.isPeriod && (wasPunctual || unsorted >= worthwhileRows)
}

// lastBusy returns the time since which less than a tenth of the rows in some files have arrived. While a backlog is loaded into a
// finished period, that is the present. A trickle of late rows does not move it, so it cannot put off the sort forever.
func lastBusy(files []*file) time.Time {
	all, recent := liveRowsOf(files), int64(0)
	for _, f := range slices.Backward(files) {
		recent += f.live
		if recent*lateShare >= all {
			return f.written()
		}
	}
	return time.Time{}
}

func (p *planning) runBytes(g *group) int64 {
	if g.isPeriod {
		return periodRunBytes >> p.halvings
	}
	return windowRunBytes >> p.halvings
}

// firstRun returns the files of a due group that are sorted next. A period or a small window is sorted as a whole if it fits. Otherwise
// the unsorted files are divided into equal runs, because a small rest would count as late rows.
func (p *planning) firstRun(g *group) []*file {
	all := slices.Concat(g.sorted, g.unsorted)
	if (g.isPeriod || liveRowsOf(g.sorted) < worthwhileRows) && bytesOf(all) <= p.runBytes(g) {
		slices.SortFunc(all, byArrival)
		return all
	}

	total := bytesOf(g.unsorted)
	runs := (total + p.runBytes(g)/2) / p.runBytes(g)
	if runs <= 1 {
		return g.unsorted
	}

	p.HasMore = true
	n := 0
	for bytes := int64(0); bytes < total/runs; n++ {
		bytes += g.unsorted[n].Size
	}
	return g.unsorted[:n]
}

// chooseJob sets Runs to the newest of the due runs.
func (p *planning) chooseJob() {
	slices.SortFunc(p.due, func(a, b []*file) int { return cmp.Or(b[0].slot.end.Compare(a[0].slot.end), byArrival(b[0], a[0])) })

	var bytes int64
	for i, run := range p.due {
		bytes += bytesOf(run)
		if i > 0 && (i == jobRuns || bytes > jobBytes || !run[0].slot.end.Equal(p.due[0][0].slot.end)) {
			p.HasMore = true
			return
		}

		var adds []*delta.Add
		for _, f := range run {
			adds = append(adds, f.Add)
		}
		p.Runs = append(p.Runs, adds)
	}
}

// isWorn reports whether so many rows of a file are deleted, and so no longer live, that it should be rewritten.
func isWorn(f *file) bool {
	return f.live < f.rows && float64(f.rows-f.live) >= deadShare*float64(f.rows)
}

func byArrival(a, b *file) int {
	return cmp.Or(cmp.Compare(a.ModificationTime, b.ModificationTime), cmp.Compare(a.Path, b.Path))
}

func divideUp(a, b int64) int64 { return (a + b - 1) / b }
