package watchdog

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

const least = 30 * time.Second

// play calls each once a second for a time, and returns the seconds at which the task first was stalled and was restarted.
func play(w *Watch, seconds int, each func(second int)) (stalled int, restarts []int) {
	for s := 1; s <= seconds; s++ {
		time.Sleep(time.Second)
		each(s)
		v := w.Check()
		if v.Stalled && stalled == 0 {
			stalled = s
		}
		if v.Restart {
			restarts = append(restarts, s)
			w.Begin()
		}
	}

	return stalled, restarts
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		each     func(w *Watch, second int)
		stalled  int
		restarts string
	}{
		"steps":                   {func(w *Watch, _ int) { w.Done(0) }, 0, "[]"},
		"hangs":                   {func(*Watch, int) {}, 31, "[61 182 423]"},
		"long work":               {func(w *Watch, s int) { w.Request("read", "f", int64(s))(nil) }, 0, "[]"},
		"asks the same, forever":  {func(w *Watch, _ int) { w.Request("read", "f", 0)(nil) }, 32, "[62 184 426]"},
		"requests that fail":      {func(w *Watch, s int) { w.Request("read", "f", int64(s))(errors.New("503")) }, 31, "[61 182 423]"},
		"fails again and again":   {func(w *Watch, _ int) { w.Fail("503") }, 31, "[302]"},
		"reads news, then fails":  {func(w *Watch, s int) { w.Request("read", "f", int64(s))(nil); w.Fail("503") }, 32, "[302]"},
		"long work after a fault": {func(w *Watch, s int) { failAt(w, s, 1); w.Moved() }, 0, "[]"},
		"rests as announced": {func(w *Watch, s int) {
			if s%200 == 1 {
				w.Done(200 * time.Second)
			}
		}, 0, "[]"},
		"has a slow pace": {func(w *Watch, s int) {
			if (s <= 400 && s%25 == 0) || s == 500 {
				w.Done(0)
			}
		}, 0, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := New(least)
				stalled, restarts := play(w, 600, func(s int) { c.each(w, s) })
				if stalled != c.stalled || fmt.Sprint(restarts) != c.restarts {
					t.Errorf("stalled at %d s, restarted at %v; want %d and %s", stalled, restarts, c.stalled, c.restarts)
				}
			})
		})
	}
}

func failAt(w *Watch, second, at int) {
	if second == at {
		w.Fail("503")
	}
}

func TestOnlyAStepEndsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(least)
		w.Request("write", "silver/t/x.parquet", 0)
		play(w, 40, func(int) {})
		if v := w.Check(); !strings.Contains(v.Unanswered, "write silver/t/x.parquet") {
			t.Errorf("%+v", v)
		}

		play(w, 30, func(int) {})
		w.Moved()
		if !w.Check().Stalled {
			t.Error("a restart has ended the stall")
		}
		w.Done(0)
		if v := w.Check(); v.Stalled || v.Unanswered != "" {
			t.Errorf("after a step: %+v", v)
		}
	})
}

func hangsHere(started chan<- struct{}, end <-chan struct{}) {
	close(started)
	<-end
}

func TestStacksOfATask(t *testing.T) {
	started, end := make(chan struct{}), make(chan struct{})
	defer close(end)

	Label(context.Background(), `shop/t/silver/"x"`, func() { go hangsHere(started, end) })
	<-started
	stacks := TakeStacks()
	if own := stacks.Of(`shop/t/silver/"x"`); !strings.Contains(own, "hangsHere") || strings.Contains(own, "TakeStacks") {
		t.Errorf("the stacks of the task:\n%s", own)
	}
	if other := stacks.Of("shop/t/silver"); other != "" {
		t.Errorf("the stacks of another task:\n%s", other)
	}
}

func TestAnIntervalLastsOnlyForItsRun(t *testing.T) {
	t.Parallel()

	w := New(time.Minute)
	w.AwaitCommit(time.Hour)
	expect.Equal(t, w.Progress().Interval, time.Hour)
	w.Begin()
	expect.Equal(t, w.Progress().Interval, 0)
}

func TestTheTimeSinceAStepLeavesOutRestsAndOutlastsARun(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		w := New(time.Minute)
		w.Begin()
		expect.Equal(t, w.Progress().SinceStep, Never)

		w.Done(10 * time.Second)
		expect.Equal(t, w.Progress().SinceStep, 0)

		time.Sleep(15 * time.Second)
		w.Begin()
		expect.Equal(t, w.Progress().SinceStep, 5*time.Second)
	})
}

func TestAStallWithFailuresDatesFromTheLastCompleteStep(t *testing.T) {
	t.Parallel()

	for fails, want := range map[bool]time.Duration{false: 61 * time.Second, true: 71 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := New(time.Minute)
			w.Begin()
			w.Done(0)
			time.Sleep(10 * time.Second)
			w.Moved()
			if fails {
				w.Fail("503")
			}

			time.Sleep(61 * time.Second)
			expect.Equal(t, time.Since(w.Check().Since), want)
			expect.Equal(t, w.Progress().Due, -time.Minute)
		})
	}
}
