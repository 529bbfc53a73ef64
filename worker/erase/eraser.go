package erase

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Node is what an Eraser needs of its node.
type Node interface {
	// Lakes returns the lake of the node and those of all connectors, as far as they can be read.
	Lakes(ctx context.Context) []objstore.Bucket
	// Writers returns the connectors that write to a lake, as the cluster has agreed on them now.
	Writers(ctx context.Context, lake objstore.Bucket) ([]cluster.Connector, error)
	// Reading returns the configuration by which the events of a silver table are read, and a decoder for it.
	Reading(s *delta.Snapshot) (*config.Sink, connectors.Decoder, error)
}

// Options configure an Eraser.
type Options struct {
	Node    Node
	NodeID  string
	Cluster class.Cluster
	Log     *slog.Logger
	// Formats has the decoders with which records are edited.
	Formats *cdc.Registry
	// FormerOwners waits until nodes that are cut off have stopped their tasks, and returns the fence against them. It may be nil.
	FormerOwners func(context.Context) (cluster.Fence, error)
	// UnreachableReaders returns the connectors that read one of some topics into a lake that cannot be read now. It may be nil.
	UnreachableReaders func(ctx context.Context, topics []string) []string
	// Publish updates a table in the user's Iceberg catalog, and does not wait long for that. It may be nil.
	Publish func(ctx context.Context, lake objstore.Bucket, path string)
	// Purge asks for the old copies of a table in a catalog's storage to be deleted, and returns how far that is. It may be nil.
	Purge func(context.Context, copied.Purge) copied.Outcome
	// TempDir is a directory for copies of key indexes while they are rewritten. It may be empty.
	TempDir string
	// Crash is called between the steps, for the kill test. It may be nil.
	Crash func(phase string)
}

// Eraser carries out the erasures that are stored in the lakes, one at a time. It is safe for concurrent use.
type Eraser struct {
	Options
	wake chan struct{}
	// tidied is when tables were last tidied, by their URLs. It belongs to Run.
	tidied map[string]time.Time
	// waiting has the erasures about which this node has raised a notice, by their ids. It belongs to Run.
	waiting map[string]*job
	// rechecks has the cleaned tables that may still get late writes. It belongs to Run.
	rechecks map[string]*recheck
	// maxComparedRows limits the rows of one table that are kept in memory to look for them in another.
	maxComparedRows int
}

// New returns an Eraser.
func New(o Options) *Eraser {
	if o.Crash == nil {
		o.Crash = func(string) {}
	}

	return &Eraser{
		Options:         o,
		wake:            make(chan struct{}, 1),
		tidied:          map[string]time.Time{},
		waiting:         map[string]*job{},
		rechecks:        map[string]*recheck{},
		maxComparedRows: 1 << 20,
	}
}

const (
	// lookEvery is the interval in which a node looks for erasures that other nodes have left, and retryEvery the one in which it tries
	// those that wait.
	lookEvery  = time.Minute
	retryEvery = 3 * time.Second
	// tidyEvery is the least time between two tidyings of a table, which an event store may request with every erasure.
	tidyEvery = 30 * time.Second
	// reportEvery is the interval in which a receipt is written. One that is older than abandonedAfter is nobody's.
	reportEvery    = time.Second
	abandonedAfter = 30 * time.Second
)

// CountRows returns how many rows of a silver table show one of some keys, or have it in their records.
func (e *Eraser) CountRows(ctx context.Context, s *delta.Snapshot, keys []map[string]string) (int, error) {
	table, _, err := e.openKeys(ctx, s)
	if err != nil {
		return 0, err
	}

	shown, stored := map[fold.Hash]bool{}, map[fold.Hash]bool{}
	for i, key := range keys {
		h, err := table.Parse(key)
		if err != nil {
			return 0, class.Invalidf("key %d of %d: %w", i+1, len(keys), err)
		}
		shown[h], stored[table.Stored(h)] = true, true
	}

	places := map[*delta.Add][]int64{}
	err = admin.EachOrigin(ctx, s, nil, func(f *delta.Add, at int64, o admin.Origin) {
		if shown[o.Shown] || stored[o.Key] {
			places[f] = append(places[f], at)
		}
	})
	if err != nil {
		return 0, err
	}
	return countVisible(ctx, s.Table(), places)
}

// Request stores the order to erase rows of a silver table, which Run then carries out. Each key has the text of each key column. by
// names the caller. An error that wraps cluster.ErrInvalid is the caller's.
func (e *Eraser) Request(ctx context.Context, s *delta.Snapshot, keys []map[string]string, by string) (*Receipt, error) {
	t := s.Table()
	table, _, err := e.openKeys(ctx, s)
	if err != nil {
		return nil, err
	}
	if len(table.Columns()) == 0 {
		return nil, class.Invalidf("%s has no key, so its events cannot be attributed to a row: select them with --where COLUMN=VALUE, or "+
			"set silver.keys to the columns that identify a row, and run sluice table rebuild first", t.Path())
	}

	o := &order{}
	for i, key := range keys {
		h, err := table.Parse(key)
		if err != nil {
			return nil, class.Invalidf("key %d of %d: %w; nothing was erased", i+1, len(keys), err)
		}
		o.Keys = append(o.Keys, h)
	}

	distinct := len(slices.Compact(slices.SortedFunc(slices.Values(o.Keys), fold.ByHash)))
	writer, _, err := silver.MergedVersions(s)
	if err != nil {
		return nil, err
	}

	o.Receipt = Receipt{Table: t.Path(), Connector: writer, By: by, Keys: distinct}
	if err := o.place(ctx, t.Bucket()); err != nil {
		return nil, err
	}
	e.Wake()
	return &o.Receipt, nil
}

// RequestTidy stores the order to remove what is deleted or replaced in a silver table from its files and versions, and from those of the
// gold tables that read it. An order that has not begun yet serves for both.
func RequestTidy(ctx context.Context, lake objstore.Bucket, connector, table string) error {
	due, err := ids(ctx, lake, orderFolder)
	if err != nil {
		return err
	}
	for _, id := range due {
		if r, err := get[Receipt](ctx, lake, receiptFolder, id); err == nil && r.Table == table && r.tidies() && r.Node == "" {
			return nil
		}
	}

	o := &order{Receipt: Receipt{Table: table, Connector: connector}}
	return o.place(ctx, lake)
}

// place stores a new order and its receipt.
func (o *order) place(ctx context.Context, lake objstore.Bucket) error {
	now, r := time.Now().UTC(), &o.Receipt
	o.Version = formatVersion
	if !r.byKey() && !r.tidies() {
		o.Version = unkeyedVersion
	}

	r.Version = formatVersion
	r.ID = newID(now)
	r.State = Running
	r.Requested = now
	r.Updated = now
	r.Step = "waiting for its turn"
	r.Tables = []Cleaned{}
	r.NotReached = []string{}
	if err := put(ctx, lake, orderFolder, r.ID, o); err != nil {
		return err
	}
	return putFirstReceipt(ctx, lake, r)
}

// Wake makes Run look for erasures now.
func (e *Eraser) Wake() { delay.Wake(e.wake) }

// Run carries out erasures until ctx ends, also those that were interrupted.
func (e *Eraser) Run(ctx context.Context) {
	for {
		pause := lookEvery
		for _, lake := range e.Node.Lakes(ctx) {
			left, err := e.runDue(ctx, lake)
			if err != nil && ctx.Err() == nil && !errors.Is(err, objstore.ErrPermission) {
				e.Log.Warn("cannot check for pending erasures; trying again", "lake", lake.URL(), "error", err)
			}
			if left {
				pause = retryEvery
			}
		}

		untilRecheck := e.runRechecks(ctx)
		timer := time.NewTimer(min(pause, untilRecheck))
		select {
		case <-e.wake:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		timer.Stop()
	}
}

// runDue works on the erasures of a lake, unless another node does, and reports whether some are left.
func (e *Eraser) runDue(ctx context.Context, lake objstore.Bucket) (left bool, err error) {
	due, err := ids(ctx, lake, orderFolder)
	if err != nil {
		return false, err
	}

	e.clearEnded(lake, due)
	var jobs []*job
	for _, id := range due {
		r, err := get[Receipt](ctx, lake, receiptFolder, id)
		if errors.Is(err, objstore.ErrNotFound) { // the node that took the request has not got so far
			var o *order
			o, err = get[order](ctx, lake, orderFolder, id)
			if err == nil {
				r = &o.Receipt
			}
		}

		if err != nil {
			return true, err
		}
		if r.Node != "" && r.Node != e.NodeID && time.Since(r.Updated) < abandonedAfter {
			return true, nil
		}
		jobs = append(jobs, &job{Eraser: e, lake: lake, id: id, receipt: *r})
	}

	for _, j := range jobs {
		tidies, table := j.receipt.tidies(), lake.URL()+"/"+j.receipt.Table
		if (tidies && time.Since(e.tidied[table]) < tidyEvery) || !j.attempt(ctx) {
			left = true
		} else if tidies {
			e.tidied[table] = time.Now()
		}
	}
	return left, nil
}

// clearEnded clears the notices that this node has raised about erasures which another node has ended since.
func (e *Eraser) clearEnded(lake objstore.Bucket, due []string) {
	for id, j := range e.waiting {
		if j.lake.URL() == lake.URL() && !slices.Contains(due, id) {
			j.notify(nil)
		}
	}
}

// job is one attempt at an erasure.
type job struct {
	*Eraser
	lake  objstore.Bucket
	id    string
	order *order
	// letters is the table of dead letters, to which any task may write. It is nil if there is none.
	letters *delta.Table
	scope   *scope

	mu      sync.Mutex
	receipt Receipt
	saving  sync.Mutex // keeps an older receipt from overtaking a newer one
}

// refusal is the reason why an erasure cannot be done.
type refusal struct{ error }

// attempt works on an erasure until it has ended or must wait, and reports whether it has ended.
func (j *job) attempt(ctx context.Context) bool {
	var err error
	problem := j.receipt.Problem

	if !j.receipt.ended() {
		err = class.Beside(ctx, j.runAndFindOriginals, j.report)
		j.scope = nil // Rechecks keep the job in memory, but do not need the tables of the lake.
		if ctx.Err() != nil {
			return false
		}

		j.update(func(r *Receipt) {
			r.State = Done
			r.Problem = ""
			r.Step = ""
			r.Done = 0
			r.Total = 0

			if _, refused := errors.AsType[refusal](err); refused {
				r.State = Refused
				r.Problem = err.Error()
				err = nil
			} else if err != nil {
				r.State, r.Problem = Waiting, err.Error()
			} else if f := j.order.Found; f != nil {
				r.addRemainders(f)
			}
		})

		// These come first, since an erasure whose receipt has ended is not looked at again.
		if failure := j.completeEarlier(ctx); failure != nil {
			err = fmt.Errorf("update the receipts of earlier erasures: %w", failure)
			j.update(func(r *Receipt) { r.State, r.Problem = Waiting, err.Error() })
		}
		j.reportRemainders()

		err = errors.Join(err, j.save(ctx))
	}

	if err == nil {
		j.notify(nil)
		if err = j.lake.Delete(ctx, orderFolder+j.id+".json"); err == nil {
			j.Log.Info("an erasure has ended", "erasure", j.id, "table", j.receipt.Table, "state", j.receipt.State)
			text := "The erasure " + j.id + " in {tables} ended as " + j.receipt.State
			activity.Report(ctx, j.receipt.Connector, activity.New(activity.Erasure, text, j.receipt.Table))
			return true
		}
	}

	if err.Error() != problem {
		_, defect := errors.AsType[*guard.PanicError](err)
		j.Log.Warn("an erasure is not finished; trying again", "erasure", j.id, "table", j.receipt.Table, "error", err, "defect", defect)
	}
	j.notify(err)
	return false
}

// blocked is the error of an erasure that waits for an operator.
type blocked struct{ text, repair string }

func (b blocked) Error() string { return b.text + ": " + b.repair }

// notify raises the notice of an erasure that waits, or clears it.
func (j *job) notify(problem error) {
	delete(j.waiting, j.id)
	if problem != nil {
		j.waiting[j.id] = j
	}
	c, err := j.Cluster.Connector(j.receipt.Connector)
	if err != nil {
		return // the receipt is all that is left
	}

	reporter, key := j.Cluster.Reporter(c.Name, c.Version), notice.Key{Kind: "erasure-waits", Table: j.receipt.Table, Subject: j.id}
	if problem == nil {
		reporter.Clear(key)
		return
	}

	why, repair := "The last attempt has failed", notice.Command("sluice", "table", "erasures", j.id)
	if b, ok := errors.AsType[blocked](problem); ok {
		why, repair = "It is waiting because "+b.text, b.repair
	}

	reporter.Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Repair:   repair,
		Text:     fmt.Sprintf("The erasure %s is not finished, so files may still contain the values. %s.", j.id, why),
	})
}

func (j *job) update(f func(*Receipt)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f(&j.receipt)
}

// step names the work that begins.
func (j *job) step(format string, args ...any) {
	j.update(func(r *Receipt) { r.Step, r.Done, r.Total = fmt.Sprintf(format, args...), 0, 0 })
}

// progress reports how far the step is. An erasure that gets further does not wait any more.
func (j *job) progress(done, total int64) {
	j.update(func(r *Receipt) {
		r.Done = done
		r.Total = total
		r.State = Running
		r.Problem = ""
	})
}

// subject returns the word for what is erased.
func (r *Receipt) subject() string {
	if r.Column != "" {
		return "values"
	}
	return "rows"
}

func (r *Receipt) ended() bool { return r.State == Done || r.State == Refused || r.State == Incomplete }

// save writes the receipt, unless another process has ended the erasure. That deletes the order, so nobody would end it again. A mirror and
// the node that adopts it both work on an erasure if they have the same ID.
func (j *job) save(ctx context.Context) error {
	j.saving.Lock()
	defer j.saving.Unlock()

	if stored, err := get[Receipt](ctx, j.lake, receiptFolder, j.id); err == nil && stored.ended() {
		return nil
	}
	var now Receipt
	j.update(func(r *Receipt) {
		r.Node, r.Updated = j.NodeID, time.Now().UTC()
		now = *r
	})
	return put(ctx, j.lake, receiptFolder, j.id, now)
}

// report writes the receipt in intervals until ctx ends, which also tells other nodes that this one is at work.
func (j *job) report(ctx context.Context) error {
	for delay.Sleep(ctx, reportEvery) {
		// A write that is cancelled could still arrive, after the last one.
		write, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonedAfter)
		_ = j.save(write) // the work fails, too, if the store does
		cancel()
	}
	return nil
}
