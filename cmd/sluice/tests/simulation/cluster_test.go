package simulation

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/connectors/config"
)

const (
	maxNodes = 5
	brokers  = 3
	// clusterPorts is the number of ports that a cluster needs: one for the database, and one for each node and broker.
	clusterPorts = 1 + maxNodes + brokers
)

// clusterSetup is what stays the same during the run of a cluster.
type clusterSetup struct {
	setup
	// founders is the number of nodes at the beginning.
	founders int
	// latency is that between two nodes, in one direction.
	latency time.Duration
	// tinyLimits lets the leader move only one task at a time, and makes the nodes trim their Raft logs to a few entries.
	tinyLimits bool
	// withoutConnectors leaves out the source, its sink and the gold table.
	withoutConnectors bool
	// withFiles gives all nodes one connectors.dir.
	withFiles bool
}

// simCluster is a world in which several nodes run the source, the sink and the gold table, with Kafka between the first two.
// world.process is the node that gets the operator's next request.
type simCluster struct {
	*world
	founders   int
	latency    time.Duration
	tinyLimits bool
	// connectorsDir is empty without clusterSetup.withFiles.
	connectorsDir string

	links    *network
	machines []*machine
	names    map[string]string // of the machines of nodes and brokers, by address
	// faultsLast makes the faults that begin now last until they are repaired.
	faultsLast bool
	// moreConnectors run beside the source, the sink and the gold table.
	moreConnectors []string
	// turn rotates the operator's requests over the nodes.
	turn int
	// outageEnd is the last time at which the lake had faults for all nodes.
	outageEnd time.Time
	// leaderless is since when the nodes that have a majority have had no leader, or zero.
	leaderless time.Time

	// requests are the operator's changes that have not been answered yet.
	requests sync.WaitGroup
	// acknowledged has the connectors whose creation a node has confirmed. world.mu guards it.
	acknowledged []string
	serial       int

	promises promises
}

// simulateCluster runs a cluster until it has copied the tables, calls steps, and waits until all is well again. It uses clusterPorts
// ports, beginning with port.
func simulateCluster(t *testing.T, port int, seed uint64, s clusterSetup, steps func(*simCluster)) {
	inCluster(t, port, seed, s, func(c *simCluster) {
		c.recover()
		steps(c)
		c.recover()
		c.awaitRest()
		c.checkVersions()
	})
}

// inCluster calls run as soon as a new cluster has its connectors.
func inCluster(t *testing.T, port int, seed uint64, s clusterSetup, run func(*simCluster)) {
	inWorld(t, port, seed, s.setup, func(w *world) {
		c := &simCluster{
			world:      w,
			founders:   s.founders,
			latency:    s.latency,
			tinyLimits: s.tinyLimits,
			links:      newNetwork(),
			names:      map[string]string{},
		}
		if s.withFiles {
			c.connectorsDir = w.tempDir()
		}

		w.note("%d nodes, %v between them, tiny limits: %t", s.founders, s.latency, s.tinyLimits)
		w.everyTick = c.supervise
		c.startBrokers()
		for i := range maxNodes {
			m := &machine{name: fmt.Sprint("n", i+1), address: loopback(port + 1 + i), dir: w.tempDir(), until: map[fault]time.Time{}}
			c.names[m.address] = m.name
			c.machines = append(c.machines, m)
		}

		for _, m := range c.machines[:s.founders] {
			c.start(m)
		}

		c.chooseNode()
		if !s.withoutConnectors {
			c.createConnectors()
		}
		run(c)
	})
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func brokerName(i int) string { return fmt.Sprint("broker", i) }

func (c *simCluster) startBrokers() {
	var ports []int
	for i := range brokers {
		ports = append(ports, c.port+1+maxNodes+i)
		c.names[loopback(ports[i])] = brokerName(i)
	}
	kafka := &endpoint{network: c.links}
	c.startBroker(kfake.Ports(ports...), kfake.ListenFn(kafka.listen))
}

// createConnectors creates the connectors that a mirror would have.
func (c *simCluster) createConnectors() {
	source := c.sourceProperties()
	source[config.FollowKey] = "true"
	sink := c.sinkProperties()
	sink["connector.class"] = "LakehouseSink"
	sink["cdc.format"] = "debezium"
	sink["silver.snapshot.sweep.max.percent"] = "100"
	sink["topics.regex"] = regexp.QuoteMeta(topicPrefix) + ".+"
	if !c.variablePath {
		sink["transactions.source"] = sourceName
	}

	c.call("PUT", "/connectors/"+sourceName+"/config", source, nil)
	c.call("PUT", "/connectors/"+sinkName+"/config", sink, nil)
	c.defineGold()
}

// where returns the machines that meet a condition.
func (c *simCluster) where(is func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(c.machines), func(m *machine) bool { return !is(m) })
}

// enabled returns the machines of the cluster, including those whose nodes will start again.
func (c *simCluster) enabled() []*machine { return c.where(func(m *machine) bool { return m.enabled }) }

// supervise runs at every tick.
func (c *simCluster) supervise() {
	if c.outage.Load() != nil {
		c.outageEnd = time.Now()
	}
	for _, m := range c.machines {
		c.superviseMachine(m)
	}
	c.chooseNode()
	c.watchLeader()
}

// chooseNode selects the node for the next requests, as a load balancer would.
func (c *simCluster) chooseNode() {
	nodes := c.where((*machine).sound)
	if len(nodes) == 0 {
		nodes = c.where((*machine).running)
	}
	if len(nodes) > 0 {
		c.turn++
		c.process = nodes[c.turn%len(nodes)].process
	}
}

// awaitNodes waits until the faults have ended, and the nodes that should run are ready.
func (c *simCluster) awaitNodes() {
	for _, m := range c.machines {
		m.swapAtNextWrite(nil)
		if m.process != nil {
			m.process.fuse.Store(0)
		}
	}

	c.await(func() error {
		if c.outage.Load() != nil {
			return errors.New("the lake has faults")
		}
		for _, m := range c.machines {
			if m.enabled != m.sound() || (!m.enabled && m.process != nil) {
				return fmt.Errorf("%s has a fault, or has not started or stopped yet", m)
			}
		}
		return nil
	})

	c.await(func() error {
		for _, m := range c.enabled() {
			if err := m.ask("/readyz", nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// recover waits for the end of the faults, and then until all is well. It only reads, so the cluster gets no help.
func (c *simCluster) recover() {
	c.awaitNodes()
	c.requests.Wait()
	c.settle()
	c.await(c.allHaveTheChanges)
	c.promises.setJudged(true, c.databasePaths()...)
}

// ask sends a GET request to the node of a machine.
func (m *machine) ask(path string, out any) error {
	if m.process == nil {
		return fmt.Errorf("%s does not run", m)
	}
	if err := m.process.request("GET", path, nil, out); err != nil {
		return fmt.Errorf("%s: %w", m, err)
	}
	return nil
}
