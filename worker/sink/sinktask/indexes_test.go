package sinktask

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
)

func indexOf(table string) IndexKey {
	return IndexKey{cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: table}, "mem://lake", table}
}

// An index has one user at a time. A run waits for a follower, but not for a run that was left behind.
func TestIndexHasOneUser(t *testing.T) {
	xs := newIndexes()
	k := indexOf("t")
	nothing := func() {}
	followed, _ := xs.Take(t.Context(), k, false, nothing)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if x, err := xs.Take(ended, k, true, nothing); x != nil || !errors.Is(err, context.Canceled) {
		t.Fatalf("a run got the index of a follower: %v", err)
	}

	xs.Give(followed)
	if x, _ := xs.Take(t.Context(), k, true, nothing); x != followed {
		t.Fatal("the run did not get what the follower has left")
	}

	xs.evict(0)
	if x, err := xs.Take(t.Context(), k, false, nothing); x != nil || err != nil {
		t.Fatalf("a follower got the index of a run: %v", err)
	}
	if x, _ := xs.Take(t.Context(), k, true, nothing); x == nil || x == followed {
		t.Fatal("two runs share an index")
	}
}

// A run that waits for an index is not stalled as long as the job that has it makes progress, and only that long.
func TestWaitingRunSeesTheProgressOfTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		xs, k := newIndexes(), indexOf("t")
		followed, _ := xs.Take(t.Context(), k, false, func() {})
		defer xs.Give(followed)

		var moves atomic.Int32
		go func() { _, _ = xs.Take(t.Context(), k, true, func() { moves.Add(1) }) }()
		pass(time.Minute)
		followed.moves.Add(1)
		pass(time.Minute)
		if n := moves.Load(); n != 1 {
			t.Errorf("the job has moved once, and the run %d times", n)
		}
	})
}

// When memory is short, an index that a run has left is freed early. That of a follower is not, since its step may take long.
func TestShortMemorySparesFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		xs := newIndexes()
		for table, run := range map[string]bool{"left": true, "followed": false} {
			x, _ := xs.Take(t.Context(), indexOf(table), run, func() {})
			xs.Give(x)
		}

		pass(shortLinger)
		xs.evictLeft()
		if len(xs.m) != 1 || xs.m[indexOf("followed")] == nil {
			t.Errorf("the node has the indexes %v", xs.m)
		}
	})
}
