package worker

import (
	"testing"
	"time"
)

func TestOnlyThousandsOfTasksSlowTheTick(t *testing.T) {
	o := Options{StallAfter: 30 * time.Second}
	for tasks, want := range map[int]time.Duration{0: time.Second, 1000: time.Second, 2000: 2 * time.Second, 50_000: 3 * time.Second} {
		if got := o.tickInterval(tasks); got != want {
			t.Errorf("%d tasks are examined every %v, want %v", tasks, got, want)
		}
	}
}
