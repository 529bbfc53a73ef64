package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestWritersGetATurnBetweenManySwitchesOrSlowOnes(t *testing.T) {
	t.Parallel()

	for gap, want := range map[time.Duration]int{100 * time.Millisecond: 25, 10 * time.Second: 4} {
		var pace switchPace
		now, switches := time.Now(), 0
		for ; !pace.rests(now) && switches < 100; switches++ {
			now = now.Add(gap)
			pace.count(1, now)
		}

		expect.Equal(t, switches, want)
		expect.Equal(t, pace.rests(now.Add(maxRest)), false)
	}
}
