package sinktask

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
)

func TestWhatAChunkWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 5 * time.Second
		cfg := &config.Sink{Name: "c", LakeURL: "s3://bucket", CommitInterval: time.Second, CommitCostLimit: 86_400, TransactionsSource: "db"}
		r := newRunner(t)
		s := r.schedule(cfg, storetest.Wrap(mem.New("lake")).WithURL(cfg.LakeURL), "t", "bronze/t")
		expect.Equal(t, r.PromisedInterval(cfg, "t"), interval)

		var uploadTime time.Duration
		commit := func(cause PaceCause, wait, nextCheck time.Duration) {
			t.Helper()
			now := time.Now()
			pace := s.due(now)
			expect.Equal(t, pace, Pace{Cause: cause, Until: now.Add(wait), Interval: interval})
			expect.Equal(t, s.nextCheck(pace), now.Add(nextCheck))
			time.Sleep(wait)
			s.due(now)
			time.Sleep(uploadTime)
			s.uploaded()
		}

		commit(AwaitsInterval, time.Second/2, time.Second/2)
		commit(AwaitsCostLimit, interval, turnRecheck)
		s.refused()
		commit(AwaitsInterval, time.Second, time.Second)
		commit(AwaitsCostLimit, interval, turnRecheck)

		uploadTime = time.Minute
		commit(AwaitsCostLimit, interval, turnRecheck)
		commit(AwaitsInterval, time.Second, time.Second)

		r.Paces.work.setPrice(time.Minute)
		r.Paces.work.take(time.Now())
		commit(AwaitsProcessor, time.Minute, time.Minute)

		r.Round(t.Context(), barrier.Request{Sink: "c", Limits: barrier.Ends{"t": {}}})
		expect.Equal(t, s.due(time.Now()), Pace{Cause: AwaitsRound, Until: time.Now().Add(2 * time.Second)})
	})
}
