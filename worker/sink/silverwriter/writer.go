// Package silverwriter adds the records of a topic to its silver tables if the sink has no bronze (bronze.enabled=false).
//
// Each node that reads partitions of the topic has a Writer, which is the bronze.Output of its Appender. For each table, the Writer has a
// silver.Merger in the role of a Contributor, which adds the rows of this node's partitions while other nodes add theirs.
//
// A partition reader collects changes in a buffer (buffer.go). The buffers that are committed together are a chunk, which the Writer
// encodes, uploads and commits as a delivery (delivery.go).
package silverwriter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/draft"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/tableio"
)

// Options configure a Writer. It calls their functions for several tables at the same time.
type Options struct {
	// Config has the settings of the topic.
	Config *config.Sink
	// Deferred has the tables whose rows are made with former settings. The Writer takes no rows for one that has been replaced.
	Deferred deferral.Tables
	// TopicID is Kafka's id of the topic, or "" if the broker does not have ids.
	Topic, TopicID string
	Lake           objstore.Bucket
	// Open opens the Merger of a table, which need not exist.
	Open func(ctx context.Context, path string) (*silver.Merger, error)
	// Mark returns the name of the txn by which the offsets table lists one of several tables.
	Mark func(path string) string
	// Existing returns the paths that the offsets table lists, as far as that is known without a request.
	Existing func() []string
	// List makes the offsets table list one of several tables now.
	List func(ctx context.Context, path string) error
	// Creating is called before the Writer acts on the absence of a table. Its error prevents that.
	Creating func(ctx context.Context, path string) error
	// Merged is called after each merge, Blocked whenever a conflict keeps a table from taking rows, and Unblocked when that has ended.
	Merged    func(ctx context.Context, merge Merge)
	Blocked   func(path string, conflict *gather.Conflict)
	Unblocked func(path string)
	// Refused is called when the records of a chunk must be read again. It may be nil.
	Refused func()
}

// Merge is what one chunk has added to one table.
type Merge struct {
	Path    string
	Result  silver.Result
	Batches []silver.Batch
	// Times are those of the rows that are not in the batches.
	Times []silver.TimeRun
}

// Writer writes the partitions of a topic that this node reads. It is safe for concurrent use.
type Writer struct {
	opts Options
	// only is the path of the topic's table, or empty if its records choose among several.
	only string
	// layouts has a *silver.Layout by the path of its table. The partition readers read it while a commit holds mu.
	layouts sync.Map
	limit   tableLimit
	// hasHurried reports that a buffer has asked for an early commit.
	hasHurried atomic.Bool
	// commits counts those of single tables.
	commits atomic.Int64
	// mu is a lock for the fields below. It is held while it has an element.
	mu chan struct{}
	// tablesMu also guards tables while a delivery merges several at a time. Each table is used by only one of these merges.
	tablesMu sync.Mutex
	tables   map[string]*silverTable
	// obstacle is nil unless a table cannot take rows.
	obstacle *obstacle
	// turn counts the commits.
	turn int64
}

// silverTable is a silver table that the Writer has open.
type silverTable struct {
	*silver.Merger
	// snapshot is its newest known version, or nil if it does not exist. isFresh means that no commit has been tried since it was read.
	snapshot *delta.Snapshot
	isFresh  bool
	// usedIn is the Writer's turn in which it was last used.
	usedIn int64
}

var _ bronze.Output = (*Writer)(nil)

// New returns a Writer, which must be closed. It sends no requests.
func New(opts Options) *Writer {
	return &Writer{
		opts:   opts,
		only:   opts.Config.LeadingTable(opts.Topic),
		limit:  tableLimit{existing: opts.Existing},
		mu:     make(chan struct{}, 1),
		tables: map[string]*silverTable{},
	}
}

// lock takes w.mu, unless ctx ends first. A commit holds it for as long as the lake takes. If a task could not end meanwhile, the node
// would go on without it, and the commit would later pass a fence that was meant for it.
func (w *Writer) lock(ctx context.Context) error {
	select {
	case w.mu <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *Writer) unlock() { <-w.mu }

// Close frees the Mergers. They have nothing to commit.
func (w *Writer) Close() {
	w.mu <- struct{}{}
	defer w.unlock()
	for path := range w.tables {
		w.close(path)
	}
}

func (w *Writer) close(path string) {
	if t := w.opened(path); t != nil {
		t.Discard()
	}
	w.layouts.Delete(path)

	w.tablesMu.Lock()
	defer w.tablesMu.Unlock()
	delete(w.tables, path)
}

// opened returns a table if it is open, or nil.
func (w *Writer) opened(path string) *silverTable {
	w.tablesMu.Lock()
	defer w.tablesMu.Unlock()
	return w.tables[path]
}

// Commits returns a number that rises with the commit of each table. It shows the progress of a delivery to many tables.
func (w *Writer) Commits() int64 { return w.commits.Load() }

func (w *Writer) count(result silver.Result) {
	if result.Committed {
		w.commits.Add(1)
	}
}

// Offsets implements bronze.Output. It returns the next offset of each partition, as stored in the topic's only table. With several tables
// it returns nil, since one of them may be ahead of the others. The topic's offsets table then decides alone.
func (w *Writer) Offsets(ctx context.Context) (map[int32]int64, error) {
	if w.only == "" {
		return nil, nil
	}

	if err := w.lock(ctx); err != nil {
		return nil, err
	}
	defer w.unlock()

	t, err := w.read(ctx, w.only)
	if w.noteObstacle(w.only, err) {
		return w.offsetsWithoutMerger(ctx)
	}
	if err != nil {
		return nil, err
	}
	if t.snapshot == nil {
		return nil, w.opts.Creating(ctx, w.only)
	}
	return w.offsetsIn(t.snapshot)
}

func (w *Writer) offsetsIn(s *delta.Snapshot) (map[int32]int64, error) {
	if rebuildlog.IsPlaceholder(s) { // Its offsets are about to arrive, and starting without them could leave a gap.
		return nil, tableio.Retry(fmt.Errorf("waiting until %s has got the rows that its rebuild has copied", w.only))
	}
	return silver.AppendedOffsets(s)[w.opts.Topic], nil
}

// offsetsWithoutMerger is Offsets for a table that contradicts the settings.
func (w *Writer) offsetsWithoutMerger(ctx context.Context) (map[int32]int64, error) {
	t, err := delta.Open(ctx, w.opts.Lake, w.only)
	if err != nil {
		return nil, err
	}
	return w.offsetsIn(t.Cached())
}

// read returns a table at its newest version, and publishes the layout of that. The caller holds w.mu.
func (w *Writer) read(ctx context.Context, path string) (*silverTable, error) {
	t, err := w.refresh(ctx, path)
	if isOvertaken(err) {
		t, err = w.refresh(ctx, path)
	}
	return t, err
}

// refresh is one attempt of read. After an error the table is closed.
func (w *Writer) refresh(ctx context.Context, path string) (*silverTable, error) {
	t := w.opened(path)
	if t == nil {
		merger, err := w.opts.Open(ctx, path)
		if err != nil {
			return nil, err
		}
		t = &silverTable{Merger: merger}

		w.tablesMu.Lock()
		w.tables[path] = t
		w.tablesMu.Unlock()
	}

	snapshot, err := t.Refresh(ctx)
	if err == nil {
		err = w.opts.Deferred.Check(path, snapshot)
	}
	if err != nil {
		w.close(path)
		return nil, err
	}

	t.snapshot, t.isFresh, t.usedIn = snapshot, true, w.turn
	w.layouts.Store(path, t.Layout(w.opts.Topic))
	return t, nil
}

// layout returns the newest layout of a table, or nil. A layout has what a partition reader must know of the table to encode rows itself.
// Without one, all rows need a merge.
func (w *Writer) layout(path string) *silver.Layout {
	stored, _ := w.layouts.Load(path)
	layout, _ := stored.(*silver.Layout)
	return layout
}

// isOvertaken reports whether an error only means that somebody else has created, replaced, set back or taken over the table. What the
// Merger knows is then out of date, but a new one may succeed.
func isOvertaken(err error) bool {
	causes := []error{silver.ErrFenced, table.ErrReplaced, silver.ErrSetBack, delta.ErrReplaced, delta.ErrTableExists}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// classify marks the errors of a merge that need an operator.
func classify(err error, cfg *config.Sink) error {
	switch {
	case errors.Is(err, draft.ErrPartition):
		property := cfg.WrittenKey("silver.partition.by")
		return tableio.Permanent(fmt.Errorf("%w; change %s, or give the connector another silver.path", err, property))
	case errors.Is(err, silver.ErrConfig):
		return tableio.Permanent(err)
	case isOvertaken(err):
		return tableio.Retry(err)
	}

	return err
}
