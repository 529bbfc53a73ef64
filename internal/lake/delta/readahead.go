package delta

import (
	"context"
	"iter"
	"sync"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// segmentResult is the content of a segment: the actions of its commit, or those of a compaction followed by those of
// its last commit. If a compaction is not trusted, it has the actions of all its commits.
type segmentResult struct {
	actions []*Actions
	err     error
}

// The number of log files that are read ahead, from a disk and from a remote store.
const localReaders, remoteReaders = 8, 32

// readSegments reads segments concurrently and yields them in order. It holds only those in memory that it reads ahead.
func (t *Table) readSegments(ctx context.Context, segs []segment) iter.Seq2[*segment, segmentResult] {
	return func(yield func(*segment, segmentResult) bool) {
		if len(segs) == 0 {
			return
		}
		readers := localReaders
		if objstore.Remote(t.bucket) {
			readers = remoteReaders
		}

		ctx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()

		slots := make([]chan segmentResult, len(segs))
		for i := range slots {
			slots[i] = make(chan segmentResult, 1)
		}

		tokens := make(chan struct{}, readers)
		next := make(chan int)
		wg.Go(func() {
			defer close(next)

			for i := range segs {
				select {
				case tokens <- struct{}{}:
				case <-ctx.Done():
					return
				}

				select {
				case next <- i:
				case <-ctx.Done():
					return
				}
			}
		})

		for range min(readers, len(segs)) {
			wg.Go(func() {
				var p parser
				for i := range next {
					var res segmentResult
					if err := guard.Do(func() error { res = t.readSegment(ctx, &p, &segs[i]); return nil }); err != nil {
						res.err = err
					}
					slots[i] <- res
				}
			})
		}

		for i := range segs {
			var res segmentResult
			select {
			case res = <-slots[i]:
			case <-ctx.Done():
				res.err = ctx.Err()
			}

			if !yield(&segs[i], res) || res.err != nil {
				return
			}
			<-tokens
		}
	}
}

func (t *Table) readSegment(ctx context.Context, p *parser, seg *segment) segmentResult {
	if !seg.compacted {
		a, err := t.readCommit(ctx, p, seg.first)
		return segmentResult{actions: []*Actions{a}, err: err}
	}

	a, err := t.readCompacted(ctx, p, seg)
	if err == nil {
		res := segmentResult{actions: []*Actions{a}}
		if last, err := t.readCommit(ctx, p, seg.last); err == nil {
			res.actions = append(res.actions, last)
		}
		return res
	}

	// A compaction only repeats the commits, so if there is any doubt, read the commits.
	t.log.Warn("ignoring a log compaction file", "table", t.URL(), "file", seg.name, "error", err)
	seg.compacted = false
	var res segmentResult
	for v := seg.first; v <= seg.last; v++ {
		a, err := t.readCommit(ctx, p, v)
		if err != nil {
			return segmentResult{err: err}
		}
		res.actions = append(res.actions, a)
	}

	return res
}
