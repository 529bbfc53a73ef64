package simulation

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/ports"
)

// okWhileStill is how long a node may call a table ok that is not being updated. The manual gives a task 30 seconds to
// notice a fault. Its longer limit is for tasks that notice nothing, which no fault of the simulation should cause. The rest covers the
// interval of commits, the moment in which the verdict travels, and the interval of the samples.
const okWhileStill = 30*time.Second + 3*sampleEvery

// progress is what a watcher remembers of a table.
type progress struct {
	// shown is the newest transaction that the table has shown, and advanced is when that was noticed.
	shown    uint64
	advanced time.Time
	// ok is for how long the node has called the table ok since then. Interruptions do not reset it.
	ok time.Duration
}

// watchProgress fails the run if a node calls a table ok that is wrong or is not being updated, although the application keeps writing.
// Each node has its own watcher, since one that is cut off must not say ok either. It returns when the process is dead.
func (c *simCluster) watchProgress(p *process) {
	seen := map[string]progress{}
	for {
		time.Sleep(sampleEvery)
		if p.dead.Load() {
			return
		}

		var tables []listedTable
		listedAt := time.Now()
		_ = p.request("GET", "/sluice/v1/tables", nil, &tables) // a node that does not answer calls no table ok
		for _, topic := range eventTopics {
			c.checkTime(p, tables, listedAt, eventsPath(topic), c.firstMissingEvent(topic))
		}

		for path, shows := range c.busyTables() {
			s := seen[path]
			x, err := shows()
			if err == nil {
				c.checkTime(p, tables, listedAt, path, c.firstChangeAfter(x, path))
			}

			switch {
			case err == nil && x.commit > s.shown:
				s = progress{shown: x.commit, advanced: time.Now()}
			case slices.ContainsFunc(tables, func(t listedTable) bool { return t.health == health{Path: path, Health: "ok"} }):
				s.ok += sampleEvery
			}

			if s.ok > okWhileStill {
				c.fail("%s has called %s ok for %v, but it has not advanced since %v (%v)", p.machine, path, s.ok, s.advanced.Sub(c.began), err)
			}
			seen[path] = s
		}
	}
}

// busyTables returns, by path, functions that return the transaction that a table shows.
func (c *simCluster) busyTables() map[string]func() (*transaction, error) {
	tables := map[string]func() (*transaction, error){goldPath: func() (*transaction, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.goldShows()
	}}
	for _, k := range c.busy() {
		tables[c.path(k)] = func() (*transaction, error) { return c.shows(k) }
	}
	return tables
}

// A task that is restarted or moved gets its full time to find Kafka again. Only the observers know for how long the table has stood still.
func TestRestartsDoNotHideAnOutageOfKafka(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, founders: 3}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		until := c.loseKafkaEverywhere(2 * okWhileStill)
		for time.Now().Before(until) {
			c.wait(okWhileStill / 3)
			for _, connector := range []string{sourceName, sinkName} {
				c.call("POST", "/connectors/"+connector+"/restart?includeTasks=true", nil, nil)
			}
		}
	})
}

// No node has watched the tables for long enough to call them stalled, but none has a reason to call them ok either.
func TestNewNodesCallNoTableOKDuringAnOutageOfKafka(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, founders: 3}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		c.loseKafkaEverywhere(2 * okWhileStill)
		c.restartInTurn(plain)
		c.wait(okWhileStill / 3) // for a whole round of each observer, which waits for the brokers

		for _, m := range c.enabled() {
			var tables []health
			c.must(m.ask("/sluice/v1/tables", &tables))
			for path := range c.busyTables() {
				i := slices.IndexFunc(tables, func(h health) bool { return h.Path == path })
				if i < 0 || tables[i].Health == "ok" {
					c.fatal("%s omits %s, or calls it ok: %v", m, path, tables)
				}
			}
		}
	})
}

// loseKafkaEverywhere makes all brokers refuse the connections of all nodes for a while, and returns the time at which that ends.
func (c *simCluster) loseKafkaEverywhere(d time.Duration) (until time.Time) {
	for _, m := range c.enabled() {
		until = c.afflict(m, d, brokerLost)
		for i := range brokers {
			c.links.refuse(link{m.name, brokerName(i)}, until)
		}
	}
	return until
}
