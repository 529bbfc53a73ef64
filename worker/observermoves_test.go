package worker

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/health"
)

// failedElsewhere is an agreed state in which the first task of the sink has failed on the node n0, until it is moved.
type failedElsewhere struct {
	class.Cluster
	moved atomic.Bool
}

func (c *failedElsewhere) Status(name string) (cluster.ConnectorStatus, error) {
	st, err := c.Cluster.Status(name)
	if name == "c" && !c.moved.Load() {
		st.Tasks[0] = cluster.TaskStatus{ID: st.Tasks[0].ID, Node: "n0", State: cluster.Failed, Trace: "access denied"}
	}
	return st, err
}

func TestAFailedTaskThatMovesIsNotOKUntilItAdvances(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.run(n.tasks[0])
		n.insert(1)

		agreed := &failedElsewhere{Cluster: n}
		access := n.access
		access.Cluster = agreed
		access.Recent = &class.RecentTables{}
		ob := health.New(health.Options{Node: access, Defaults: n.rt.opts.Defaults, Ask: n.ask, StallAfter: n.rt.opts.StallAfter})
		go func() { _ = ob.Run(n.ctx) }() // it returns nil, and synctest waits for it
		shown := func() cluster.TaskStatus {
			st, err := agreed.Status("c")
			n.must(err)
			return ob.CorrectStatus(st).Tasks[0]
		}

		pass(10 * time.Second)
		agreed.moved.Store(true)
		pass(10 * time.Second)
		if task := shown(); task.Health() != cluster.HealthAttention || !strings.Contains(task.Trace, "access denied") {
			t.Errorf("the task should need attention because of its failure: %+v", task)
		}

		n.run()
		n.catchUp()
		pass(10 * time.Second)
		if task := shown(); task.Health() != cluster.HealthOK {
			t.Errorf("the task has advanced, and should be ok: %+v", task)
		}
	})
}

func TestTheAdviceAfterADenialIsASentenceOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"Access Denied", "Access Denied."} {
		if got := withRetryAdvice(errors.New(text), "c").Error(); !strings.HasPrefix(got, "Access Denied. "+cluster.TraceRetried) {
			t.Errorf("%q has become %q", text, got)
		}
	}
}
