package export

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/continued"
)

func TestOnlyCompactionsMayFollowTheCopiedSnapshot(t *testing.T) {
	for later, want := range map[string]bool{"": true, "replace replace": true, "append replace": false, "replace delete": false} {
		a := &attempt{Publication: &Publication{}, origin: &continued.Origin{Snapshot: 2}, base: remote{FormatVersion: 2}}
		for op := range strings.FieldsSeq("append replace " + later) {
			parent := a.base.SnapshotID
			a.base.SnapshotID++
			a.base.Snapshots = append(a.base.Snapshots, snapshot{ID: parent + 1, ParentID: parent, Summary: map[string]string{"operation": op}})
		}

		if err := a.checkRowsUnchanged(); (err == nil) != want {
			t.Errorf("after %q, the check returns %v", later, err)
		}
	}
}

func TestTheWayBackHasAllOffsets(t *testing.T) {
	got := offsetsRequest(map[string]continued.Topic{"a": {Offsets: map[int32]int64{0: 7, 2: 3}}, "b": {Offsets: map[int32]int64{1: 5}}})
	const want = `{"offsets":[{"offset":{"kafka_offset":7},"partition":{"kafka_partition":0,"kafka_topic":"a"}},` +
		`{"offset":{"kafka_offset":3},"partition":{"kafka_partition":2,"kafka_topic":"a"}},` +
		`{"offset":{"kafka_offset":5},"partition":{"kafka_partition":1,"kafka_topic":"b"}}]}`
	if got != want {
		t.Errorf("the request is %s", got)
	}
}
