package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// The steps in this file are what an operator does with a cluster. Where the manual says to wait for all nodes first, they do.

func (c *simCluster) addNode(kind) {
	if spare := c.where(func(m *machine) bool { return !m.enabled && m.process == nil }); len(spare) > 0 {
		c.awaitNodes() // an empty node that reaches no other one might found a cluster
		m := pick(c.rand, spare...)
		c.note("%s is added", m)
		c.start(m)
	}
}

// scaleIn stops some nodes for good, at about the same time.
func (c *simCluster) scaleIn(kind) {
	c.awaitNodes()
	machines := c.shuffled()
	c.remove(machines[1+c.rand.IntN(max(len(machines)-1, 1)):], pick(c.rand, 0, 20*time.Millisecond, 300*time.Millisecond))
}

// scaleToOne stops all nodes but one at the same time, which needs the most changes of votes.
func (c *simCluster) scaleToOne(kind) {
	c.awaitNodes()
	c.remove(c.shuffled()[1:], 0)
}

// leaveSilentNode stops all nodes but one, which is silent for three seconds. The last of them must wait, and give it the vote.
func (c *simCluster) leaveSilentNode(kind) {
	c.awaitNodes()
	if len(c.enabled()) < 3 {
		return
	}
	c.awaitVoters()
	machines := c.shuffled()
	c.cutOffFor(machines[0], 3*time.Second)
	c.remove(machines[1:], 0)
}

// remove stops nodes for good, with a pause between two of them.
func (c *simCluster) remove(machines []*machine, pause time.Duration) {
	for _, m := range machines {
		c.note("%s leaves", m)
		m.enabled = false
		c.stop(m)
		c.wait(pause)
	}
	c.awaitStopped(machines...)
}

func (c *simCluster) awaitStopped(machines ...*machine) {
	c.await(func() error {
		if i := slices.IndexFunc(machines, func(m *machine) bool { return m.process != nil && !m.stopping.IsZero() }); i >= 0 {
			return fmt.Errorf("%s is still stopping", machines[i])
		}
		return nil
	})
}

// stopAll stops all nodes at once, and returns their machines. The first one keeps the only vote.
func (c *simCluster) stopAll() []*machine {
	c.awaitNodes()
	machines := c.enabled()
	c.remove(machines, 0)
	return machines
}

// startSoon lets the service manager start some nodes, in any order.
func (c *simCluster) startSoon(machines []*machine) {
	for _, m := range machines {
		m.enabled = true
		m.startAt = time.Now().Add(time.Duration(c.rand.IntN(2000)) * time.Millisecond)
	}
}

// scaleToZero stops all nodes, and starts some of them again, as a StatefulSet would.
func (c *simCluster) scaleToZero(kind) {
	machines := c.stopAll()
	c.startSoon(machines[:pick(c.rand, 1, 1+c.rand.IntN(len(machines)))])
}

// restartNode stops a node whatever else is happening, and starts it again.
func (c *simCluster) restartNode(k kind) {
	m := c.victim(k)
	m.downTime = pick(c.rand, 0, c.faultLength())
	c.note("%s stops for %v", m, m.downTime)
	c.stop(m)
}

// restartInTurn restarts each node as soon as the previous one is ready.
func (c *simCluster) restartInTurn(kind) {
	for _, m := range c.shuffled() {
		c.stop(m)
		c.awaitStopped(m)
		c.await(func() error { return m.ask("/readyz", nil) })
	}
}

// loseVolume kills a node and empties its data directory, if the others have a majority without it.
func (c *simCluster) loseVolume(k kind) {
	c.awaitNodes()
	if len(c.enabled()) < 3 {
		return
	}
	c.awaitVoters()
	m := c.victim(k)
	c.kill(m, tick)
	m.dir = c.tempDir()
	c.awaitNodes()
}

// awaitVoters waits until the nodes that run have taken over the votes.
func (c *simCluster) awaitVoters() {
	c.await(func() error {
		members := c.process.machine.members()
		voters := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return !m.Voter || !c.machine(m.ID).sound() })
		if len(voters) < 3 {
			return fmt.Errorf("fewer than three of the nodes vote: %+v", members)
		}
		return nil
	})
}

// restoreVolume takes a backup of the stopped cluster, lets the cluster go on, and then restores the volume of the node that had the only
// vote. The other nodes reach it five seconds late.
func (c *simCluster) restoreVolume(k kind) {
	if len(c.enabled()) < 3 {
		return
	}

	machines := c.stopAll()
	m := machines[0]
	backup := c.copyOf(m.dir)
	c.startSoon(machines)
	c.awaitNodes()
	c.awaitVoters()
	c.createConnector(k)
	c.requests.Wait()
	c.kill(m, tick)
	m.dir = backup
	c.cutOffFor(m, 5*time.Second)
	c.wait(2 * time.Second)
	c.createConnectorOn(m)
	c.awaitNodes()
}

// createConnector asks any node for a change, even one that has a fault.
func (c *simCluster) createConnector(k kind) { c.createConnectorOn(c.victim(k)) }

// createConnectorOn asks a node once to create a connector that does nothing, and does not wait for the answer.
func (c *simCluster) createConnectorOn(m *machine) {
	p := m.process
	if p == nil {
		return
	}

	c.serial++
	name := fmt.Sprint("spare", c.serial)
	body := map[string]any{
		"name":          name,
		"initial_state": "STOPPED",
		"config":        map[string]string{"connector.class": "LakehouseSink", "topics": name},
	}

	c.requests.Go(func() {
		err := p.request("POST", "/connectors", body, nil)
		c.note("%s answers the creation of %s: %v", m, name, err)
		if err == nil {
			c.locked(func() { c.acknowledged = append(c.acknowledged, name) })
		}
	})
}

// reconfigure changes the sink's configuration, so that its tasks get new epochs.
func (c *simCluster) reconfigure(kind) {
	c.serial++
	c.await(func() error {
		return c.configure(map[string]string{"commit.interval.ms": strconv.Itoa(2000 + c.serial)})
	})
}

func (c *simCluster) pause(kind) {
	connector := "/connectors/" + pick(c.rand, sourceName, sinkName)
	c.call("PUT", connector+pick(c.rand, "/pause", "/stop"), nil, nil)
	c.wait(c.faultLength())
	c.call("PUT", connector+"/resume", nil, nil)
}

func (c *simCluster) eraseIfKeyed(k kind) {
	if k != keyless {
		c.erase(k)
	}
}

// updatePerson changes the row that will be erased next, once in each of some ticks.
func (c *simCluster) updatePerson(k kind, ticks int) {
	for range ticks {
		c.db.commit(func(x *transaction) {
			t := x.edit(k)
			if i := slices.IndexFunc(t.rows, row.erasable); i >= 0 {
				x.update(t, i, t.rows[i].with("n", c.db.next()))
			}
		})
		c.wait(tick)
	}
}

// eraseBehind returns the step that erases a person while a table's owner has a fault, and ends the fault when the erasure is done. The
// person's row has just changed several times, so the owner has it in memory.
func eraseBehind(start func(*simCluster, *machine, time.Duration)) func(*simCluster, kind) {
	return func(c *simCluster, k kind) {
		c.awaitNodes()
		if k == keyless || len(c.enabled()) < 3 {
			return
		}

		c.awaitVoters()
		c.awaitTable(k, c.db.newest())
		c.updatePerson(k, 5+c.rand.IntN(4)) // for longer than the interval of commits
		m := c.owner(k)
		if m == nil {
			return
		}

		start(c, m, untilRepaired)
		c.chooseNode()
		c.erase(k)
		c.await(c.finished)
		c.repair()
	}
}
