package coordinator

import (
	"testing"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

func TestWhereATaskThatMissesABrokerIsBarred(t *testing.T) {
	task := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "t"}
	vitals := map[rune]*peerv1.Vitals{
		'+': {},
		's': {ChecksConfigs: true, Unloadable: []string{"c"}},
		'p': {Kafka: "partial"},
		'k': {Kafka: "unreachable"},
		'?': {Kafka: "not_probed"},
		'x': {Kafka: "partial", Blocked: []*raftv1.TaskID{state.TaskIDToProto(task)}},
	}

	// Steps are ten seconds apart, and the first node owns the task. In the result the task has no bar on a node (.), or is recovering (r),
	// blocked (b) or evicted (e) there; ! means that balancing pauses.
	for name, steps := range map[string][][2]string{
		"one node misses the broker": {
			{"x++", "b..!"}, {"x++", "b..!"}, {"x++", "e..!"},
			{"+++", "r.."}, {"x++", "b..!"}, {"+++", "r.."}, {"+++", "r.."}, {"+++", "r.."}, {"+++", "..."},
		},
		"for a moment":               {{"x++", "b..!"}, {"+++", "..."}},
		"the others miss another":    {{"xpp", "b..!"}, {"xpp", "b..!"}, {"xpp", "e..!"}},
		"all, one after another":     {{"x++", "b..!"}, {"xx+", "bb.!"}, {"xxx", "...!"}, {"xxx", "...!"}, {"xx+", "bb.!"}, {"+++", "..."}},
		"the others reach no broker": {{"xk?", "...!"}, {"xk?", "...!"}, {"xk?", "...!"}},
		"one is missing a secret":    {{"+s+", ".b."}},
		"all are missing it":         {{"sss", "..."}, {"sss", "..."}, {"sss", "..."}},
		"not the owner":              {{"+x+", ".b."}},
	} {
		p := &pulses{c: &Coordinator{timing: Timing{}.withDefaults()}, byID: map[string]*pulse{"a": {}, "b": {}, "c": {}}}
		for i, step := range steps {
			in := placement.Input{
				Nodes:   []placement.Node{{ID: "a"}, {ID: "b"}, {ID: "c"}},
				Reports: map[string]placement.Report{},
				Tasks:   []cluster.Task{{ID: task}},
				Current: []cluster.Assignment{{Task: cluster.Task{ID: task}, Node: "a"}},
			}
			for n, letter := range step[0] {
				p.byID[in.Nodes[n].ID].request = &peerv1.HeartbeatRequest{Vitals: vitals[letter]}
			}

			outage := p.addVitals(&in, time.Unix(int64(10*i), 0))
			var got []byte
			for _, node := range in.Nodes {
				got = append(got, ".rbe"[in.Bars[placement.Seat{Task: task, Node: node.ID}]])
			}

			if outage {
				got = append(got, '!')
			}
			if string(got) != step[1] || in.Nodes[0].Closed {
				t.Errorf("%s, step %d: %s gives %s, want %s; the owner is %+v", name, i, step[0], got, step[1], in.Nodes[0])
			}
		}
	}
}
