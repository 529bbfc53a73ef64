package delta

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// listAfter is the number of new commits from which the others are listed.
	listAfter = 16
	// farBehind is the number of commits that take longer to read than a checkpoint and the commits after it.
	farBehind = 200
)

// run is the outcome of reading the commits after a version.
type run struct {
	began   time.Time
	commits []*Actions
	err     error // of the commit after them; nil if it was not asked for
}

// refresh returns the newest snapshot, given an earlier one. New commits belong to the same table only if s itself still exists, which
// is checked after the first of them was read. If doubt is set, that is also checked if there is none.
func (t *Table) refresh(ctx context.Context, s *Snapshot, doubt bool) (*Snapshot, error) {
	began := t.now()
	r := t.readRun(ctx, s.Version, 1)
	if r.err == nil || doubt {
		g := guard.New()
		if r.err == nil && objstore.Remote(t.bucket) {
			g.Go(func() error { // meanwhile
				more := t.readRun(ctx, s.Version+1, t.expected(s.Timestamp, r.commits[0]))
				r = run{more.began, append(r.commits, more.commits...), more.err}
				return nil
			})
		}

		ok, err := t.stands(ctx, s)
		if err = cmp.Or(err, g.Wait()); err != nil {
			return nil, err
		}
		if !ok {
			return t.reread(ctx, s)
		}
		if doubt {
			t.compared.Store(began.UnixNano())
		}
	}

	return t.forward(ctx, s, r, true)
}

// forward applies r to s, and reads the commits after that. If there are many it lists them, or, if jump is set and the hint is far
// ahead, reads the table from its checkpoint.
func (t *Table) forward(ctx context.Context, s *Snapshot, r run, jump bool) (*Snapshot, error) {
	for from, listed := s.Version, false; ; {
		want := 1
		for _, a := range r.commits {
			t.remember(s.Version+1, a)
			want = t.expected(s.Timestamp, a)
			var err error
			s, err = s.next(s.Version+1, a, time.Time{})
			if err != nil {
				return nil, err
			}
		}

		if errors.Is(r.err, objstore.ErrNotFound) {
			t.publish(s, r.began)
			return s, nil
		}
		if r.err != nil {
			t.publish(s, time.Time{}) // avoids reading it again
			return nil, r.err
		}

		if !listed && s.Version-from >= listAfter {
			if jump {
				if h, err := t.readHint(ctx); err == nil && h != nil && h.Version > s.Version+farBehind {
					return t.reread(ctx, s)
				}
			}

			var err error
			s, err = t.catchUp(ctx, s)
			if err != nil {
				return nil, err
			}
			listed, want = true, 1
		}

		r = t.readRun(ctx, s.Version, want)
	}
}

// expected returns how many commits to ask for at once after a, whose predecessor is of the time before: a few more than were made
// since at that pace. A reader that keeps up asks for one. A wrong guess costs only requests or time.
func (t *Table) expected(before time.Time, a *Actions) int {
	if !objstore.Remote(t.bucket) || a.CommitInfo == nil || a.CommitInfo.Timestamp <= 0 {
		return 1
	}
	at := timeOfMs(a.CommitInfo.Timestamp)
	since := t.now().Sub(at) / max(at.Sub(before), time.Second)
	return 1 + int(min(max(since+since/2, 0), remoteReaders-1))
}

// readRun reads up to n commits after a version, concurrently.
func (t *Table) readRun(ctx context.Context, after int64, n int) run {
	r := run{began: t.now(), commits: make([]*Actions, n)}
	errs := make([]error, n)
	read := func(i int) {
		version := after + 1 + int64(i)
		r.commits[i] = t.remembered(version)
		if r.commits[i] == nil { // it is set if our own commit lost to it
			errs[i] = guard.Do(func() (err error) { r.commits[i], err = t.readCommit(ctx, &parser{}, version); return err })
		}
	}

	var wg sync.WaitGroup
	for i := 1; i < n; i++ {
		wg.Go(func() { read(i) })
	}
	read(0)
	wg.Wait()

	for i, err := range errs {
		if err != nil {
			return run{r.began, r.commits[:i], err}
		}
	}

	return r
}
