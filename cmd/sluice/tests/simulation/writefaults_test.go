package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
)

// The faults in this file leave a node able to read the lake, so only its tasks notice them.

const (
	// storeTimeout is how long the client of an object store waits for an answer.
	storeTimeout = 20 * time.Second
	// takeOverWritesWithin covers two tasks that stall one after the other, because the second one had no input at first.
	takeOverWritesWithin = 2 * time.Minute
	// maxTrialMoves is how often a task that fails on every node may move.
	maxTrialMoves = 2
)

// disturbWrite applies the faults of the machine that concern only writes.
func (m *machine) disturbWrite(ctx context.Context, key string) error {
	switch {
	case m.remaining(writesDenied) > 0, m.remaining(goldDenied) > 0 && strings.HasPrefix(key, goldPath+"/"),
		m.remaining(silverDenied) > 0 && strings.HasPrefix(key, deniedTables):
		return fmt.Errorf("%s: %w", key, objstore.ErrPermission)
	case m.remaining(writesFail) > 0:
		return fmt.Errorf("%s: %w", key, faultstore.ErrUnavailable)
	case m.remaining(uploadsHang) > 0 && strings.HasSuffix(key, ".parquet"):
		if err := sleep(ctx, storeTimeout); err != nil {
			return err
		}
		return fmt.Errorf("%s: no answer: %w", key, faultstore.ErrUnavailable)
	}

	return nil
}

// stayUnableToWrite returns the step that gives the owner of a table a fault. The other nodes must take over and name the cause. The
// node must get no tasks while the fault lasts, and must be fit again after it.
func stayUnableToWrite(f fault) func(*simCluster, kind) {
	return func(c *simCluster, _ kind) {
		c.recover()
		c.awaitRest()
		m := c.owner(c.busy()[0])
		if m == nil || len(c.enabled()) < 2 {
			return
		}

		began := time.Now()
		c.afflict(m, untilRepaired, f)
		c.wait(3 * time.Second)
		c.catchUp()
		c.note("the other nodes have taken over")
		if took := time.Since(began); took > takeOverWritesWithin {
			c.fatal("the other nodes have needed %v to take over", took)
		}

		c.await(func() error { return c.isAvoided(m) })
		c.note("%s is avoided", m)
		for range 6 { // long enough for a review of the balance
			c.wait(sampleEvery * 2)
			if tasks := c.tasksOf(m); len(tasks) > 0 {
				c.fatal("%s has got %v, although it cannot write", m, tasks)
			}
		}

		c.must(c.isAvoided(m))
		c.repair()
		c.await(func() error {
			if blamed := c.blamed(); len(blamed) > 0 {
				return fmt.Errorf("the fault has ended, but the status says %v", blamed)
			}
			return nil
		})
		c.note("%s is fit again", m)
	}
}

// isAvoided returns an error unless a node has no tasks, and the status says that it, and no other node, cannot write.
func (c *simCluster) isAvoided(m *machine) error {
	if blamed := c.blamed(); len(blamed) != 1 || !strings.Contains(blamed[m.name], "it cannot write to") {
		return fmt.Errorf("%s cannot write, but the status says %v", m, blamed)
	}
	if tasks := c.tasksOf(m); len(tasks) > 0 {
		return fmt.Errorf("%s cannot write, but has %v", m, tasks)
	}
	if c.leader() == m && len(c.enabled()) > 2 {
		return errors.New("the leader cannot write")
	}
	return nil
}

// shareWriteFault returns the step that gives all nodes a fault. No node may be blamed for it, and the tasks must come to rest.
func shareWriteFault(f fault, length time.Duration) func(*simCluster, kind) {
	return func(c *simCluster, _ kind) {
		c.recover()
		c.awaitRest()
		for _, m := range c.enabled() {
			c.afflict(m, length, f)
		}

		owners := c.allAssignments()
		moves := map[string]int{}
		for end := time.Now().Add(length + 30*time.Second); time.Now().Before(end); {
			c.wait(sampleEvery)
			if blamed := c.blamed(); len(blamed) > 0 {
				c.fatal("all nodes have had the same fault, but the status says %v", blamed)
			}

			for name, now := range c.allAssignments() {
				if now.Node != owners[name].Node {
					c.note("%s has moved to %s", name, now.Node)
					moves[name]++
				}
				if moves[name] > maxTrialMoves {
					c.fatal("%s has moved %d times because of a fault that all nodes have", name, moves[name])
				}
				owners[name] = now
			}
		}
	}
}

// blamed returns what the status says about the nodes on which tasks fail, by node.
func (c *simCluster) blamed() map[string]string {
	var status struct{ Conditions []cluster.Condition }
	c.call("GET", "/sluice/v1/cluster", nil, &status)

	reasons := map[string]string{}
	for _, condition := range status.Conditions {
		if condition.Fitness.TasksFail {
			reasons[condition.Node] = condition.Fitness.Reason
		}
	}
	return reasons
}

// allAssignments returns the tasks of the source, the sink and the gold table by name.
func (c *simCluster) allAssignments() map[string]assignment {
	all := map[string]assignment{}
	for _, connector := range []string{sourceName, sinkName, goldName} {
		tasks, err := c.assignments(connector)
		c.must(err)
		for _, t := range tasks {
			all[t.Name] = t
		}
	}
	return all
}

func (c *simCluster) tasksOf(m *machine) (names []string) {
	for name, t := range c.allAssignments() {
		if t.Node == m.name {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
