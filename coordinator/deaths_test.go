package coordinator

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

func TestNodeWithUnsteadyContactSuspectsNoTask(t *testing.T) {
	for ago, want := range map[time.Duration]uint32{0: 1, time.Hour: 2} {
		c := &Coordinator{}
		c.reported.byTask = map[cluster.TaskID]cluster.TaskStatus{}
		c.mu.lostAt = time.Now().Add(-ago)
		status := cluster.TaskStatus{Deaths: cluster.Deaths{Count: 1, Suspicion: cluster.Suspected}}
		if err := c.Report(t.Context(), []cluster.TaskStatus{status}); err != nil {
			t.Fatal(err)
		}
		if got := c.reported.byTask[status.ID].Deaths.AfterDeath().Count; got != want {
			t.Errorf("%s after a lost lease, a death makes the count %d, want %d", ago, got, want)
		}
	}
}
