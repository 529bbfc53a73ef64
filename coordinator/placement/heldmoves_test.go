package placement

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAHeldMoveEndsIfItsTargetOrItsOwnerIsBarred(t *testing.T) {
	t.Parallel()

	id := cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "t"}
	held := Move{Task: id, From: "a", To: "b", Why: "held"}

	for name, c := range map[string]struct {
		bars            map[Seat]Bar
		isClosed, stays bool
	}{
		"nothing":          {nil, false, true},
		"a closed target":  {nil, true, false},
		"a blocked target": {map[Seat]Bar{{id, "b"}: Blocked}, false, false},
		"a blocked owner":  {map[Seat]Bar{{id, "a"}: Blocked}, false, true},
		"an evicted owner": {map[Seat]Bar{{id, "a"}: Evicted}, false, false},
	} {
		s := Scheduler{held: [][]Move{{held}}}
		now, _ := s.Plan(Input{
			Nodes:   []Node{{ID: "a"}, {ID: "b", Closed: c.isClosed}},
			Tasks:   []cluster.Task{{ID: id}},
			Current: []cluster.Assignment{{Task: cluster.Task{ID: id}, Node: "a"}},
			Bars:    c.bars,
		})
		expect.Equal(t, slices.Contains(append(now, slices.Concat(s.held...)...), held), c.stays, name)
	}
}
