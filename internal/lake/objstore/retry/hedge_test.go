package retry

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// delayed is a bucket whose n'th read takes delay(n).
type delayed struct {
	objstore.Bucket
	delay       func(n int64) time.Duration
	sent, ended atomic.Int64
}

func (b *delayed) Get(ctx context.Context, key string) ([]byte, error) {
	defer b.ended.Add(1)
	select {
	case <-time.After(b.delay(b.sent.Add(1))):
		return []byte(key), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestSlowReadsAreSentAgain(t *testing.T) {
	const reads = 400
	every := func(k int64) func(int64) time.Duration {
		return func(n int64) time.Duration {
			if n%k == 0 {
				return time.Minute
			}
			return 25 * time.Millisecond
		}
	}

	for name, c := range map[string]struct {
		delay       func(int64) time.Duration
		least, most int64 // second requests
		longest     time.Duration
	}{
		"a few are slow": {every(50), 8, 8, 100 * time.Millisecond},
		"many are slow":  {every(10), 1, reads / hedgeEvery, time.Minute},
		"all take long":  {every(1), 0, 0, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			slow := &delayed{delay: c.delay}
			b := Wrap(slow, Options{Hedge: true})
			for range reads {
				began := time.Now()
				data, err := b.Get(t.Context(), "a")
				if took := time.Since(began); err != nil || string(data) != "a" || took > c.longest || slow.sent.Load() != slow.ended.Load() {
					t.Fatalf("%s: %q, %v after %s; %d of %d requests have ended", name, data, err, took, slow.ended.Load(), slow.sent.Load())
				}
			}

			if n := slow.sent.Load() - reads; n < c.least || n > c.most {
				t.Errorf("%s: %d second requests, want %d to %d", name, n, c.least, c.most)
			}
		})
	}
}
