package keyindex

import (
	"context"
	"slices"

	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
)

const (
	// remoteReaders is the number of blocks that are requested from the lake at once.
	remoteReaders = 128
	// mostKept is the number of entries of a hash in one run that Prefetch keeps, and mostPassed the number that it looks at. A hash with
	// more is looked up when it is needed, since only a few of them are.
	mostKept, mostPassed = 8, 64
)

// prefetched holds the resolved entries of some hashes.
type prefetched struct {
	spans   map[fold.Hash]span
	entries []runs.Entry
}

type span struct{ from, to int32 }

// lookedUp returns the entries of a hash, in order, if they are prefetched.
func (p *prefetched) lookedUp(h fold.Hash) ([]runs.Entry, bool) {
	s, ok := p.spans[h]
	return p.entries[s.from:s.to], ok
}

func (l *lake) forgetLookups() {
	l.prefetched = prefetched{}
	l.spare = nil
}

// Prefetch looks up hashes in the runs, concurrently and in the order of their blocks, so that lookups of them need no read until the
// next call of Tend. It reorders hashes.
func (k *Index) Prefetch(ctx context.Context, hashes []fold.Hash) error {
	l := k.lake
	if len(l.serving) == 0 || l.err != nil {
		return l.err
	}

	slices.SortFunc(hashes, fold.ByHash)
	hashes = slices.Compact(hashes)
	k.downloadFor(ctx, len(hashes))
	if l.err != nil {
		return l.err
	}

	var searches []*search
	readers := resource.Cores()
	for i := range l.serving {
		s := &l.serving[i]
		shares := resource.Cores()
		if !s.run.Local() {
			readers, shares = remoteReaders, remoteReaders
		}

		candidates := s.run.Candidates(hashes)
		dense := 4*int64(len(candidates)) > s.run.Leaves()
		for share := range slices.Chunk(candidates, len(candidates)/shares+1) {
			searches = append(searches, &search{in: s, hashes: share, dense: dense})
		}
	}

	g, gctx := guard.WithContext(ctx)
	g.SetLimit(readers)
	for _, s := range searches {
		g.Go(func() error { return s.run(gctx, l) })
	}

	l.fail(g.Wait())
	if l.err == nil {
		l.prefetched = collect(hashes, searches)
	}
	return l.err
}

// search finds some hashes in one run.
type search struct {
	in      *serving
	hashes  []fold.Hash
	dense   bool // see runs.Cursor
	found   []runs.Entry
	crowded []fold.Hash // have too many entries
}

// reportEvery is the number of hashes after which a search reports progress.
const reportEvery = 256

func (s *search) run(ctx context.Context, l *lake) error {
	var c runs.Cursor
	c.Reset(ctx, s.in.run)
	c.Dense = s.dense

	s.found = make([]runs.Entry, 0, min(int64(len(s.hashes)), s.in.run.Entries))
	for i, h := range s.hashes {
		from, before, passed := first(h), len(s.found), 0
		for ok := c.Seek(&from); ok && c.Entry.Hash == h; ok = c.Next() {
			if l.resolve(s.in, &c.Entry) {
				s.found = append(s.found, c.Entry)
			}
			passed++
			if passed > mostPassed || len(s.found)-before > mostKept {
				s.found, s.crowded = s.found[:before], append(s.crowded, h)
				break
			}
		}

		if c.Err() != nil {
			return c.Err()
		}
		if (i+1)%reportEvery == 0 && !s.in.run.Local() {
			l.progress(0)
		}
	}

	return nil
}

// collect joins the results of the searches for sorted hashes.
func collect(hashes []fold.Hash, searches []*search) prefetched {
	total := 0
	for _, s := range searches {
		total += len(s.found)
	}
	p := prefetched{spans: make(map[fold.Hash]span, len(hashes)), entries: make([]runs.Entry, 0, total)}
	for _, s := range searches {
		p.entries = append(p.entries, s.found...)
	}

	slices.SortFunc(p.entries, func(a, b runs.Entry) int { return a.Compare(&b.Key) })
	at := 0
	for _, h := range hashes {
		from := at
		for at < len(p.entries) && p.entries[at].Hash == h {
			at++
		}
		p.spans[h] = span{int32(from), int32(at)}
	}

	for _, s := range searches {
		for _, h := range s.crowded {
			delete(p.spans, h)
		}
	}
	return p
}
