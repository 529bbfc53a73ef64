package coordinator

import (
	"log/slog"
	"testing"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestANodeThatKeepsFreezingGetsNoTasks(t *testing.T) {
	for name, test := range map[string]struct {
		lapses                  []int64 // in seconds, like now
		now                     int64
		restarts, alone, closed bool
	}{
		"once":               {lapses: []int64{0}, now: 5},
		"twice":              {lapses: []int64{0, 10}, now: 65, closed: true},
		"far apart":          {lapses: []int64{0, 70}, now: 75},
		"steady since":       {lapses: []int64{0, 10}, now: 71},
		"restarted since":    {lapses: []int64{0, 10}, now: 15, restarts: true},
		"no other can do it": {lapses: []int64{0, 10}, now: 15, alone: true},
	} {
		c := &Coordinator{timing: Timing{}.withDefaults(), log: slog.New(slog.DiscardHandler)}
		p := &pulses{c: c, byID: map[string]*pulse{"a": {life: "first"}, "b": {life: "first"}}}
		for _, second := range test.lapses {
			p.noteLapse("a", time.Unix(second, 0))
		}
		if test.restarts {
			p.byID["a"].life = "second"
		}

		nodes := []placement.Node{{ID: "a"}, {ID: "b", Draining: test.alone}}
		p.closeUnsteady(nodes, time.Unix(test.now, 0))
		if nodes[0].Closed != test.closed || nodes[1].Closed {
			t.Errorf("%s: the nodes are %+v", name, nodes)
		}
	}
}

func TestTheLeaderNotesEachSilenceAndPlansAroundARepeatedOne(t *testing.T) {
	simulate(t, 3, nil, func(t *testing.T, k simulated) {
		p := k.leader().c.leading().pulses
		followers := k.except(k.leader())
		unsteady, silent := followers[0], followers[1]
		for range 2 {
			p.noteLapse(unsteady.opts.NodeID, time.Now())
		}

		k.create(k.leader(), "second")
		k.settled(12)
		for id := range unsteady.tasks() {
			expect.Equal(t, id.Connector, "first")
		}

		silent.kill()
		eventually(t, "the silence is noted", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.byID[silent.opts.NodeID].lapsedRecently(time.Now(), p.c.timing)
		})
	})
}
