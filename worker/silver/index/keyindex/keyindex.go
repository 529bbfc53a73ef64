package keyindex

import (
	"context"
	"log/slog"
	"math"
	"time"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

// Table is the table that an Index describes, as it is at the moment.
type Table interface {
	Files() *table.Files
	Identity() record.Identity
	History() bool
	Sequenced() bool
	// MergeState returns the state that is valid for Files, and where its segments are.
	MergeState() (*mergestate.State, *mergestate.Store)
	// LoadTombs adds the tombstones of st to the memory of x.
	LoadTombs(ctx context.Context, x *index.Index, st *mergestate.State) error
	// Duplicates returns the list of the keys that the table has more than once, to which the Index appends.
	Duplicates() *[]fold.Hash
}

// Options configures an Index.
type Options struct {
	Table  Table
	Folder runs.Folder
	// Limit returns the bytes of memory that the entries and filters may take at the moment. If it is nil, there is no limit.
	Limit func() int64
	// Follower means that another node owns the table. The Index then writes nothing to the lake.
	Follower bool
	// CatchingUp, if not nil, reports whether many more merges are likely to follow at once.
	CatchingUp func() bool
	// DeadShare is the share of deleted rows at which compaction replaces a file, or 0 if that is not known.
	DeadShare float64
	// Progress is called during long work for which the caller waits, with the share of the rows that it has read, or 0. It may be called
	// concurrently.
	Progress func(share float64)
	Log      *slog.Logger
	Now      func() time.Time
}

const (
	// runEntries is the number of uncovered rows and tombstones from which they get a run. It bounds what the next owner has to read.
	runEntries = 1 << 17
	// rowBytes and tombstoneBytes are about the most memory that an entry takes.
	rowBytes, tombstoneBytes = 40, 400
)

// Index is the key index of a table.
type Index struct {
	Rows  *index.Index
	Ended *index.Past

	opt  Options
	lake *lake

	catalog
	jobs []*job
	// loading is the load that is under way or has yet to be taken up, or nil.
	loading *loading
	// filterBytes is the memory of the filters of runs.
	filterBytes int64
	// expected are the files of a compaction that is about to commit.
	expected map[runs.SourceID]bool
	// retryAt is when jobs may start again after a failure, and evictedAt when memory was last too small.
	retryAt, evictedAt time.Time
	// leastBytes is the memory that Rest has left in use beyond the limit, or 0.
	leastBytes int64
}

// New returns an empty Index. The caller must close it.
func New(o Options) *Index {
	k := &Index{opt: o, rejected: map[string]bool{}, unchecked: map[string]bool{}}
	k.Reset()
	return k
}

// Reset replaces Rows and Ended by empty ones. The runs stay, since they do not depend on a version.
func (k *Index) Reset() {
	k.cancelLoad()
	k.Rows, k.Ended = index.New(-1), index.NewPast()
	k.lake = newLake(k.Rows, k.Ended)
	k.lake.table, k.lake.progress = k.opt.Table, k.opt.Progress
	k.holdFiltersIn(0)
	k.Unexpect()
}

// Options returns the options of an Index that is not stopped.
func (k *Index) Options() Options { return k.opt }

// Resume makes an Index that was stopped go on with other options.
func (k *Index) Resume(o Options) {
	k.opt = o
	k.lake.table, k.lake.progress = o.Table, o.Progress
	k.retryAt = time.Time{}
}

// Stop ends the background jobs, and forgets the options, which refer to a Merger.
func (k *Index) Stop() {
	k.cancelJobs()
	k.holdFiltersIn(0)
	k.expected = nil
	k.Resume(Options{})
	k.lake.forgetLookups()
}

// Close stops the Index, and deletes its local copies of runs.
func (k *Index) Close() {
	k.Stop()
	k.dropRuns(func(*run) bool { return true })
}

// Distrust rejects all runs that the table has so far, because the index was found to be wrong. Build must follow.
func (k *Index) Distrust() {
	k.cancelJobs()
	k.dropRuns(func(*run) bool { return true })
	k.distrusts = true
}

// MemoryBytes returns the approximate memory use of the entries, including those that are being loaded, and of the filters.
func (k *Index) MemoryBytes() int64 {
	n := k.Rows.MemoryBytes() + k.Ended.MemoryBytes() + k.filterBytes
	if k.loading != nil {
		n += k.loading.bytes
	}
	return n
}

// DiskBytes returns the size of the local copies of runs.
func (k *Index) DiskBytes() (n int64) {
	for _, r := range k.runs {
		n += r.LocalBytes()
	}
	return n
}

// HasCold reports whether lookups may need runs. k may be nil.
func (k *Index) HasCold() bool { return k != nil && k.lake.attached }

// Active reports whether Tend may have work although the table has not changed.
func (k *Index) Active() bool {
	return len(k.runs)+len(k.jobs) > 0 || k.loading != nil || k.dirty || !k.sweepAt.IsZero() || !k.retryAt.IsZero()
}

// Cold reports whether the entries of a file are not in memory.
func (k *Index) Cold(file uint32) bool { return k.lake.files[file] }

// Use makes lookups read with ctx, until the result is called or the Index is reset.
func (k *Index) Use(ctx context.Context) (done func()) {
	l, before := k.lake, k.lake.ctx
	l.ctx = ctx
	return func() { l.ctx = before }
}

// listsOnlyFiles reports whether the Index has neither entries nor runs.
func (k *Index) listsOnlyFiles() bool { return k.opt.Table.Identity().Unindexed }

func (k *Index) limit() int64 {
	if k.opt.Limit == nil {
		return math.MaxInt64
	}
	return k.opt.Limit()
}

func (k *Index) over() bool { return k.MemoryBytes() > k.limit() }

// Threshold returns the number of uncovered entries from which they get a run. They take at most half of the memory.
func (k *Index) Threshold() int64 { return max(min(runEntries, k.limit()/rowBytes/2), 1) }

// coverFrom is like Threshold, but higher while the table catches up. Many files of a backlog are replaced before they need a run, and the
// larger runs of a first copy are joined less often.
func (k *Index) coverFrom() int64 {
	if k.opt.CatchingUp != nil && k.opt.CatchingUp() {
		return max(k.Threshold(), k.mostUncovered()/4*3)
	}
	return k.Threshold()
}

// mostUncovered returns the number of uncovered entries above which the caller waits for their run.
func (k *Index) mostUncovered() int64 {
	return min(4*runEntries, max(k.limit()-k.filterBytes, 0)/rowBytes)
}
