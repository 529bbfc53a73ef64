package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/backup/lakefiles"
)

const (
	// renewEvery is how often the holder rewrites its lock. Google Cloud Storage allows one write to an object per second.
	renewEvery = 1500 * time.Millisecond
	// staleAfter is how long a lock must be seen unchanged before it is taken over. No clocks are compared.
	staleAfter = 4 * renewEvery
)

var errBusy = errors.New("another process is writing the backup")

// lock keeps two processes from changing a destination at once. Locks are numbered objects, of which the highest counts.
type lock struct {
	bucket objstore.Bucket
	key    string
	owner  string
}

// locked calls work while it holds the lock of a destination. The context of work ends if the lock is lost.
func locked(ctx context.Context, b objstore.Bucket, work func(context.Context, *lock) error) error {
	l := &lock{bucket: b, owner: rand.Text()}
	if err := l.acquire(ctx); err != nil {
		return err
	}
	defer l.release(ctx)

	g, holding := guard.WithContext(ctx)
	done := make(chan struct{})
	g.Go(func() error { return l.renew(holding, done) })
	g.Go(func() error {
		defer close(done)
		return work(holding, l)
	})

	err := g.Wait()
	// The process that took over has deleted the files of this one, so work may fail in any way.
	if err != nil && errors.Is(l.check(ctx), errBusy) {
		return l.lost()
	}
	return err
}

func (l *lock) lost() error {
	return fmt.Errorf("%w in %s, or has written it while this one was suspended: run the command again when it has finished", errBusy,
		l.bucket.URL())
}

func (l *lock) busy() error {
	return fmt.Errorf("%w in %s: try again when it has finished", errBusy, l.bucket.URL())
}

// current returns the lock that counts. Its key is empty if there is none.
func (l *lock) current(ctx context.Context) (key, content string, err error) {
	all, err := lakefiles.List(ctx, l.bucket, lockPrefix, "")
	if err != nil || len(all) == 0 {
		return "", "", err
	}

	key = all[len(all)-1].Key
	text, err := l.bucket.Get(ctx, key)
	if errors.Is(err, objstore.ErrNotFound) {
		return "", "", nil
	}
	return key, string(text), err
}

func (l *lock) acquire(ctx context.Context) error {
	key, seen, err := l.current(ctx)
	for began := time.Now(); err == nil && key != "" && time.Since(began) < staleAfter; {
		if !delay.Sleep(ctx, renewEvery/4) {
			return ctx.Err()
		}
		var content string
		key, content, err = l.current(ctx)
		if err == nil && key != "" && content != seen {
			return l.busy()
		}
	}

	if err != nil {
		return err
	}

	number, _ := strconv.Atoi(strings.TrimPrefix(key, lockPrefix)) // 0 if there is no lock
	l.key = fmt.Sprintf("%s%010d", lockPrefix, number+1)
	err = l.bucket.PutIfAbsent(ctx, l.key, []byte(l.owner))
	if err != nil && !errors.Is(err, objstore.ErrExists) && !errors.Is(err, objstore.ErrUnknownOutcome) {
		return fmt.Errorf("write to %s: %w", l.bucket.URL(), err)
	}
	if err := l.check(ctx); err != nil || key == "" {
		return err
	}
	return l.bucket.Delete(ctx, key)
}

// check returns an error that wraps errBusy if the lock was taken over.
func (l *lock) check(ctx context.Context) error {
	_, content, err := l.current(ctx)
	if err == nil && !strings.HasPrefix(content, l.owner) {
		return l.busy()
	}
	return err
}

func (l *lock) renew(ctx context.Context, done <-chan struct{}) error {
	for beat := 1; ; beat++ {
		select {
		case <-done:
			return nil
		case <-time.After(renewEvery):
		}

		switch err := l.check(ctx); {
		case errors.Is(err, errBusy):
			return err
		case err == nil:
			_ = l.bucket.Put(ctx, l.key, fmt.Appendf(nil, "%s %d", l.owner, beat)) // the next beat tries again
		}
	}
}

func (l *lock) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), staleAfter)
	defer cancel()
	if l.check(ctx) == nil {
		_ = l.bucket.Delete(ctx, l.key) // a lock that remains only delays the next run
	}
}
