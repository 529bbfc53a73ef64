package state

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// filledState returns a state in which every stored field has a value of its own.
func filledState() *State {
	s := New()
	s.index, s.feature, s.first = 90, 3, 2
	s.clusterID = "cluster"
	s.members["n1"] = &Member{
		ID:          "n1",
		PeerAddress: "peer",
		RESTAddress: "rest",
		Alive:       true,
		Version:     "0.1",
		Incarnation: "life",
		Leaving:     true,
		Versions:    &raftv1.Versions{Binary: "0.1", Command: 4},
	}
	s.members["n2"] = &Member{ID: "n2", Draining: true, Alive: true, Versions: &raftv1.Versions{}}

	s.requests["request"] = Outcome{Index: 5, Code: "conflict", Message: "taken", Created: true}
	s.order = []string{"request"}
	s.dashboards["sales"] = cluster.Dashboard{Name: "sales", Spec: "tiles", Version: 6}
	s.deleted = []cluster.Connector{{Name: "old", Config: map[string]string{"v": "0"}}}

	c := filledConnector()
	s.connectors[c.Name] = c

	for _, t := range []cluster.Task{
		{ID: cluster.TaskID{Connector: c.Name, Kind: cluster.PartitionTask, Topic: "t", Group: 1}, Partitions: []int32{1, 3}},
		{ID: cluster.TaskID{Connector: c.Name, Kind: cluster.TableTask, Table: "silver/t"}, Topics: []string{"t", "b"}},
	} {
		status := cluster.TaskStatus{ID: t.ID, Node: "n1", Epoch: 7, State: cluster.Failed, Trace: "denied"}
		status.Deaths = cluster.Deaths{Count: 2, Suspicion: 1}
		c.tasks[t.ID] = &task{Task: t, status: status, parked: true}
		s.enter(&cluster.Assignment{Task: t, Node: "n1", Epoch: 7, Revoked: true, Next: "n2"})
	}

	return s
}

func filledConnector() *connector {
	c := &connector{
		Name:       "shop",
		Config:     map[string]string{"v": "3"},
		Target:     cluster.TargetPaused,
		Version:    11,
		Generation: 12,
		Origin:     cluster.Origin{File: "shop.yaml", State: cluster.TargetStopped},
		Removals: []cluster.Removal{
			{Config: map[string]string{"v": "1"}, Topics: []string{"a", "b"}, Finishing: []string{"b"}},
			{Config: map[string]string{"v": "2"}, Topics: []string{"c"}},
		},
		run:    13,
		state:  cluster.Failed,
		node:   "n2",
		trace:  "invalid",
		topics: map[string]cluster.Topic{"t": {Name: "t", ID: "id of t", Partitions: 4}},
		gone:   map[string]string{"u": "id of u"},
		tasks:  map[cluster.TaskID]*task{},
		active: map[string]struct{}{"t": {}},
	}

	for _, n := range []notice.Notice{
		{Kind: "a", Table: "t", Subject: "s", Text: "text", Repair: "fix", Count: 1, FirstMs: 2, LastMs: 3, Reopens: true},
		{Kind: "b", EndsWithConfig: true},
		{Kind: "c", Dismissed: true},
		{Kind: "d", Information: true},
	} {
		c.setNotice(n)
	}

	return c
}

func TestASnapshotRestoresEveryField(t *testing.T) {
	t.Parallel()

	var stored bytes.Buffer
	expect.NoError(t, filledState().Save(&stored))

	got := expect.Must(Load(&stored))
	if diff := cmp.Diff(filledState(), got, cmp.AllowUnexported(State{}, connector{}, task{}), cmp.Comparer(proto.Equal)); diff != "" {
		t.Error(diff)
	}

	status, _ := got.Status("shop")
	expect.Prints(t, []any{status.Name, status.State, status.Node, status.Trace, len(status.Notices)}, "[shop FAILED n2 invalid 4]")
}
