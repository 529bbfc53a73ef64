package idle

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/sys/guard"
)

// counter is a Group that polls once a second.
type counter struct {
	*Group
	calls atomic.Int64
}

// startIdle returns idle Groups whose names are their indexes.
func startIdle(t *testing.T, s *Scheduler, n int) []counter {
	all := make([]counter, n)
	for i := range all {
		c := &all[i]
		c.Group, _ = s.NewGroup(t.Context(), strconv.Itoa(i))
		t.Cleanup(func() { _ = c.Close() }) // the poll never fails
		c.Repeat(0, func(context.Context) (time.Duration, error) {
			c.calls.Add(1)
			return time.Second, nil
		})
	}

	time.Sleep(After + 2*time.Second)
	synctest.Wait()
	for i := range all {
		all[i].calls.Store(0)
	}
	return all
}

func TestIdleGroupsTakeTurnsAtAFixedRate(t *testing.T) {
	for _, n := range []int{100, 1000} {
		synctest.Test(t, func(t *testing.T) {
			var s Scheduler
			all := startIdle(t, &s, n)
			polled := map[int]bool{}
			for range s.Cycle() / time.Second {
				time.Sleep(time.Second)
				synctest.Wait()
				calls := int64(0)
				for i := range all {
					if k := all[i].calls.Swap(0); k > 0 {
						calls += k
						polled[i] = true
					}
				}

				if calls < 25 || calls > 40 {
					t.Fatalf("%d Groups polled %d times in a second", n, calls)
				}
			}

			if len(polled) != n {
				t.Errorf("%d of %d Groups had a turn in one cycle", len(polled), n)
			}
		})
	}
}

func TestWaking(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*Scheduler, *Group)
		awake int
	}{
		"by name":                    {func(s *Scheduler, _ *Group) { s.Wake("7") }, 1},
		"a failure of an idle Group": {func(_ *Scheduler, g *Group) { g.Alert() }, 300},
		"a failure of a busy Group":  {func(_ *Scheduler, g *Group) { g.Wake(); g.Alert() }, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s Scheduler
			all := startIdle(t, &s, 300)
			c.event(&s, all[7].Group)
			time.Sleep(3 * time.Second)
			synctest.Wait()
			awake := 0
			for i := range all {
				if all[i].calls.Load() >= 3 {
					awake++
				}
			}

			if awake != c.awake {
				t.Errorf("%s: %d Groups are awake, want %d", name, awake, c.awake)
			}
		})
	}
}

func TestAPanicEndsTheGroupAndCloseWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scheduler
		g, ctx := s.NewGroup(t.Context(), "t")
		finished := 0
		g.Repeat(0, func(context.Context) (time.Duration, error) {
			time.Sleep(time.Minute)
			finished++
			return 0, nil
		})

		g.Repeat(time.Second, func(context.Context) (time.Duration, error) { panic("a defect") })
		<-ctx.Done()
		err := g.Close()
		if _, panicked := errors.AsType[*guard.PanicError](err); !panicked || finished != 1 {
			t.Errorf("Close returned %v after %d calls of the slow poll", err, finished)
		}
		if s.Cycle() != 0 || len(s.byName) != 0 {
			t.Error("the Scheduler still has the Group")
		}
	})
}
