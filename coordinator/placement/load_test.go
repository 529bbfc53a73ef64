package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
)

// roundsPerMinute is the number of balancing rounds with the default timing.
const roundsPerMinute = 12

// traffic is a cluster whose nodes measure their tables as real ones do: late, with noise, and with a wrong idea of some tables.
type traffic struct {
	*testCluster
	rnd     *rand.Rand
	cpu     []float64   // what each table really uses
	bias    []float64   // by what factor the nodes misjudge it
	samples [][]float64 // its last three rounds
	owners  string
}

func newTraffic(seed uint64, cpu ...float64) *traffic {
	w := &traffic{rnd: rand.New(rand.NewPCG(seed, 1)), cpu: cpu, samples: make([][]float64, len(cpu))}
	var topics []string
	for i := range cpu {
		topics = append(topics, fmt.Sprintf("t%02d", i))
		w.bias = append(w.bias, 0.8+0.4*w.rnd.Float64())
	}

	w.testCluster = newCluster(cluster.Needs{Together: true}, topics...)
	clear(w.in.Reports)
	w.in.Rebalance = true
	w.resize(1)
	w.run(roundsPerMinute)
	return w
}

func (w *traffic) resize(nodes int) {
	for len(w.in.Nodes) > nodes {
		w.kill(nodes)
	}
	for len(w.in.Nodes) < nodes {
		w.in.Nodes = append(w.in.Nodes, Node{ID: string(rune('a' + len(w.in.Nodes)))})
	}
	w.owners = w.plan()
}

func (w *traffic) owner(table int) byte { return w.owners[3*table+2] }

// run lets rounds pass, and returns in how many of them something moved.
func (w *traffic) run(rounds int) (moved int) {
	for range rounds {
		used, estimated := map[byte]float64{}, map[byte]float64{}
		for i, cpu := range w.cpu {
			sample := cpu * (0.7 + 0.6*w.rnd.Float64())
			if w.rnd.IntN(120) == 0 { // a compaction
				sample *= 3
			}
			w.samples[i] = append(w.samples[i][max(len(w.samples[i])-2, 0):], sample)
			for _, s := range w.samples[i] {
				used[w.owner(i)] += s / float64(len(w.samples[i]))
			}
			estimated[w.owner(i)] += cpu * w.bias[i]
		}

		for i, task := range w.in.Tasks {
			node := w.owner(i / 3)
			w.in.Loads[task.ID] = int64(w.cpu[i/3] * w.bias[i/3] / 3 * used[node] / estimated[node])
		}
		if owners := w.plan(); owners != w.owners {
			w.owners = owners
			moved++
		}
	}

	return moved
}

// imbalance returns the real CPU of the busiest node, relative to the mean.
func (w *traffic) imbalance() float64 {
	used, sum := map[byte]float64{}, 0.0
	for i, cpu := range w.cpu {
		used[w.owner(i)] += cpu
		sum += cpu
	}
	return slices.Max(slices.Collect(maps.Values(used))) * float64(len(w.in.Nodes)) / sum
}

func TestBalancingMovesASourceOnlyAwayFromAnother(t *testing.T) {
	for _, test := range []struct {
		connectors []string // of the tasks on the busy node, each of which would be worth moving
		moved      string
	}{
		{[]string{"db", "sink", "sink"}, "sink"},
		{[]string{"db", "db2", "db3"}, "db2"},
	} {
		in := Input{
			Nodes:     []Node{{ID: "a"}, {ID: "b"}},
			Rebalance: true,
			Loads:     map[cluster.TaskID]int64{},
			Needs:     map[string]cluster.Needs{"db": {Stays: true}, "db2": {Stays: true}, "db3": {Stays: true}},
		}

		for i, name := range test.connectors {
			task := cluster.Task{ID: cluster.TaskID{Connector: name, Kind: cluster.PartitionTask, Topic: fmt.Sprint(i)}}
			in.Tasks = append(in.Tasks, task)
			in.Current = append(in.Current, cluster.Assignment{Task: task, Node: "a", Epoch: uint64(1 + i)})
			in.Loads[task.ID] = cluster.Core / 5
		}

		if moves := Plan(in); len(moves) != 1 || moves[0].Task.Connector != test.moved {
			t.Errorf("of %q, want a task of %s to move, got %+v", test.connectors, test.moved, moves)
		}
	}
}

func TestLoadSpreadsWithinAMinuteAndThenStays(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		cpu := make([]float64, 30)
		for i := range cpu {
			cpu[i] = 5000 + 100_000/float64(i+1)
		}

		w := newTraffic(seed, cpu...)
		shift := func() { w.rnd.Shuffle(len(cpu), func(i, j int) { cpu[i], cpu[j] = cpu[j], cpu[i] }) }
		for step, change := range []func(){func() { w.resize(3) }, func() { w.resize(5) }, shift, func() { w.resize(2) }} {
			change()
			w.run(roundsPerMinute)
			if got := w.imbalance(); got > 1.3 {
				t.Errorf("seed %d, step %d: the busiest node has %.2f times the mean", seed, step, got)
			}
			if moved := w.run(10 * roundsPerMinute); moved > 0 {
				t.Errorf("seed %d, step %d: tasks moved %d times under steady traffic", seed, step, moved)
			}

			for family := range slices.Chunk([]byte(w.owners), 3) {
				if family[0] != family[2] || family[1] != family[2] {
					t.Fatalf("seed %d, step %d: a table is apart from its partitions: %s", seed, step, w.owners)
				}
			}
		}
	}
}

func TestLoadsThatCannotBeEvenStayPut(t *testing.T) {
	for _, cpu := range [][]float64{{20_000}, {30_000, 30_000, 30_000, 30_000}, {300_000, 9000, 5000, 100, 100}} {
		w := newTraffic(1, cpu...)
		w.resize(3)
		w.run(roundsPerMinute)
		if moved := w.run(10 * roundsPerMinute); moved > 0 {
			t.Errorf("%v: tasks moved %d times", cpu, moved)
		}
	}
}

func TestUnderestimatedTableComesToRest(t *testing.T) {
	for seed := range uint64(5) {
		w := newTraffic(seed, slices.Repeat([]float64{10_000}, 12)...)
		w.cpu[seed] *= 10
		w.bias[seed] /= 10
		w.resize(3)
		w.run(10 * roundsPerMinute)
		if moved := w.run(10 * roundsPerMinute); moved > 0 {
			t.Errorf("seed %d: tasks moved %d times", seed, moved)
		}
	}
}

// settle returns the owners after a minute.
func (c *testCluster) settle() (owners string) {
	clear(c.in.Reports)
	c.in.Rebalance = true
	for range roundsPerMinute {
		owners = c.plan()
	}
	return owners
}

func TestFamilyIsDividedOnlyIfItsNodeIsShortOfCPU(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, "t")
	for i := range c.in.Nodes {
		c.in.Nodes[i].CPU = 4 * cluster.Core
	}

	for _, step := range []struct {
		cores    float64
		together bool
	}{{0.01, true}, {2.5, true}, {3.5, false}, {2.5, false}, {1, true}} {
		for _, task := range c.in.Tasks {
			c.in.Loads[task.ID] = int64(step.cores * cluster.Core / 3)
		}
		if owners := c.settle(); (owners == "aaa") != step.together || owners[2] != 'a' {
			t.Fatalf("with %g of 4 cores, the owners are %s", step.cores, owners)
		}
	}
}

func TestLargeTablesAreSpread(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, strings.Split("r s t u v w x y z", " ")...)
	if owners := c.settle(); owners != strings.Repeat("aaabbbccc", 3) {
		t.Fatalf("the owners are %s", owners)
	}
	c.in.Memory = map[cluster.TaskID]int64{tableTask("r"): 30 << 20, tableTask("u"): 20 << 20, tableTask("x"): 15 << 20}
	if o := c.settle(); o[2] == o[11] || o[2] == o[20] || o[11] == o[20] {
		t.Errorf("large tables share a node: %s", o)
	}
}

func TestTwoHeavyTablesAreTradedForLightOnes(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, "t", "u", "v", "w", "x")
	c.in.Nodes = c.in.Nodes[:2]
	for i, a := range c.in.Current {
		c.in.Current[i].Node, c.in.Loads[a.Task.ID] = "b", 20_000
		if a.Task.ID.Table+a.Task.ID.Topic <= "u" {
			c.in.Current[i].Node, c.in.Loads[a.Task.ID] = "a", 60_000
		}
	}

	if owners := c.settle(); owners[2] == owners[5] {
		t.Errorf("the heavy tables share a node: %s", owners)
	}
}

func TestLargerNodeGetsMore(t *testing.T) {
	c := newCluster(cluster.Needs{Together: true}, strings.Split("s t u v w x y z", " ")...)
	for i, cores := range []int64{2, 2, 4} {
		c.in.Nodes[i].CPU = cores * cluster.Core
	}
	if owners := c.settle(); strings.Count(owners, "c") != len(owners)/2 {
		t.Errorf("the node with half of the cores has not half of the tasks: %s", owners)
	}
}

func TestStandbyIsInAnotherZone(t *testing.T) {
	c := newCluster(withStandbys(1), "t")
	c.has("b", indexReady)
	c.want(t, "aaa", "b:t:false")
	for i, zone := range []string{"east", "east", "west"} {
		c.in.Nodes[i].Zone = zone
	}
	c.want(t, "aaa", "c:t:false")
	c.kill(2)
	c.want(t, "aaa", "b:t:false")
}

func TestTablesThatBecomeBusyAmongIdleOnesSpread(t *testing.T) {
	w := newTraffic(1, slices.Repeat([]float64{1}, 12)...)
	w.resize(3)
	w.run(roundsPerMinute)
	var busy []int
	for i := range w.cpu {
		if w.owner(i) == 'a' && len(busy) < 3 {
			busy = append(busy, i)
			w.cpu[i] = 20_000
		}
	}

	w.run(roundsPerMinute)
	if got := w.imbalance(); len(busy) != 3 || got > 1.01 {
		t.Errorf("the busy tables %v have the owners %s", busy, w.owners)
	}
	if moved := w.run(10 * roundsPerMinute); moved > 0 {
		t.Errorf("tasks moved %d times under steady traffic", moved)
	}
}

func TestOnlyBusyTableKeepsItsNodeAndPartitions(t *testing.T) {
	w := newTraffic(1, 10_000, 1, 1, 1)
	w.resize(3)
	for range 2 * roundsPerMinute {
		w.run(1)
		if !strings.HasPrefix(w.owners, "aaa") {
			t.Fatalf("the owners are %s", w.owners)
		}
	}
}

// One table after the other has all the traffic. Moving the others would relieve its node of next to nothing.
func TestIdleTablesStayWhenTrafficShifts(t *testing.T) {
	const idle, busy = 1, cluster.Core / 20
	w := newTraffic(1, slices.Repeat([]float64{idle}, 30)...)
	w.resize(3)
	w.run(3 * roundsPerMinute)

	for table := range 3 {
		w.cpu[table] = busy
		if moved := w.run(3 * roundsPerMinute); moved > 0 {
			t.Errorf("with traffic in table %d, tasks moved in %d rounds", table, moved)
		}
		w.cpu[table] = idle
	}
}
