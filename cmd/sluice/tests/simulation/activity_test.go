package simulation

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/ports"
)

// awaitActivity waits until all running nodes give the same lists, and those of the source and the sink contain some texts.
func (c *simCluster) awaitActivity(texts ...string) {
	c.await(func() error {
		var all strings.Builder
		for _, connector := range []string{sourceName, sinkName} {
			var previous apitypes.Activity
			for i, m := range c.where((*machine).sound) {
				var list apitypes.Activity
				if err := m.ask("/sluice/v1/connectors/"+connector+"/activity", &list); err != nil {
					return err
				}
				if i > 0 && !reflect.DeepEqual(list, previous) {
					return fmt.Errorf("%s lists %v, and another node %v", m, list, previous)
				}
				previous = list
			}

			for _, e := range previous.Events {
				fmt.Fprintln(&all, connector, e.Time.Format(time.TimeOnly), e.Text)
			}
		}

		for _, text := range texts {
			if !strings.Contains(all.String(), text) {
				return fmt.Errorf("the activity lacks %q:\n%s", text, &all)
			}
		}
		return nil
	})
}

func TestTheActivityTellsOfABadNight(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, founders: 3, latency: time.Millisecond}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		var told []string
		tells := func(texts ...string) {
			c.recover()
			told = append(told, texts...)
			c.awaitActivity(told...)
		}

		tells("was created", "was read from the database", "A complete snapshot arrived")
		c.take("add a column", plain)
		tells("was added")
		c.take("rebuild", plain)
		tells("A rebuild of", "finished")
		c.take("erase", plain)
		tells("ended as done")
		c.truncate(plain)
		tells("A TRUNCATE in the source")

		// Whichever node had the tasks, they are on n3 after this.
		for _, method := range []string{"PUT", "DELETE"} {
			for _, node := range []string{"n1", "n2"} {
				c.call(method, "/sluice/v1/cluster/members/"+node+"/drain", nil, nil)
			}
			if method == "PUT" {
				c.wait(time.Minute)
				c.awaitActivity("which was drained")
			}
		}

		c.kill(c.machine("n3"), 10*time.Second)
		tells("moved from n3, which had died")

		for _, m := range c.enabled() {
			m.suffer(lakeLost, time.Now().Add(time.Minute))
		}

		c.wait(30 * time.Second)
		var during apitypes.Activity
		c.must(c.machine("n1").ask("/sluice/v1/connectors/"+sinkName+"/activity", &during))
		if e := during.Events[0]; !e.Open || time.Since(e.Time) < 20*time.Second || !strings.Contains(e.Text, "n3 could not reach the lake") {
			c.fatal("during the outage, the activity is %v", during)
		}
		tells("n1, n2 and n3 could not reach the lake for")

		c.startSoon(c.stopAll())
		tells("shut down", "started with version")

		c.wait(time.Minute)
		for _, m := range c.enabled() {
			c.kill(m, 2*time.Minute)
		}
		tells("stopped without a shutdown, and stayed down for 2m")
	})
}

func TestTheActivityTellsThatANodeIsBack(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, founders: 3, latency: time.Millisecond}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		c.recover()

		// The leader has no tasks after this, so it stays the leader while their owner is cut off.
		c.call("PUT", "/sluice/v1/cluster/members/"+c.leader().name+"/drain", nil, nil)
		c.wait(time.Minute)

		owner := c.owner(plain)
		c.cutOffFor(owner, 10*time.Second)
		c.wait(time.Minute)
		c.awaitActivity("moved from "+owner.name+", which had died or stopped responding", owner.name+" responded again")
	})
}
