package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/health"
)

func TestATaskHasTimeToRecoverBeforeARestartIsAdvised(t *testing.T) {
	t.Parallel()
	const length = 100 * time.Second
	for name, interrupt := range map[string]func(*observedNode){
		"the lake fails": func(n *observedNode) { n.seen.Fail(storetest.Any, "", errors.New("the lake is down")) },
		"the lake hangs": func(n *observedNode) { time.AfterFunc(length, n.seen.Block(anyRequest)) },
		"the observer is frozen": func(n *observedNode) {
			thaw := time.Now().Add(length)
			n.answerWith(func(r health.Report) (health.Report, error) {
				time.Sleep(time.Until(thaw))
				return r, nil
			})
		},
	} {
		observe(t, name, func(t *testing.T) {
			n := startObservedNode(t, mem.New("lake"))
			n.catchUp()
			silver := n.tasks[1]
			n.run(silver)
			n.insert(1)
			interrupt(n)
			pass(length)
			n.seen.Unhook()

			for second := range 15 {
				pass(time.Second)
				if trace := n.traces()[silver.ID]; trace == "" || strings.Contains(trace, "connector restart") {
					t.Fatalf("after %d seconds, the trace is %q", second, trace)
				}
			}

			pass(25 * time.Second)
			n.wantStalled(silver, "connector restart")
		})
	}
}

func TestAnUnreadableTableDoesNotExcuseTheStallOfAnother(t *testing.T) {
	t.Parallel()
	observe(t, "gold", func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.seen.Before(storetest.Any, func(_ context.Context, r storetest.Request) error {
			if strings.HasPrefix(r.Key, "gold/") {
				return errors.New("denied")
			}
			return nil
		})

		n.run(n.tasks[1], n.tasks[2])
		n.insert(1)
		pass(stalledWithin)
		if trace := n.traces()[n.tasks[1].ID]; !strings.Contains(trace, "connector restart") {
			t.Errorf("the trace is %q", trace)
		}
	})
}
