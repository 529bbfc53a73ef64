package state

import (
	"testing"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichTablesSomeTasksMayWrite(t *testing.T) {
	t.Parallel()

	tasks := map[ownership.TaskID]bool{
		{Kind: ownership.PartitionTask, Topic: "t"}:           true,
		{Kind: ownership.TableTask, Table: "silver/t"}:        true,
		{Kind: ownership.TableTask, Table: "events/${table}"}: true,
	}
	for path, want := range map[string]bool{"silver/t": true, "silver/t2": false, "events/a": true, "": false} {
		expect.Equal(t, hasTable(tasks, path), want, path)
	}
}
