package export

import (
	"testing"

	"sluice.io/sluice/internal/lake/delta"
)

func TestAllFilesOfACommitDecideItsOperation(t *testing.T) {
	fresh, moved := &delta.Add{DataChange: true}, &delta.Add{}
	lost, compacted := &delta.Remove{DataChange: true}, &delta.Remove{}
	expiry, widening := &delta.CommitInfo{Operation: "DELETE"}, &delta.CommitInfo{OperationParameters: map[string]string{"reason": "widen"}}
	for i, c := range []struct {
		adds                []*delta.Add
		removes             []*delta.Remove
		info                *delta.CommitInfo
		ofAppended, ofKeyed operation
	}{
		{[]*delta.Add{fresh, fresh}, nil, nil, opAppend, opAppend},
		{[]*delta.Add{fresh, moved, fresh}, nil, nil, opOverwrite, opOverwrite},
		{[]*delta.Add{moved, moved}, []*delta.Remove{compacted, compacted}, nil, opReplace, opReplace},
		{[]*delta.Add{moved, fresh, moved}, []*delta.Remove{compacted}, nil, opOverwrite, opOverwrite},
		{[]*delta.Add{moved}, []*delta.Remove{compacted, lost, compacted}, nil, opOverwrite, opOverwrite},
		{[]*delta.Add{fresh}, []*delta.Remove{lost}, expiry, opDelete, opOverwrite},
		{[]*delta.Add{fresh}, []*delta.Remove{lost}, widening, opReplace, opOverwrite},
	} {
		actions := &delta.Actions{Adds: c.adds, Removes: c.removes, CommitInfo: c.info}
		if ofAppended, ofKeyed := operationOf(actions, true), operationOf(actions, false); ofAppended != c.ofAppended || ofKeyed != c.ofKeyed {
			t.Errorf("commit %d is %s in an appended table, and %s in a keyed one", i, ofAppended, ofKeyed)
		}
	}
}
