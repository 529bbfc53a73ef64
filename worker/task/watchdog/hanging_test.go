package watchdog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Gold computes all its rows after a failed upload. Those reads must not make it look healthy while its uploads keep hanging.
func TestReadsBetweenHangingWritesAreNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(30 * time.Second)
		expect := func(when string, stalled bool) {
			t.Helper()
			if w.Check().Stalled != stalled {
				t.Errorf("%s, stalled is %t", when, !stalled)
			}
		}

		answer := w.Request("write", "first", 0)
		time.Sleep(20 * time.Second)
		answer(context.DeadlineExceeded)
		w.Request("read", "a", 0)(nil)
		time.Sleep(11 * time.Second)
		expect("after one timeout", false)

		answer = w.Request("write", "second", 0)
		time.Sleep(11 * time.Second)
		expect("while the second write hangs", true)

		answer(context.DeadlineExceeded)
		w.Request("read", "b", 0)(nil)
		expect("during the third attempt", true)

		w.Done(0)
		expect("after a step", false)
	})
}

func TestOneHangingWriteIsNoStall(t *testing.T) {
	for name, earlier := range map[string]struct {
		took   time.Duration
		err    error
		isDone bool
	}{
		"a slow success":                 {took: 20 * time.Second},
		"a quick failure":                {err: context.Canceled},
		"a timeout in the previous step": {took: 20 * time.Second, err: context.DeadlineExceeded, isDone: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := New(30 * time.Second)
			answer := w.Request("write", "first", 0)
			time.Sleep(earlier.took)
			answer(earlier.err)
			if earlier.isDone {
				w.Done(0)
			}

			time.Sleep(10 * time.Minute)
			w.Request("read", "a", 0)(nil)
			w.Request("write", "second", 0)
			time.Sleep(11 * time.Second)
			if w.Check().Stalled {
				t.Errorf("after %s, the task is stalled", name)
			}
		})
	}
}
