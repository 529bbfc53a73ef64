package publisher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/memshare"
)

// This file drives the entries that list copies of their tables' files (catalog.storage=catalog).

// errWithheld means that a table is not published, because that would copy or show records which no mask covers.
var errWithheld = errors.New("bronze and dead letters are published here only with catalog.bronze=true")

// admit implements export.Destination.Admit for the tables of an attempt.
func (w *worker) admit(ctx context.Context, a *attempt, p *export.Publication) error {
	target := a.drafts[slices.IndexFunc(a.drafts, func(d *draft) bool { return p == &d.Publication })].target
	copies := p.CopiesAt != "" || (p.Copies && !p.InLake)
	if (copies || !p.InLake) && !w.CopiesBronze {
		if err := w.withholdBronze(ctx, p.Path, target, copies || target.HidesColumns); err != nil {
			return err
		}
	}
	if err := w.Admit(ctx, target, p.CopiesAt); err != nil {
		return err
	}

	if p.CopiesAt == "" {
		return nil
	}
	if err := recordOf(p).Save(ctx, w.to.Lake); err != nil {
		return fmt.Errorf("record the location of its copies for erasures: %w", err)
	}
	return nil
}

func recordOf(p *export.Publication) copied.Record {
	return copied.Record{Table: p.Path, Entry: p.Name.String(), Location: p.CopiesAt, Publication: p.Digest}
}

// withholdBronze returns errWithheld for bronze and dead letters: for all, or else for orphaned ones. If no connector is known to write a
// table, a property identifies them.
func (w *worker) withholdBronze(ctx context.Context, path string, target Target, all bool) error {
	if target.Bronze && all {
		return errWithheld
	}
	if target.Connector != "" {
		return nil
	}

	t, err := w.to.Open(ctx, path)
	if errors.Is(err, delta.ErrNotTable) { // Its copies are about to be deleted.
		return nil
	}
	if err != nil {
		return err
	}

	_, hasRecords := t.Cached().Property(delta.PropAppendOnly)
	if hasRecords && (all || (w.IsOrphaned != nil && w.IsOrphaned(t.Cached()))) {
		return errWithheld
	}
	return nil
}

// copying is the run of a table's backlog.
type copying struct {
	*export.Backlog
	began time.Time
	stop  context.CancelFunc // nil: it has ended
}

func (t *table) isCopying() bool { return t.copying.stop != nil }

func (t *table) stopCopying() {
	if t.isCopying() {
		t.copying.stop()
	}
}

// startCopying runs the backlog of a table, if it has a new one. The table is published as soon as that has ended.
func (w *worker) startCopying(ctx context.Context, t *table) {
	backlog := t.Backlog
	if backlog == nil || backlog == t.copying.Backlog || w.tables[t.Path] != t {
		return
	}

	uploads := w.lanes.backlogs
	if backlog.IsFirst() {
		uploads = w.lanes.firstCopies
	}

	var writes atomic.Int64
	ctx, stop := context.WithCancel(context.WithValue(context.WithValue(ctx, meterKey{}, &writes), laneKey{}, uploads))
	t.copying = copying{backlog, time.Now(), stop}

	w.beside(func() error { return backlog.Run(ctx) }, func(err error) {
		defer stop()
		if t.copying.Backlog == backlog {
			t.copying.stop = nil
		}
		if backlog.IsFirst() { // A debt would delay the other tables.
			w.Spent(t.target.Connector, writes.Load())
		} else {
			w.pay(t.target, writes.Load())
		}

		if err != nil && ctx.Err() == nil {
			w.recordFailure(t, err)
		} else {
			t.urgent = true
		}
	})
}

// reportRecopies reports a platform whose maintenance makes Sluice copy files again, or is undone more than once.
func (w *worker) reportRecopies(t *table) {
	if t.Recopied == 0 && !t.UndidCompaction {
		return
	}

	if t.Recopied > 0 || t.hasUndoneMaintenance {
		w.Raise(t.target, recopied(t))
	}
	t.hasUndoneMaintenance = true
}

// disableCompaction keeps the platform from compacting a new entry. Unless that succeeds or is refused, the next attempt tries again.
func (w *worker) disableCompaction(ctx context.Context, d *draft) {
	err := w.to.Catalog.DisableCompaction(ctx, d.Name)
	d.NeedsCompactionOff = err != nil && !catalog.Refuses(err)
	if err != nil {
		w.Log.Warn("the compaction of S3 Tables could not be turned off", "table", d.Name.String(), "error", err, "fix", d.compactionCommand())
	}
}

const (
	// uploadBytes is the memory that the copying of one file takes: what it has read, and one part of the upload.
	uploadBytes = 12 << 20
	maxUploads  = 8
)

// lane limits the files that are copied at once. They take turns, so a small table passes a large one.
type lane chan struct{}

// laneKey is the key of the context value with the lane of a backlog.
type laneKey struct{}

// lanes keep large copies from delaying the few files of a usual publication.
type lanes struct{ publications, backlogs, firstCopies lane }

func newLanes(memoryLimit int64) lanes {
	uploads := min(max(memshare.Uploads.Of(memoryLimit)/uploadBytes, 1), maxUploads)
	return lanes{make(lane, 2*uploads), make(lane, uploads), make(lane, uploads)}
}

// copyStorage is the location of an entry with copies.
type copyStorage struct {
	metered
	defaultLane lane
}

// Create implements objstore.Bucket. It waits for a place in the lane.
func (b copyStorage) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	uploads, ok := ctx.Value(laneKey{}).(lane)
	if !ok {
		uploads = b.defaultLane
	}

	select {
	case uploads <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	leave := sync.OnceFunc(func() { <-uploads })
	out, err := b.metered.Create(ctx, key)
	if err != nil {
		leave()
		return nil, err
	}
	return upload{out, leave}, nil
}

var _ objstore.Bucket = copyStorage{}

type upload struct {
	io.WriteCloser
	leave func()
}

// Close implements io.Closer.
func (u upload) Close() error {
	defer u.leave()
	return u.WriteCloser.Close()
}
