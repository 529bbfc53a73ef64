package follow

import (
	"context"
	"fmt"
	"math"
	"sync"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Newest holds, for each Kafka partition, the newest position found in a table's rows and the row that has it.
type Newest struct {
	at map[uint32]*reached
	// last caches the entry of the most recently seen partition.
	last     *reached
	lastPart uint32
}

// reached is a sequence and the row that starts at it or, if ended is set, ends at it.
type reached struct {
	st    fold.Stamp
	file  uint32
	row   int64
	ended bool
}

// see records a sequence and the row that starts at it or, if ended is set, ends at it. st.Pos may alias a read buffer; join copies it.
func (x *Newest) see(st *fold.Stamp, file uint32, row int64, ended bool) {
	if st.Pos == "" {
		return
	}

	p := st.Part & fold.PartitionMask
	r := x.last
	if r == nil || x.lastPart != p {
		r = x.at[p]
		if r == nil {
			if x.at == nil {
				x.at = map[uint32]*reached{}
			}
			r = &reached{}
			x.at[p] = r
		}
		x.last, x.lastPart = r, p
	}

	if r.st.Epoch < st.Epoch || (r.st.Epoch == st.Epoch && r.st.Pos < st.Pos) {
		*r = reached{st: *st, file: file, row: row, ended: ended}
	}
}

// Add records a sequence and the row that starts at it or, if ended is set, ends at it.
func (x *Newest) Add(st fold.Stamp, file uint32, row int64, ended bool) { x.see(&st, file, row, ended) }

// Observe updates l with the positions of the rows merged since the state was last written, so that after a restart l still
// distinguishes a source whose log starts over from one that repeats events. The index does not record a row's topic or source,
// so a table with several of them writes its state in every merge instead.
func (k *Keys) Observe(ctx context.Context, newest *Newest, l *fold.Lineages) error {
	var mu sync.Mutex // guards l
	g, gctx := guard.WithContext(ctx)
	g.SetLimit(16)

	for at, p := range l.Parts {
		r := newest.at[uint32(at.Partition)]
		if l.Many() || r == nil || p.Reached(r.st) {
			continue
		}

		g.Go(func() error {
			ts, err := k.timeOf(gctx, r)
			if err != nil {
				return fmt.Errorf("read the time of the newest change of %s-%d: %w", at.Topic, at.Partition, err)
			}
			mu.Lock()
			defer mu.Unlock()
			p.Observe(r.st, ts)
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return err
	}
	l.Observed()
	return nil
}

// timeOf reads the source time of a change, in ns, from the row that it began or ended. The table stores microseconds; timeOf
// returns the last nanosecond of that microsecond.
func (k *Keys) timeOf(ctx context.Context, r *reached) (int64, error) {
	col := lakeformat.ColTimestamp
	if r.ended {
		col = lakeformat.ColEnd
	}
	rec, err := k.Files.ReadRows(ctx, k.Index.File(r.file).Path, []string{col}, k.Files.Snap.Schema(), []int64{r.row})
	if err != nil {
		return 0, err
	}
	defer rec.Release()

	us := columnar.ValueAt(rec.Column(0), schema.Of(schema.Timestamp), 0).Int
	return min(us, math.MaxInt64/1000-1)*1000 + 999, nil
}
