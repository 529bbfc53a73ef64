package sinktask

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/sys/memshare"
)

func TestSmallTurnsPassLargeOnesAndNoTurnLastsForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTurns(20 * mib)
		waitFor := func(bytes int64) time.Duration { // The turn is never ended, as if its table hung.
			began := time.Now()
			if _, err := all.await(t.Context(), bytes); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}

		const tables = 8
		waits := make(chan time.Duration, tables)
		for range tables {
			go func() { waits <- waitFor(mostMergeBytes) }()
		}

		synctest.Wait()
		if len(waits) != tables/2 {
			t.Errorf("%d large merges run at once", len(waits))
		}
		if waited := waitFor(OpeningBytes + MergeBytes(10)); waited > 0 {
			t.Errorf("a small table has waited for %v", waited)
		}

		for range tables {
			if waited := <-waits; waited > largeTurnLasts {
				t.Errorf("a large merge has waited for %v", waited)
			}
		}
	})
}

func TestSmallTurnsPassOnANodeWithLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newTurns(memshare.MergeBuffers.Of(256 * mib))
		began := time.Now()
		for _, bytes := range []int64{all.large.Size(), smallTurnBytes} {
			if _, err := all.await(t.Context(), bytes); err != nil {
				t.Fatal(err)
			}
		}

		if waited := time.Since(began); waited > 0 {
			t.Errorf("a small table has waited for %v", waited)
		}
	})
}
