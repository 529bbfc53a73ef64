package source

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/source/pipe"
)

// Each seed orders the faults differently. None of them may lose a change, or make the source copy a table again.
func TestDirectSourceLosesNoChange(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			simulateDirect(t, seed, func(t *testing.T, r *directRig) {
				r.startNode()
				r.await("the first rows", func() bool { return r.owner.Status().Events > 3 })
				r.node.kill()
				r.write(5)
				r.startNode()
				r.settle()
				cuts := r.count("Cut")
				faults := slices.Repeat([]func(*directRig){restartEmpty, pauseSink, takeOverFromRunning, refuseCommit}, 2)
				random := rand.New(rand.NewPCG(seed, 1))
				random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })

				for _, fault := range faults {
					r.await("the source to read", func() bool { return r.owner.Status().Phase == "streaming" })
					r.write(1 + random.IntN(30))
					fault(r)
				}

				r.settle()
				r.expect("the number of cuts", r.count("Cut"), cuts)
				r.expectMirrored()
			})
		})
	}
}

func TestARowThatCannotFitStopsTheSourceAndIsNotLost(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.startNode()
		r.settle()
		r.node.stop()
		r.write(5)
		r.maxRecord = 10
		r.startNode()
		r.expectFailure("table db.public.", "set memory.limit to at least")
		r.node.stop()
		r.maxRecord = 1 << 20
		r.startNode()
		r.settle()
		r.expectMirrored()
	})
}

func restartEmpty(r *directRig) {
	r.node.kill()
	r.write(3)
	r.startNode()
}

func pauseSink(r *directRig) {
	r.setSink("lake", cluster.TargetPaused)
	r.write(10)
	n := r.awaitNotice(kindHeldUp)
	r.expectText(n.Text, "sink lake", "table db.public.", "MiB")
	r.expectText(n.Repair, "sluice connector resume lake")

	for range 200 {
		r.expectText(r.owner.Status().Waiting, "sink lake")
		r.sleep(time.Millisecond)
	}
	r.setSink("lake", cluster.TargetRunning)
	r.awaitNoNotice()
	r.await("the source to stop waiting", func() bool { return r.owner.Status().HeldBy == nil })
}

func takeOverFromRunning(r *directRig) {
	former := r.node
	r.startNode()
	r.await("the former owner to end", func() bool {
		r.write(3)
		return former.owner.hasEnded()
	})

	if err := former.owner.err; !Permanent(err) || !errors.Is(err, pipe.ErrTakenOver) {
		r.test.Fatalf("the former owner has ended with %v", err)
	}
	former.stop()
}

func refuseCommit(r *directRig) {
	sessions := r.owner.sessions.Load()
	r.moveBronze()
	r.await("the session to end", func() bool {
		r.db.insert("a", 1)
		return r.owner.sessions.Load() > sessions
	})
}

func TestDirectSourceCopiesWhatBronzeLacks(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.startNode()
		r.settle()
		r.node.kill()
		backup := r.objects("lake/")
		r.startNode()

		for name, damage := range map[string]func(){
			"older tables":   func() { r.replaceObjects("lake/", backup) },
			"deleted bronze": func() { r.replaceObjects("lake/bronze/", nil) },
		} {
			t.Log(name)
			r.write(20)
			r.settle()
			r.node.kill()
			damage()
			r.write(5)
			r.startNode()
			r.expectMirrored()
		}

		r.setSink("second", cluster.TargetRunning)
		r.await("the copy for the second sink", func() bool { return len(r.objects("second/silver/")) > 0 })
		r.write(5)
		r.expectMirrored()
	})
}

func TestDrainedSourceRepeatsNoChange(t *testing.T) {
	t.Parallel()
	simulateDirect(t, 1, func(t *testing.T, r *directRig) {
		r.startNode()
		r.settle()
		sent := r.owner.Status().Events
		r.db.insert("a", 7)
		r.await("the changes", func() bool { return r.owner.Status().Events == sent+7 })
		r.node.Hub.Drain(r.ctx())
		r.node.kill()
		r.startNode()
		r.settle()
		r.expect("the events after the restart", r.owner.Status().Events, 0)
	})
}

func TestCheckpointsInAnObjectStoreFitTheCostLimit(t *testing.T) {
	simulate(t, func(r *rig) {
		lake := storetest.Wrap(mem.New("lake")).WithURL("s3://bucket/lake")
		sink := cluster.Connector{
			Name: "lake",
			Config: map[string]string{
				"name":              "lake",
				"connector.class":   "LakehouseSink",
				"topics":            "db.public.a",
				"commit.cost.limit": "10080",
			},
		} // a checkpoint of 7 writes in each minute

		hub := pipe.New(pipe.Options{
			Lake:       func(context.Context) (objstore.Bucket, error) { return lake, nil },
			Connectors: func() []cluster.Connector { return []cluster.Connector{sink} },
			Defaults:   config.Defaults{LakeURL: lake.URL()},
		})

		r.db.onConfirm = func(capture.Position) {}
		r.db.onPublish = func() {}
		r.db.create("a", true, 5)
		c := r.config()
		c.Kafka = nil
		c.Direct = hub
		var vectorWrites atomic.Int64
		c.VectorWrites = func(string, time.Time) int { return int(vectorWrites.Load()) }
		ctx, cancel := context.WithCancel(context.Background())
		stopped := make(chan error, 1)
		go func() { stopped <- New(c).Run(ctx) }()
		go acknowledgeAll(ctx, hub.Read(pipe.Target{Sink: "lake", Topic: "db.public.a"}, 0))
		defer func() {
			cancel()
			<-stopped
		}()

		checkpointsIn := func(seconds int, busy bool) uint64 {
			before, err := hub.Progress(ctx, "shop")
			r.must(err)
			for range seconds {
				if busy {
					r.db.insert("a", 1)
				}
				r.sleep(time.Second)
			}

			after, err := hub.Progress(ctx, "shop")
			r.must(err)
			return after.Number - before.Number
		}

		checkpointsIn(1, true)
		if n := checkpointsIn(20, true); n < 3 {
			t.Errorf("%d checkpoints follow the start", n)
		}
		checkpointsIn(120, true)
		if n := checkpointsIn(300, true); n < 4 || n > 5 {
			t.Errorf("%d checkpoints in five busy minutes", n)
		}

		vectorWrites.Store(7)
		checkpointsIn(60, true)
		if n := checkpointsIn(360, true); n < 2 || n > 3 {
			t.Errorf("%d checkpoints in six minutes, when deletion vectors double their cost", n)
		}
		checkpointsIn(130, false)
		r.expect("the checkpoints of an idle source", checkpointsIn(300, false), 0)
	})
}

// acknowledgeAll stands in for a bronze table that commits at once.
func acknowledgeAll(ctx context.Context, reader *pipe.Reader) {
	defer reader.Close()

	for end := int64(0); ; {
		b, barrier, err := reader.Next(ctx)
		if err != nil {
			return
		}
		end = max(end, b.Next)
		if barrier != nil {
			reader.Acknowledge(barrier, "table", end, 0)
		}
	}
}

func TestACheckpointPaysForWhatItsSinkHasWrittenSinceTheLast(t *testing.T) {
	t.Parallel()

	s, writePerSecond := sessionWith(t), &config.Sink{CommitCostLimit: 86400}
	for i, want := range []time.Duration{7 * time.Second, 94 * time.Second} {
		s.Written = func(*config.Sink) int64 { return 100 * int64(i) }
		for _, name := range []string{"a", "b"} {
			expect.Equal(t, s.billedSpacing(name, writePerSecond, 1), want, name)
		}
	}
}

func TestAWaitForASinkHasANoticeFromTenSecondsOnUntilTheSourceRunsFreely(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		s, blocked := sessionWith(t), &pipe.BlockedError{Sink: "lake", Topic: "t"}
		s.head.Finished = true // It needs no tables.
		reporter := s.Notices.(*notice.List)
		reporter.Raise(notice.Notice{Key: notice.Key{Kind: kindHeldUp}, Text: "from an earlier run"})
		s.endSinkWait(time.Now())

		for range 2 {
			for second := range 12 {
				time.Sleep(time.Second)
				s.endSinkWait(time.Now())
				expect.Equal(t, s.endedBySinks(blocked), true)
				expect.Equal(t, len(reporter.All()), second/10, second)
			}
			expect.Prints(t, []any{reporter.All()[0].Count, expect.WithoutAdvice(reporter.All()[0].Repair)}, "[1 sluice connector status lake]")

			s.endSinkWait(time.Now().Add(2 * time.Second))
			expect.Equal(t, len(reporter.All()), 0)
		}
	})
}
