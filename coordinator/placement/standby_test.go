package placement

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func withStandbys(n int) cluster.Needs {
	return cluster.Needs{Together: true, Standbys: func(cluster.Task) int { return n }}
}

// What nodes report about an index, from the least to the most.
var (
	indexFails = cluster.KeyIndex{Following: true, Problem: "no"}
	indexLeft  = cluster.KeyIndex{}
	indexGrows = cluster.KeyIndex{Following: true}
	indexReady = cluster.KeyIndex{Following: true, Ready: true}
)

func TestChoiceOfStandbys(t *testing.T) {
	for name, tc := range map[string]struct {
		standbys  int
		prepare   func(*testCluster)
		followers string
	}{
		"none":                   {0, func(*testCluster) {}, ""},
		"one":                    {1, func(*testCluster) {}, "b:t:false"},
		"two":                    {2, func(*testCluster) {}, "b:t:false c:t:false"},
		"more than there can be": {5, func(*testCluster) {}, "b:t:false c:t:false"},
		"not a draining node":    {2, func(c *testCluster) { c.in.Nodes[1].Draining = true }, "c:t:false"},
		"not an older release":   {2, func(c *testCluster) { c.in.Reports["b"] = Report{} }, "c:t:false"},
		"not a barred node":      {2, func(c *testCluster) { c.in.Bars = map[Seat]Bar{{tableTask("t"), "b"}: Blocked} }, "c:t:false"},
		"not the warm owner":     {1, func(c *testCluster) { c.has("a", indexReady) }, "b:t:false"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(withStandbys(tc.standbys), "t")
			tc.prepare(c)
			c.want(t, "aaa", tc.followers)
		})
	}
}

func TestWarmerNodeIsPreferred(t *testing.T) {
	ranks := []cluster.KeyIndex{indexFails, indexLeft, indexGrows, indexReady}
	for i, less := range ranks {
		for _, more := range ranks[i+1:] {
			for _, nodes := range [][2]string{{"b", "c"}, {"c", "b"}} {
				warmer := nodes[1]
				c := newCluster(withStandbys(1), "t")
				c.has(nodes[0], less)
				c.has(warmer, more)
				c.want(t, "aaa", warmer+":t:false")
				c.kill(0)
				c.want(t, warmer+warmer+warmer, "")
			}
		}
	}
}

func TestStandbyStaysUntilItsNodeGoes(t *testing.T) {
	c := newCluster(withStandbys(1), "t")
	c.want(t, "aaa", "b:t:false")
	c.has("c", indexReady)
	c.want(t, "aaa", "b:t:false")
	c.in.Nodes[1].Draining = true
	c.want(t, "aaa", "c:t:false")
	c.in.Nodes[1].Draining = false
	c.want(t, "aaa", "c:t:false")
	c.kill(2)
	c.want(t, "aaa", "b:t:false")
	c.in.Needs["c"] = withStandbys(0)
	c.want(t, "aaa", "")
}

func TestStandbysAreSpread(t *testing.T) {
	c := newCluster(withStandbys(0), "t", "u", "v", "w", "x", "y")
	for i := range c.in.Current {
		c.in.Current[i].Node = "a"
	}

	for i, topic := range []string{"t", "u", "v", "w"} { // one more table asks for a standby in each round
		c.in.Needs["c"] = cluster.Needs{Standbys: func(task cluster.Task) int {
			if task.ID.Table <= topic {
				return 1
			}
			return 0
		}}

		c.plan()
		if onB, onC := len(c.standbys["b"]), len(c.standbys["c"]); onB != (i+2)/2 || onC != (i+1)/2 {
			t.Fatalf("of %d standbys, b has %d and c has %d", i+1, onB, onC)
		}
	}

	c.in.Needs["c"] = withStandbys(1)
	c.plan()
	if onB, onC := len(c.standbys["b"]), len(c.standbys["c"]); onB != 3 || onC != 3 {
		t.Errorf("of 6 standbys, b has %d and c has %d", onB, onC)
	}
}

func TestStandbyBecomesTheNextOwnerOfADrain(t *testing.T) {
	c := newCluster(withStandbys(1), "t")
	c.has("c", indexGrows)
	c.want(t, "aaa", "c:t:false")
	c.in.Nodes[0].Draining = true
	c.want(t, "aaa", "c:t:true")
	if task := c.standbys["c"][0].Task; !slices.Equal(task.Topics, []string{"t"}) {
		t.Errorf("the next owner is told of the task %+v", task)
	}

	c.has("b", indexReady) // that does not call off a warm-up that has begun
	c.want(t, "aaa", "c:t:true")
	c.has("c", indexReady)
	if owners := c.plan(); owners != "ccc" {
		t.Fatalf("the owners are %s", owners)
	}
	c.want(t, "ccc", "b:t:false")
}

func TestOnlyTheFamilyOfAColdTableWaits(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, "t", "u")
	for i := range c.in.Current {
		c.in.Current[i].Node = "a"
	}

	c.kill(2)
	c.in.Nodes[0].Draining = true
	c.want(t, "aaaaaa", "b:t:true b:u:true")
	c.has("b", indexLeft)
	c.want(t, "aaaaaa", "b:t:true b:u:true")
	c.has("b", indexReady)
	c.want(t, "bbbaaa", "b:u:true")
}

// A move names the epoch that it ends. One that was held back must not be proposed for an assignment that has changed since.
func TestHeldMoveFollowsItsAssignment(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*cluster.Assignment)
		moves  int
	}{
		"restarted": {func(a *cluster.Assignment) { a.Epoch = 7 }, 3},
		"revoked":   {func(a *cluster.Assignment) { a.Revoked, a.Next = true, "c" }, 0},
	} {
		c := newCluster(cluster.Needs{Together: true}, "t")
		c.in.Nodes[0].Draining = true
		c.want(t, "aaa", "b:t:true")
		for i := range c.in.Current {
			tc.change(&c.in.Current[i])
		}

		c.has("b", indexReady)
		moves, _ := c.Plan(c.in)
		if len(moves) != tc.moves || slices.ContainsFunc(moves, func(mv Move) bool { return mv.Epoch != 7 }) {
			t.Errorf("%s: the moves are %+v", name, moves)
		}
	}
}

func TestBalancingGivesNoTableToANodeThatFailsToWarmItUp(t *testing.T) {
	for name, then := range map[string]func(*testCluster){
		"drain":    func(c *testCluster) { c.in.Nodes[0].Draining = true },
		"failover": func(c *testCluster) { c.kill(0) },
		"recovery": nil,
	} {
		c := newCluster(cluster.Needs{Together: true}, "t", "u", "v", "w")
		for i := range c.in.Current {
			c.in.Current[i].Node = "a"
			c.in.Loads[c.in.Current[i].Task.ID] = cluster.Core / 20
		}
		c.kill(2)
		c.in.Rebalance = true

		// Like a real node, b reports only on the tables that it is asked to follow.
		run := func(rounds int, outcome cluster.KeyIndex) (tasksOnB, warmUps int) {
			for range rounds {
				tasksOnB = strings.Count(c.plan(), "b")
				clear(c.in.Reports["b"].Indexes)
				for _, standby := range c.standbys["b"] {
					c.in.Reports["b"].Indexes[standby.Task.ID] = outcome
					warmUps++
				}
			}
			return tasksOnB, warmUps
		}

		tasks, warmUps := run(2*roundsPerMinute, indexFails)
		expect.Equal(t, tasks, 0, name)
		expect.Equal(t, warmUps, 4, name)

		if then == nil {
			tasks, _ = run(3*roundsPerMinute, indexReady)
			expect.Equal(t, tasks, 6, name)
			continue
		}

		then(c)
		tasks, _ = run(2, indexFails)
		expect.Equal(t, tasks, 12, name)
	}
}

func TestDrainTriesEachNodeOnce(t *testing.T) {
	for owners, outcome := range map[string]cluster.KeyIndex{"ccc": indexReady, "bbb": indexFails} {
		c := newCluster(cluster.Needs{Together: true}, "t")
		c.in.Nodes[0].Draining = true
		c.in.Rebalance = true
		c.want(t, "aaa", "b:t:true")

		c.has("b", indexFails)
		for range 2 * warmUpRetryRounds {
			c.want(t, "aaa", "c:t:true")
			clear(c.in.Reports["b"].Indexes)
		}

		c.has("c", outcome)
		c.want(t, owners, "")
	}
}

func TestFailoverAvoidsAStandbyThatFails(t *testing.T) {
	c := newCluster(withStandbys(1), "t")
	c.want(t, "aaa", "b:t:false")
	c.has("b", indexFails)
	c.kill(0)
	c.want(t, "ccc", "")
}
