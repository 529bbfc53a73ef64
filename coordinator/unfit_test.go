package coordinator

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

func TestWhichUnfitNodesLoseTheirTasks(t *testing.T) {
	vitals := map[rune]*peerv1.Vitals{
		'+': {},
		'o': nil,
		'?': {Kafka: "not_probed", Lake: "not_probed"},
		'k': {Kafka: "unreachable"},
		'l': {Lake: "unreachable"},
		'b': {Kafka: "unreachable", Lake: "unreachable"},
		'd': {Lake: "different"},
	}

	// Steps are ten seconds apart. In the result a node takes tasks (.), is closed (c) or is evicted (e); ! means that balancing pauses.
	for name, steps := range map[string][][2]string{
		"alone":                  {{"k++", "c..!"}, {"k++", "c..!"}, {"k++", "e.."}, {"+++", "..."}},
		"all, one after another": {{"l++", "c..!"}, {"ll+", "cc.!"}, {"lll", "...!"}, {"lll", "...!"}, {"ll+", "cc.!"}, {"+++", "..."}},
		"worse than the rest":    {{"bkk", "c..!"}, {"bkk", "c..!"}, {"bkk", "e..!"}},
		"none is better":         {{"kll", "...!"}},
		"beside older releases":  {{"?oo", "c..!"}, {"+oo", "..."}},
		"different lake":         {{"d++", "e.."}, {"dbb", "e..!"}},
	} {
		p := &pulses{c: &Coordinator{timing: Timing{}.withDefaults()}, byID: map[string]*pulse{"a": {}, "b": {}, "c": {}}}
		for i, step := range steps {
			in := placement.Input{Nodes: []placement.Node{{ID: "a"}, {ID: "b"}, {ID: "c"}}, Reports: map[string]placement.Report{}}
			for n, letter := range step[0] {
				p.byID[in.Nodes[n].ID].request = &peerv1.HeartbeatRequest{Vitals: vitals[letter]}
			}

			outage := p.addVitals(&in, time.Unix(int64(10*i), 0))
			got := []byte("...")
			for n, node := range in.Nodes {
				if node.Draining {
					got[n] = 'e'
				} else if node.Closed {
					got[n] = 'c'
				}
			}

			if outage {
				got = append(got, '!')
			}
			if string(got) != step[1] {
				t.Errorf("%s, step %d: %s gives %s, want %s", name, i, step[0], got, step[1])
			}
		}
	}
}

func TestUnfitLeaderGivesTasksAndLeadershipAway(t *testing.T) {
	t.Parallel()
	b := &broker{}
	b.set(cluster.Topic{Name: "a", Partitions: 5})
	var cutOff sync.Map
	k := newCluster(t, 3, b, func(_ int, o *Options) {
		o.Timing.Unfit = 100 * time.Millisecond
		o.Fitness = func() cluster.Fitness {
			if _, cut := cutOff.Load(o.NodeID); cut {
				return cluster.Fitness{Kafka: cluster.Unreachable, Reason: "no route\xff"}
			}
			return cluster.Fitness{}
		}
	})

	k.startAll()
	k.voters(3)
	if _, _, err := k.nodes[0].c.Put(t.Context(), "c", map[string]string{}); err != nil {
		t.Fatal(err)
	}

	k.settled(6)
	victim := k.leader()
	cutOff.Store(victim.opts.NodeID, true)
	eventually(t, "the unfit node to give up everything", func() bool { return len(victim.tasks()) == 0 && k.leader() != victim })
	k.settled(6)
	eventually(t, "other nodes to show the reason", func() bool {
		return k.leader().c.Conditions(t.Context())[slices.Index(k.nodes, victim)].Fitness.Reason == "no route\uFFFD"
	})
	cutOff.Clear()
	eventually(t, "the node to get tasks again", func() bool { return len(victim.tasks()) > 0 })
}

func TestMeasuredLoadMovesTasks(t *testing.T) {
	t.Parallel()
	b := &broker{}
	b.set(cluster.Topic{Name: "a", Partitions: 5})
	var loads sync.Map
	var k *testCluster
	k = newCluster(t, 2, b, func(i int, o *Options) {
		o.Usage = func() (u cluster.Usage) {
			for id := range k.nodes[i].tasks() {
				load, _ := loads.LoadOrStore(id, int64(0))
				u.Tasks = append(u.Tasks, cluster.TaskUsage{Task: id, CPU: load.(int64)})
			}
			return u
		}
	})

	k.startAll()
	if _, _, err := k.nodes[0].c.Put(t.Context(), "c", map[string]string{}); err != nil {
		t.Fatal(err)
	}
	var mine []cluster.TaskID
	eventually(t, "an even spread", func() bool {
		mine = slices.SortedFunc(maps.Keys(k.nodes[1].tasks()), cluster.TaskID.Compare)
		return len(mine) == 3
	})

	loads.Store(mine[0], int64(cluster.Core/10))
	loads.Store(mine[1], int64(cluster.Core/10))
	eventually(t, "the two busy tasks to be on different nodes", func() bool {
		first, second := k.nodes[0].tasks(), k.nodes[1].tasks()
		return (first[mine[0]] > 0 && second[mine[1]] > 0) || (first[mine[1]] > 0 && second[mine[0]] > 0)
	})
}
