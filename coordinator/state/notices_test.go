package state

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichTablesSomeTasksMayWrite(t *testing.T) {
	t.Parallel()

	tasks := map[cluster.TaskID]bool{
		{Kind: cluster.PartitionTask, Topic: "t"}:           true,
		{Kind: cluster.TableTask, Table: "silver/t"}:        true,
		{Kind: cluster.TableTask, Table: "events/${table}"}: true,
	}
	for path, want := range map[string]bool{"silver/t": true, "silver/t2": false, "events/a": true, "": false} {
		expect.Equal(t, hasTable(tasks, path), want, path)
	}
}
