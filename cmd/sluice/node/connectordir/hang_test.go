package connectordir

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
)

type namedNode struct{ Cluster }

func (namedNode) NodeID() string { return "n1" }

func TestADirectoryThatHangsIsNotCalledApplied(t *testing.T) {
	t.Parallel()
	s := New(Options{Cluster: namedNode{}})
	s.publish(cluster.FilesStatus{State: cluster.FilesApplied})
	s.readAt = time.Now().Add(-time.Hour)
	if own, told := s.Status(), s.report(request{}).Status; !own.NeedsAttention || !told.NeedsAttention {
		t.Errorf("the node's status is %v, and it tells others %v", own, told)
	}
}
