package bronze

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// Operations of the commits that begin and end the work for a reset.
const (
	opBeginRefetch = "BEGIN REFETCH"
	opEndRefetch   = "END REFETCH"
)

// compressEvery is the number of offsets after which their ranges are compressed.
const compressEvery = 1 << 20

// Refetch carries out the reset of a partition: it stores the records below the partition's progress that the table has never had.
// The partition reader calls Begin, then Add for as long as Next returns an offset, and then End. Afterwards, and after ErrReseek, it calls
// Partition.Reseek. All offsets include Partition.Base.
//
// The table's rows show which records it has. They are read in the same version as the reset's cursor, and each commit moves that cursor
// (D2), so no record is stored twice, however many owners try.
type Refetch struct {
	p     *Partition
	table *delta.Table
	reset reset // with the cursor as it is committed
	// held has the offsets of the partition's rows, and missing all others from base up to end, which is the progress.
	held, missing *roaring64.Bitmap
	base, end     int64
	expired       int64 // retention has deleted the rows below it
	next          int64 // all records below it were examined
	holeEnd       int64 // the end of the missing offsets that the Partition is filling; 0 before the first
}

// IsBeingReset reports whether the partition had a pending reset when its progress was read.
func (p *Partition) IsBeingReset() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.progress.beingReset
}

// OpenRefetch finds the offsets that the table lacks, and calls moved regularly while it reads them. Nothing may have been added to the
// partition since its progress was read. The error is ErrReseek if the reset is no longer pending.
func (p *Partition) OpenRefetch(ctx context.Context, moved func()) (*Refetch, error) {
	o := &p.appender.opts
	t, err := o.Tables.Open(ctx, o.Bucket, o.Path)
	if err != nil {
		return nil, err
	}
	s, err := t.Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	progress, err := ProgressOf(s, o.Connector, o.Topic, o.TopicID, p.id)
	if err != nil {
		return nil, err
	}
	pending := pendingResets(s, o.Topic)[p.id]
	if pending == nil || progress.Base != p.Base() {
		return nil, ErrReseek
	}

	r := &Refetch{
		p:       p,
		table:   t,
		reset:   *pending,
		base:    progress.Base,
		end:     max(progress.Next, progress.Base),
		expired: Begins(s, o.Topic)[p.id],
	}

	r.held, err = heldOffsets(ctx, s, TopicPartition{o.Topic, p.id}, moved)
	if err != nil {
		// A compaction or an erasure may have replaced a file since.
		return nil, tableio.Retry(fmt.Errorf("read the offsets in %s: %w", t.URL(), err))
	}
	r.missing = roaring64.New()
	r.missing.AddRange(uint64(r.base), uint64(r.end))
	r.missing.AndNot(r.held)
	return r, nil
}

// heldOffsets returns the offsets of a partition's rows, including the erased ones.
func heldOffsets(ctx context.Context, s *delta.Snapshot, of TopicPartition, moved func()) (*roaring64.Bitmap, error) {
	held := roaring64.New()
	added := 0
	for f := range s.Files() {
		err := eachOffset(ctx, s, f, &of, func(_ TopicPartition, offset, _ int64) {
			held.Add(uint64(offset))
			added++
			if added%compressEvery == 0 {
				held.RunOptimize()
			}
		})
		if err != nil {
			return nil, err
		}
		moved()
	}

	held.RunOptimize()
	return held, nil
}

// AwaitsStart reports whether the reset has removed the partition's offset, so that the caller must choose where it starts.
func (r *Refetch) AwaitsStart() bool { return r.reset.awaitsStart() }

// Omit makes the records of erased rows get empty rows, as Bans do. isErased recognizes their changes.
func (r *Refetch) Omit(isErased func(*connectors.Change) bool) {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	r.p.isErased = isErased
}

// ofErasedRow reports whether a record has a change that Omit has recognized, and whether it also has others.
func (p *Partition) ofErasedRow(changes []connectors.Change) (erased, shared bool) {
	if p.isErased == nil {
		return false, false
	}

	others := false
	for i := range changes {
		if p.isErased(&changes[i]) {
			erased = true
		} else {
			others = others || (changes[i].Kind == connectors.RowChange && !changes[i].HasHint()) // a key change is about one row
		}
	}

	return erased, erased && others
}

// Begin makes the reset leave out the records below an offset, such as those that Kafka no longer has. It also leaves out those below the
// ones that have expired: they would bring back rows whose deletes have expired.
func (r *Refetch) Begin(ctx context.Context, first int64) error {
	before := r.reset
	r.next = min(max(first, before.cursor, r.expired), r.end)
	if before.from >= 0 && r.next == before.cursor {
		return nil // an earlier owner has come this far
	}
	r.reset.from = r.next
	if _, more := r.Next(); !more {
		return nil // End follows at once
	}

	r.reset.cursor = r.next
	ours := false
	err := commitSteps(ctx, r.table, opBeginRefetch, "the start of a reset", func(s *delta.Snapshot) []tableio.Step {
		ours = isPendingAt(s, &before)
		if !ours {
			return nil
		}
		steps := []tableio.Step{{App: before.appID(resetFrom), From: before.from, To: r.next}}
		if r.next > before.cursor {
			steps = append(steps, tableio.Step{App: before.appID(resetCursor), From: before.cursor, To: r.next})
		}
		return steps
	})
	if err == nil && !ours {
		return ErrReseek
	}
	return err
}

// isPendingAt reports whether a table has a pending reset at the cursor that r has.
func isPendingAt(s *delta.Snapshot, r *reset) bool {
	now := pendingResets(s, r.topic)[r.partition]
	return now != nil && now.number == r.number && now.cursor == r.cursor && now.from <= r.from
}

// Next returns the next offset that the table lacks. more is false if there is none.
func (r *Refetch) Next() (offset int64, more bool) { return firstFrom(r.missing, r.next) }

// firstFrom returns the lowest of some offsets that is not below from.
func firstFrom(offsets *roaring64.Bitmap, from int64) (first int64, found bool) {
	below := uint64(0)
	if from > 0 {
		below = offsets.Rank(uint64(from - 1))
	}
	at, err := offsets.Select(below)
	return int64(at), err == nil
}

// Add stores those records of a batch that the table lacks. The batch must not begin after Next, except for offsets without records.
func (r *Refetch) Add(ctx context.Context, batch kafka.Batch) error {
	records := batch.Records
	for len(records) > 0 {
		first := records[0].Offset
		if first < r.next || !r.missing.Contains(uint64(first)) {
			records = records[1:]
			continue
		}
		if first >= r.holeEnd {
			if err := r.enterHole(ctx, first); err != nil {
				return err
			}
		}

		n := 1
		for n < len(records) && records[n].Offset < r.holeEnd {
			n++
		}
		if err := r.p.Add(ctx, kafka.Batch{Records: records[:n], Next: records[n-1].Offset + 1}); err != nil {
			return err
		}
		records = records[n:]
	}

	r.next = max(r.next, batch.Next)
	return nil
}

// enterHole makes the Partition append from a missing offset on. Its commits then move the reset instead of the partition's progress.
// Each hole has its own range, so that readers can tell the refetched rows from those in between.
func (r *Refetch) enterHole(ctx context.Context, first int64) error {
	if err := r.Settle(ctx); err != nil {
		return err
	}
	r.holeEnd = r.end
	if next, found := firstFrom(r.held, first); found {
		r.holeEnd = min(next, r.end)
	}

	txns := []tableio.Step{{App: r.reset.appID(resetCursor), From: r.reset.cursor}, {App: r.reset.storedAppID(first), From: -1}}
	p := r.p
	p.mu.Lock()
	defer p.mu.Unlock()

	p.progress = Progress{Next: first, Base: r.base, txns: txns, beingReset: true}
	p.nextOffset = first
	p.committedOffset = first
	p.cutOffset = first
	p.buf = nil
	return nil
}

// Settle waits until the records that were added are committed.
func (r *Refetch) Settle(ctx context.Context) error {
	if r.holeEnd == 0 {
		return nil
	}
	if err := r.p.waitForCommit(ctx); err != nil {
		return err
	}
	r.reset.cursor = r.p.Committed()
	return nil
}

// End commits the last records and ends the reset. It closes the partition's gap if the table now has all of its records.
func (r *Refetch) End(ctx context.Context) error {
	if err := r.Settle(ctx); err != nil {
		return err
	}

	return commitSteps(ctx, r.table, opEndRefetch, "the end of a reset", func(s *delta.Snapshot) []tableio.Step {
		if !isPendingAt(s, &r.reset) {
			return nil // another writer was faster, and Reseek finds out what it has done
		}

		steps := r.reset.endSteps(s)
		for _, g := range OpenGaps(s, r.reset.topic) {
			// Without bronze, the records have gone to all silver tables that lacked them.
			isFetched := g.Table == "" || (r.p.appender.opts.Output != nil && g.EmptiedColumn() == "")
			if isFetched && g.Partition == r.reset.partition && r.fills(g) {
				steps = append(steps, g.raise(s, gapClosed, g.FoundMs)...)
			}
		}

		return steps
	})
}

// fills reports whether each offset of a gap was either examined by the reset, or had a row already.
func (r *Refetch) fills(g Gap) bool {
	first, found := firstFrom(r.missing, g.From)
	return g.From >= r.base && g.End <= r.end && (!found || first >= min(r.reset.from, g.End))
}
