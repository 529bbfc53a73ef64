package clusterstate

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// stopsWithin is the time that docs/node-reference.md gives for a node that is cut off.
const stopsWithin = 15 * time.Second

func (c *testCluster) cut(nodes ...string) {
	for _, node := range nodes {
		c.cutOff.Store(node, c.index.Load())
	}
}

func (c *testCluster) declareDead() { c.membersChangedAt.Store(c.index.Add(1)) }

func TestWhetherANodeWithoutALeaseContinues(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		incident  func(c *testCluster, own *storetest.Bucket)
		continues bool
	}{
		"the others are down": {func(c *testCluster, _ *storetest.Bucket) {
			c.stop("n1")
			c.stop("n2")
		}, true},
		"no node has a leader":    {func(c *testCluster, _ *storetest.Bucket) { c.cut("n1", "n2") }, true},
		"a leader has gone on":    {func(c *testCluster, _ *storetest.Bucket) { c.declareDead() }, false},
		"the log was cut shorter": {func(c *testCluster, _ *storetest.Bucket) { c.index.Store(1) }, false},
		"it cannot read the lake": {func(c *testCluster, own *storetest.Bucket) {
			c.cut("n1", "n2")
			own.Fail(storetest.Get, "", errRefused)
		}, false},
		"an earlier release has written the heartbeat": {func(c *testCluster, own *storetest.Bucket) {
			c.cut("n1", "n2")
			must(c.t, own.Put(c.t.Context(), heartbeatKey(c.id), []byte(`{"version": 1, "unix_ms": 1, "writing": true}`)))
		}, false},
		"another cluster has taken over": {func(c *testCluster, own *storetest.Bucket) {
			c.cut("n1", "n2")
			startCluster(c.t, "next", "host-", own.Bucket).run("shop", "orders")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lake := mem.New("lake")
				own := storetest.Wrap(lake)
				c := startCluster(t, "first", "host-", lake, lake, own)
				c.index.Store(100)
				c.run("shop", "orders")
				pass(time.Minute)
				c.cut("n3")
				if !c.node("n3").Undisputed() {
					t.Fatal("the node would stop at the moment at which it loses its lease")
				}

				tc.incident(c, own)
				pass(stopsWithin)
				for range 100 {
					if got := c.node("n3").Undisputed(); got != tc.continues {
						t.Fatalf("the node continues: %v, want %v", got, tc.continues)
					}
					pass(time.Second)
				}
			})
		})
	}
}

func TestANodeOfANewClusterContinuesAsSoonAsItRunsTasks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		nodes := []string{"n1", "n2", "n3"}
		c := startCluster(t, "first", "host-", lake, lake, lake)
		c.wantAdmitted(nodes...)

		c.cut(nodes...)
		for _, node := range nodes {
			if !c.node(node).Undisputed() {
				t.Errorf("%s would stop its tasks", node)
			}
		}
	})
}

func TestFormerOwnersHaveStoppedAfterTheWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		shared, own := storetest.Wrap(lake), storetest.Wrap(lake)
		c := startCluster(t, "first", "host-", shared, shared, own)
		pass(time.Minute)
		shared.Fail(storetest.Put, "", errNoSpace) // so the heartbeat cannot announce the death
		c.cut("n3")
		c.declareDead()
		time.AfterFunc(time.Minute, func() {
			own.Fail(storetest.Get, "", errRefused) // so the node relies on its last sighting for as long as it may
			shared.Unhook()
		})

		index, err := c.node("n2").AwaitFormerOwners(t.Context())
		must(t, err)
		if index != c.index.Load() || c.node("n3").Undisputed() {
			t.Fatalf("the wait ended with index %d, want %d; the former owner continues: %v", index, c.index.Load(), c.node("n3").Undisputed())
		}
	})
}
