package simulation

import (
	"slices"
	"time"
)

// The steps in this file start faults of a cluster. Each fault ends by itself, so the next step meets it.

// victim picks the leader, the owner of a table, or any node.
func (c *simCluster) victim(k kind) *machine {
	anyNode := pick(c.rand, c.enabled()...)
	m := pick(c.rand, c.leader(), c.owner(k), anyNode)
	if m == nil || !m.enabled {
		return anyNode
	}
	return m
}

// owner returns the machine that merges a silver table, or nil.
func (c *simCluster) owner(k kind) *machine {
	tasks, _ := c.assignments(sinkName) // a node that does not answer knows no owner
	if i := slices.IndexFunc(tasks, func(t assignment) bool { return t.Table == c.path(k) }); i >= 0 {
		return c.machine(tasks[i].Node)
	}
	return nil
}

// shuffled returns the machines of the cluster in random order.
func (c *simCluster) shuffled() []*machine {
	machines := c.enabled()
	c.rand.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	return machines
}

// untilRepaired is the length of a fault that outlasts every wait of a step.
const untilRepaired = 30 * time.Minute

// faultLength picks how long a fault lasts. The lengths lie between those at which a node loses its tasks, its vote, and the health ok.
func (c *simCluster) faultLength() time.Duration {
	if c.faultsLast {
		return untilRepaired
	}
	base := pick(c.rand, 2*time.Second, 2*time.Second, 6*time.Second, 6*time.Second, 13*time.Second, okWhileStill+2*sampleEvery)
	return base + time.Duration(c.rand.IntN(1000))*time.Millisecond
}

// afflict injects some faults into a machine for a while, and returns the time at which they end.
func (c *simCluster) afflict(m *machine, d time.Duration, faults ...fault) time.Time {
	c.note("    on %s for %v", m, d)
	until := time.Now().Add(d)
	for _, f := range faults {
		m.suffer(f, until)
	}
	return until
}

// isolate drops all packets between a machine and the other nodes.
func (c *simCluster) isolate(m *machine, until time.Time) {
	for _, other := range c.machines {
		if other != m {
			c.links.drop(link{m.name, other.name}, until)
			c.links.drop(link{other.name, m.name}, until)
		}
	}
}

// freezeAtNextWrite stops a node's traffic with the other nodes and the lake, in the middle of a write to a table. A test cannot stop
// goroutines, so this is how the others see a frozen process. The lake answers a little later than the nodes, so that the node may get its
// lease back while a task is still stopping.
func (c *simCluster) freezeAtNextWrite(m *machine, d time.Duration) {
	lakeDelay := time.Duration(100+c.rand.IntN(500)) * time.Millisecond
	m.swapAtNextWrite(func() {
		until := c.afflict(m, d, partitioned)
		c.isolate(m, until)
		m.suffer(lakeHangs, until.Add(lakeDelay))
	})

	for end := time.Now().Add(3 * time.Second); m.remaining(lakeHangs) <= 0 && time.Now().Before(end); {
		c.wait(tick)
	}
	if freeze := m.swapAtNextWrite(nil); freeze != nil { // the node has no table
		freeze()
	}
}

// stall freezes a node for 0.5 to 3 seconds.
func (c *simCluster) stall(k kind) {
	c.freezeAtNextWrite(c.victim(k), time.Duration(500+c.rand.IntN(2500))*time.Millisecond)
}

// stallOwner freezes the owner of a table for longer than its lease, but not so long that the leader gives its tasks away. The owner is
// a follower, since an election would change the Raft state, which wakes all nodes. It has not read the cluster's record for a while, so
// it stops its tasks.
func (c *simCluster) stallOwner(k kind) {
	m := c.owner(k)
	if m == nil {
		return
	}
	if m == c.leader() {
		c.note("leadership moves: %v", c.try("PUT", "/sluice/v1/cluster/leader", nil, nil))
	}

	c.afflict(m, 15*time.Second, recordLost)
	c.wait(10 * time.Second)
	c.freezeAtNextWrite(m, 1020*time.Millisecond)
}

func (c *simCluster) freeze(k kind) { c.freezeAtNextWrite(c.victim(k), c.faultLength()) }

// cutOff separates a node from the others. It still reaches Kafka, the database and the lake.
func (c *simCluster) cutOff(k kind) { c.cutOffFor(c.victim(k), c.faultLength()) }

func (c *simCluster) cutOffFor(m *machine, d time.Duration) {
	c.isolate(m, c.afflict(m, d, partitioned))
}

func (c *simCluster) cutOffWithoutLake(k kind) {
	m := c.victim(k)
	c.isolate(m, c.afflict(m, c.faultLength(), partitioned, pick(c.rand, lakeLost, lakeHangs)))
}

// blockInbound lets nobody connect to a node, whose own connections work. A firewall may drop the packets, or reject them.
func (c *simCluster) blockInbound(k kind) {
	m := c.victim(k)
	block := pick(c.rand, c.links.drop, c.links.refuse)
	until := c.afflict(m, c.faultLength(), partitioned)
	for _, other := range c.machines {
		if other != m {
			block(link{other.name, m.name}, until)
		}
	}
}

// blockOutbound lets a node connect to no other one, although they can connect to it.
func (c *simCluster) blockOutbound(k kind) {
	m := c.victim(k)
	block := pick(c.rand, c.links.drop, c.links.refuse)
	until := c.afflict(m, c.faultLength(), partitioned)
	for _, other := range c.machines {
		if other != m {
			block(link{m.name, other.name}, until)
		}
	}
}

// cutLink separates two nodes, which both still reach the rest.
func (c *simCluster) cutLink(k kind) {
	a, b := c.victim(k), pick(c.rand, c.enabled()...)
	if a != b {
		until := c.afflict(a, c.faultLength(), partitioned)
		c.afflict(b, time.Until(until), partitioned)
		c.links.drop(link{a.name, b.name}, until)
		c.links.drop(link{b.name, a.name}, until)
	}
}

// split separates the leader and up to half of the nodes from the rest.
func (c *simCluster) split(k kind) {
	first := c.victim(k)
	rest := slices.DeleteFunc(c.shuffled(), func(m *machine) bool { return m == first })
	side := append(rest[:max(len(rest)-1, 0)/2], first)
	d := c.faultLength()
	for _, m := range side {
		until := c.afflict(m, d, partitioned)
		for _, other := range c.where(func(m *machine) bool { return !slices.Contains(side, m) }) {
			c.links.drop(link{m.name, other.name}, until)
			c.links.drop(link{other.name, m.name}, until)
		}
	}
}

// cutAll separates all nodes from each other, so that there is no leader.
func (c *simCluster) cutAll(kind) {
	d := c.faultLength()
	for _, m := range c.enabled() {
		c.cutOffFor(m, d)
	}
}

func (c *simCluster) killNode(k kind) {
	c.kill(c.victim(k), pick(c.rand, 0, c.faultLength()))
}

// crashNode kills a node at one of its next writes to the lake.
func (c *simCluster) crashNode(k kind) {
	if m := c.victim(k); m.running() {
		m.downTime = pick(c.rand, 0, c.faultLength())
		m.process.fuse.Store(1 + c.rand.Int64N(10))
		c.wait(2 * time.Second)
	}
}

// powerOff kills a node together with its machine, so that not even its port answers.
func (c *simCluster) powerOff(k kind) {
	m := c.victim(k)
	d := c.faultLength()
	c.cutOffFor(m, d)
	c.kill(m, d)
}

// killMajority kills at least half of the nodes, and perhaps all.
func (c *simCluster) killMajority(kind) {
	machines := c.shuffled()
	d := c.faultLength()
	for _, m := range machines[c.rand.IntN(len(machines)/2+1):] {
		c.kill(m, d+time.Duration(c.rand.IntN(2000))*time.Millisecond)
	}
}

// suffering returns the step that gives one node a fault that needs nothing else.
func suffering(f fault) func(*simCluster, kind) {
	return func(c *simCluster, k kind) { c.afflict(c.victim(k), c.faultLength(), f) }
}

// loseBroker makes one broker refuse the connections of a node. A broker that hangs cannot be simulated, because the Kafka client waits
// for it under a sync.Mutex.
func (c *simCluster) loseBroker(k kind) {
	m := c.victim(k)
	c.links.refuse(link{m.name, brokerName(c.rand.IntN(brokers))}, c.afflict(m, c.faultLength(), brokerLost))
}

// stopBroker makes one broker refuse all connections. Its partitions get no other leader.
func (c *simCluster) stopBroker(kind) {
	broker := brokerName(c.rand.IntN(brokers))
	d := c.faultLength()
	for _, m := range c.enabled() {
		c.links.refuse(link{m.name, broker}, c.afflict(m, d, brokerLost))
	}
}

// loseKafka makes all brokers refuse the connections of a node.
func (c *simCluster) loseKafka(k kind) {
	m := c.victim(k)
	until := c.afflict(m, c.faultLength(), brokerLost)
	for i := range brokers {
		c.links.refuse(link{m.name, brokerName(i)}, until)
	}
}

// sickDisk returns the step that injects a fault into the disk of a node, and then makes the node write to it.
func sickDisk(f fault) func(*simCluster, kind) {
	return func(c *simCluster, k kind) {
		c.afflict(c.victim(k), c.faultLength(), f)
		c.createConnector(k)
	}
}

// healWithin is how long a cluster may take to work around a sick node. The manual says about half a minute for the slowest case, to which
// a task that does not stop adds the 30 seconds that it has for its release.
const healWithin = 75 * time.Second

// lasting returns a step that starts the fault of one node, and ends it only when the others have taken over: all tables are fresh, and
// the cluster accepts changes.
func lasting(start func(*simCluster, kind)) func(*simCluster, kind) {
	return func(c *simCluster, k kind) {
		c.awaitNodes()
		if len(c.enabled()) < 3 {
			return
		}

		c.awaitVoters()
		began := time.Now()
		c.faultsLast = true
		start(c, k)
		c.faultsLast = false
		c.wait(3 * time.Second)
		c.catchUp()
		c.reconfigure(k)
		c.catchUp()
		if took := time.Since(began); took > healWithin {
			c.fatal("the other nodes have needed %v to take over", took)
		}
		c.repair()
	}
}

// stayWithoutLeader separates all nodes of a cluster at rest, and expects the silver tables to stay fresh.
func (c *simCluster) stayWithoutLeader(k kind) {
	c.recover()
	c.awaitRest()
	c.faultsLast = true
	c.cutAll(k)
	c.faultsLast = false
	c.wait(15 * time.Second) // a node that could not continue has stopped by now
	now := c.db.newest()
	for _, k := range c.kinds {
		c.awaitTable(k, now)
	}
	c.repair()
}

// outliveTheMajority kills all nodes except the owner of a table. That node must not call the table stalled, since it still merges.
func (c *simCluster) outliveTheMajority(k kind) {
	c.recover()
	c.awaitRest()
	survivor := c.owner(k)
	for _, m := range c.enabled() {
		if m != survivor {
			c.kill(m, 2*time.Minute)
		}
	}

	// Its first seconds without a leader are like those of any election.
	var shown health
	for end := time.Now().Add(okWhileStill + 2*sampleEvery); time.Now().Before(end) && shown.Health != "stalled"; {
		c.wait(500 * time.Millisecond)
		var tables []health
		c.must(survivor.ask("/sluice/v1/tables", &tables))
		shown = tables[slices.IndexFunc(tables, func(h health) bool { return h.Path == c.path(k) })]
	}

	c.note("%s says %+v", survivor, shown)
	if shown.Health != "attention" {
		c.fatal("%s is %s without a leader: %s", shown.Path, shown.Health, shown.Reason)
	}
}

// repair ends all faults of machines and links.
func (c *simCluster) repair() {
	c.note("the faults end")
	c.links.repair()
	for _, m := range c.machines {
		m.repair()
	}
}
