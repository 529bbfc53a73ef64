package usage

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/ownership"
)

func TestMeasuredTimeIsDividedByTheEstimates(t *testing.T) {
	const ms = time.Millisecond
	a, b := ownership.TaskID{Table: "a"}, ownership.TaskID{Table: "b"}
	var m Meter
	m.Add(time.Second, time.Second, map[ownership.TaskID]time.Duration{a: time.Second, {Table: "gone"}: ms})
	if u := m.Read(); len(u.Tasks) > 0 {
		t.Errorf("tasks that have only just started are reported: %+v", u)
	}
	for range window {
		m.Add(time.Second, 200*ms, map[ownership.TaskID]time.Duration{a: 20 * ms, b: 75 * ms})
	}
	u := m.Read()
	millicores := func(cpu int64) int64 { return (cpu + 500) / 1000 }
	if millicores(u.CPU) != 200 || len(u.Tasks) != 2 || millicores(u.Tasks[0].CPU) != 40 || millicores(u.Tasks[1].CPU) != 150 {
		t.Errorf("the usage is %+v", u)
	}
}

func TestQuotaOfAContainerLowersTheLimit(t *testing.T) {
	const machine = 2 * ownership.Core
	for text, want := range map[string]int64{"": machine, "max 100000\n": machine, "900000 100000\n": machine, "50000 100000\n": 500_000} {
		if got := limitWith(text, machine); got != want {
			t.Errorf("%q gives %d, want %d", text, got, want)
		}
	}
}
