package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// testCluster has three nodes and topics of two partitions, each with its table. It executes moves at once.
type testCluster struct {
	Scheduler
	in       Input
	epoch    uint64
	standbys map[string][]cluster.Standby
}

func tableTask(topic string) cluster.TaskID {
	return cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: topic}
}

func newCluster(needs cluster.Needs, topics ...string) *testCluster {
	c := &testCluster{in: Input{
		Nodes:   []Node{{ID: "a"}, {ID: "b"}, {ID: "c"}},
		Reports: map[string]Report{},
		Needs:   map[string]cluster.Needs{"c": needs},
		Loads:   map[cluster.TaskID]int64{},
	}}
	for _, n := range c.in.Nodes {
		c.in.Reports[n.ID] = Report{Follows: true, Indexes: map[cluster.TaskID]cluster.KeyIndex{}}
	}

	for _, topic := range topics {
		for p := range int32(2) {
			c.in.Tasks = append(c.in.Tasks,
				cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: topic, Group: p}})
		}
		c.in.Tasks = append(c.in.Tasks, cluster.Task{ID: tableTask(topic), Topics: []string{topic}})
	}

	c.plan()
	return c
}

// plan returns the owners of all tasks after a round.
func (c *testCluster) plan() string {
	var moves []Move
	moves, c.standbys = c.Plan(c.in)
	c.epoch++
	for _, mv := range moves {
		c.in.Current = slices.DeleteFunc(c.in.Current, func(a cluster.Assignment) bool { return a.Task.ID == mv.Task })
		task := c.in.Tasks[slices.IndexFunc(c.in.Tasks, func(t cluster.Task) bool { return t.ID == mv.Task })]
		c.in.Current = append(c.in.Current, cluster.Assignment{Task: task, Node: mv.To, Epoch: c.epoch})
	}

	nodes := map[cluster.TaskID]string{}
	for _, a := range c.in.Current {
		nodes[a.Task.ID] = a.Node
	}
	var owners strings.Builder
	for _, t := range c.in.Tasks {
		owners.WriteString(nodes[t.ID])
	}
	return owners.String()
}

func (c *testCluster) want(t *testing.T, owners, followers string) {
	t.Helper()
	got, following := c.plan(), ""
	for _, n := range c.in.Nodes {
		for _, s := range c.standbys[n.ID] {
			following += fmt.Sprintf("%s:%s:%t ", n.ID, s.Task.ID.Table, s.Next)
		}
	}

	following = strings.TrimSpace(following)
	if got != owners || following != followers {
		t.Fatalf("owners %s and followers %q, want %s and %q", got, following, owners, followers)
	}
}

func (c *testCluster) has(node string, x cluster.KeyIndex) {
	c.in.Reports[node].Indexes[tableTask("t")] = x
}

func (c *testCluster) kill(i int) {
	c.in.Current = slices.DeleteFunc(c.in.Current, func(a cluster.Assignment) bool { return a.Node == c.in.Nodes[i].ID })
	c.in.Nodes = slices.Delete(c.in.Nodes, i, i+1)
}

func TestMoveWaitsForTheNextOwner(t *testing.T) {
	building := cluster.KeyIndex{Following: true}
	for name, tc := range map[string]struct {
		then              func(*testCluster)
		owners, followers string
	}{
		"ready":         {func(c *testCluster) { c.has("b", cluster.KeyIndex{Following: true, Ready: true}) }, "bbb", ""},
		"cannot follow": {func(c *testCluster) { c.has("b", cluster.KeyIndex{Following: true, Problem: "no"}) }, "aaa", "c:t:true"},
		"owner hurries": {func(c *testCluster) { c.in.Reports["a"] = Report{Hurries: true} }, "bbb", ""},
		"older release": {func(c *testCluster) { c.in.Reports["b"] = Report{} }, "bbb", ""},
		"undrained":     {func(c *testCluster) { c.in.Nodes[0].Draining = false }, "aaa", ""},
		"next dies":     {func(c *testCluster) { c.kill(1) }, "aaa", "c:t:true"},
		"owner dies":    {func(c *testCluster) { c.has("b", building); c.kill(0) }, "bbb", ""},
		"new leader":    {func(c *testCluster) { c.has("c", building); c.Scheduler = Scheduler{} }, "aaa", "c:t:true"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(cluster.Needs{Together: true}, "t")
			c.in.Nodes[0].Draining = true
			c.want(t, "aaa", "b:t:true")
			c.want(t, "aaa", "b:t:true")
			tc.then(c)
			c.want(t, tc.owners, tc.followers)
		})
	}
}

func TestStandbyTakesOver(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true, Standbys: func(cluster.Task) int { return 1 }}, "t")
	c.has("c", cluster.KeyIndex{})
	c.want(t, "aaa", "c:t:false")
	c.kill(0)
	c.want(t, "ccc", "")
	c.want(t, "ccc", "b:t:false")
}

func TestATableThatFailsOnItsOwnerWaitsForNoKeyIndex(t *testing.T) {
	move := Move{Task: cluster.TaskID{Kind: cluster.TableTask, Table: "t"}, From: "a", To: "b"}
	for bar, want := range map[Bar]bool{Recovering: true, Failing: false} {
		in := Input{Reports: map[string]Report{"b": {Follows: true}}, Bars: map[Seat]Bar{{move.Task, "a"}: bar}}
		expect.Equal(t, in.waits(move), want, bar)
	}
}

func TestHundredsOfSmallTablesDoNotAllWaitForTheirNextOwners(t *testing.T) {
	var topics []string
	for i := range 600 {
		topics = append(topics, fmt.Sprintf("t%03d", i))
	}

	c := newCluster(cluster.Needs{Together: true}, topics...)
	remaining := func() (tables []cluster.TaskID) {
		for _, a := range c.in.Current {
			if a.Node == "a" && a.Task.ID.Kind == cluster.TableTask {
				tables = append(tables, a.Task.ID)
			}
		}
		return tables
	}

	tables := remaining()
	large, unmeasured := tables[0], tables[1]
	c.in.Memory = map[cluster.TaskID]int64{large: 1 << 20}
	for _, id := range tables[2:] {
		c.in.Memory[id] = 1000
	}

	c.in.Nodes[0].Draining = true
	for _, want := range []int{66, 2, 2} { // Of 200 tables with three tasks each, the first plan moves 134.
		c.plan()
		expect.Equal(t, len(remaining()), want)
	}
	expect.Equal(t, remaining(), []cluster.TaskID{large, unmeasured})
}
