package coordinator

import (
	"slices"
	"testing"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
)

// A new configuration restarts only the tasks that it concerns.
func TestUnaffectedTasksRunOn(t *testing.T) {
	t.Parallel()
	b := &broker{}
	b.set(cluster.Topic{Name: "a", Partitions: 1}, cluster.Topic{Name: "b", Partitions: 1})
	k := newCluster(t, 1, b, func(_ int, o *Options) {
		o.Unaffected = func(_, next cluster.Connector, tasks []cluster.Task) []cluster.Task {
			return slices.DeleteFunc(tasks, func(t cluster.Task) bool { return t.ID.Topic == next.Config["changed"] })
		}
	})

	k.startAll()
	n := k.leader()
	if _, _, err := n.c.Put(t.Context(), "c", map[string]string{"changed": "none"}); err != nil {
		t.Fatal(err)
	}

	k.settled(4)
	before, topic := n.c.Assignments(), "a"
	if _, err := n.c.Patch(t.Context(), "c", map[string]*string{"changed": &topic}); err != nil {
		t.Fatal(err)
	}

	for i, a := range n.c.Assignments() {
		if restarted := a.Epoch != before[i].Epoch; restarted != (a.Task.ID.Topic == topic) {
			t.Errorf("%s: restarted is %v", a.Task.ID, restarted)
		}
	}

	if f := view(n.c.m, (*state.State).FeatureVersion); f < cluster.FloorVersion {
		t.Errorf("the cluster is at version %d, so older nodes could join and restart the other tasks", f)
	}
}
