package bronze

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestABacklogFillsItsChunks(t *testing.T) {
	t.Parallel()
	const step, never = 100 * time.Millisecond, time.Hour

	for name, c := range map[string]struct {
		interval          time.Duration
		isFirstCommit     bool
		catchesUp, stalls time.Duration // when the partition with the backlog does so
		want              time.Duration
	}{
		"no backlog":       {interval: time.Second, stalls: never, want: 5 * step},
		"a backlog":        {interval: time.Second, catchesUp: never, stalls: never, want: 8 * time.Second},
		"a long interval":  {interval: 6 * time.Second, catchesUp: never, stalls: never, want: 8 * time.Second},
		"a short interval": {interval: 4 * step, catchesUp: never, stalls: never, want: 32 * step},
		"the first rows":   {interval: time.Second, isFirstCommit: true, catchesUp: never, stalls: never, want: 5 * step},
		"its end":          {interval: time.Second, catchesUp: 21 * step, stalls: never, want: 21 * step},
		"a broker is down": {interval: time.Second, catchesUp: never, stalls: 20 * step, want: 25 * step},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				n := startNode(t, lake, func(o *Options) { o.Interval = c.interval })
				behind, current := n.join(0), n.join(1)
				if !c.isFirstCommit {
					n.add(current, records(1, 0, firstVisibleRows)...)
					pass(c.interval)
				}

				began, commits := time.Now(), n.Stats().Commits
				for n.Stats().Commits == commits && time.Since(began) < time.Minute {
					batch := batchOf(record(0, behind.Next(), "v"))
					batch.HighWater = batch.Next + farBehind
					if time.Since(began) >= c.catchesUp {
						batch.HighWater--
					}

					if time.Since(began) <= c.stalls {
						if err := behind.Add(t.Context(), batch); err != nil {
							t.Fatal(err)
						}
					}

					pass(step / 2)
					n.add(current, record(1, current.Next(), "v"))
					pass(step / 2)
				}

				if took := n.Stats().LastCommit.Sub(began); took != c.want {
					t.Errorf("the commit came after %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestABacklogWithoutBronzeFillsOnlyAPartOfItsChunk(t *testing.T) {
	t.Parallel()
	now := time.Now()
	a := New(Options{Interval: time.Second, MaxBytes: 1600, Output: struct{ Output }{}, Now: func() time.Time { return now }})
	a.stats.rows.Store(firstVisibleRows)
	a.joined[0] = &Partition{appender: a}
	a.joined[0].noteLag(farBehind)

	for buffered, want := range map[int64]bool{99: true, 100: false} {
		a.bufferedBytes.Store(buffered)
		if fills := a.cutTime(now.Add(-time.Second)).After(now); fills != want {
			t.Errorf("a chunk of %d bytes that is due continues to fill: %v", buffered, fills)
		}
	}
}

func TestOnlyTheSnapshotOfADirectSourceFillsItsChunks(t *testing.T) {
	t.Parallel()

	decoder := decoderFunc(func(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
		change := connectors.Change{Record: r}
		if string(r.Value) == "snapshot" {
			change.Snapshot = connectors.SnapshotTrue
		}
		return append(dst, change), nil
	})

	for _, c := range []struct {
		process, second string
		want            time.Duration
	}{
		{"direct", "snapshot", maxFillTime},
		{"direct", "change", 6 * time.Second},
		{"", "snapshot", testInterval / 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startNode(t, mem.New("lake"), decodingWith(decoder), func(o *Options) { o.Process = c.process })
			n.stats.rows.Store(firstVisibleRows)
			p, began := n.join(0), time.Now()
			n.add(p, record(0, 0, "snapshot"))
			pass(6 * time.Second)

			batch := batchOf(record(0, 1, c.second))
			batch.HighWater = 2 * farBehind
			must(t, p.Add(t.Context(), batch))
			pass(3 * time.Second)
			expect.Equal(t, n.Stats().LastCommit.Sub(began), c.want, c)
		})
	}
}
