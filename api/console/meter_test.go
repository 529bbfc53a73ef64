package console

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	t.Parallel()
	var m Meter
	start := time.Unix(1000, 0)
	for _, x := range []struct {
		what   string
		second int
		count  int64
		behind bool
		want   Reading
	}{
		{"the first value has no rate", 0, 5000, false, Reading{}},
		{"it grows", 10, 5100, false, Reading{Rate: 10}},
		{"only the last seconds count", 20, 5400, true, Reading{Rate: 30}},
		{"input waits", 30, 5400, true, Reading{Stuck: 10 * time.Second}},
		{"and goes on waiting", 90, 5400, true, Reading{Stuck: 70 * time.Second}},
		{"it moves again", 100, 5410, true, Reading{Rate: 1}},
		{"it is idle", 1000, 5410, false, Reading{}},
		{"new input has not waited for as long as it was idle", 1010, 5410, true, Reading{}},
		{"its task has moved", 1020, 3, false, Reading{}},
		{"and counts from there", 1022, 7, false, Reading{Rate: 2}},
		{"it waits for its turn", 1072, 7, false, Reading{}},
		{"a commit has the records of a minute", 1082, 187, false, Reading{Rate: 3}},
		{"that rate lasts until the next commit", 1140, 187, false, Reading{Rate: 3}},
		{"which does not come", 1160, 187, false, Reading{}},
	} {
		if got := m.Read("a", start.Add(time.Duration(x.second)*time.Second), x.count, x.behind); got != x.want {
			t.Errorf("%s: %+v, not %+v", x.what, got, x.want)
		}
	}

	m.Forget(start.Add(time.Hour))
	if len(m.counters) > 0 {
		t.Error("an old counter is kept")
	}
}
