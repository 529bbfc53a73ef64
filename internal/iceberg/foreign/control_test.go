package foreign

import (
	"fmt"
	"testing"
)

func TestEachSinkCountsWithItsLastCommitAmongTheAncestors(t *testing.T) {
	const history = `{"current-snapshot-id":5, "snapshots":[
		{"snapshot-id":1, "summary":{"kafka.connect.offsets.control.a":"{\"0\":1}", "kafka.connect.offsets.control.b":"{\"0\":2}"}},
		{"snapshot-id":2, "parent-snapshot-id":1, "summary":{"kafka.connect.offsets.control.a":"{\"0\":7,\"1\":3}"}},
		{"snapshot-id":4, "parent-snapshot-id":2, "summary":{"kafka.connect.offsets.control.a":"{\"0\":9}"}},
		{"snapshot-id":5, "parent-snapshot-id":2, "summary":{"operation":"replace"}}],`
	table, err := Parse(append([]byte(history), metadata("id", `"long"`, "day")[1:]...))
	if err != nil {
		t.Fatal(err)
	}

	commits, err := table.SinkCommits()
	if fmt.Sprint(commits) != "map[control.a:map[0:7 1:3] control.b:map[0:2]]" {
		t.Errorf("the commits are %v (%v)", commits, err)
	}
}
