package state

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	snapshotv1 "sluice.io/sluice/proto/snapshot/v1"
)

func TestASnapshotRestoresEveryRemoval(t *testing.T) {
	t.Parallel()

	s := New()
	removals := []*snapshotv1.Removal{{Topics: []string{"a", "b"}}, {Topics: []string{"c"}}}
	s.loadConnector(&snapshotv1.Connector{Name: "c", Removals: removals})

	var got [][]string
	for _, removal := range s.connectors["c"].Removals {
		got = append(got, removal.Topics)
	}
	expect.Prints(t, got, "[[a b] [c]]")
}
