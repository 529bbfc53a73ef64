package api

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyTheSymptomsOfADueTableAwaitItsSnapshot(t *testing.T) {
	want := []apitypes.Notice{
		{Kind: "schema-changed", Table: "silver/a", AwaitsSnapshot: "p.a"},
		{Kind: "snapshot-due", Table: "silver/a", Subject: "p.a command", AwaitsSnapshot: "p.a"},
		{Kind: "source-table-differs", Table: "routed", AwaitsSnapshot: "p.a"},
		{Kind: "rebuild-needed", Table: "silver/a"},
		{Kind: "snapshot-due", Table: "silver/b", Subject: "p.b failed", AwaitsSnapshot: "p.b"},
		{Kind: "source-table-differs", Table: "shop.p.b", AwaitsSnapshot: "p.b"},
		{Kind: "source-table-differs", Table: "shop.app.b"},
		{Kind: "snapshot-due", Table: "silver/c", Subject: "p.c", Dismissed: true},
		{Kind: "schema-changed", Table: "silver/c"},
		{Kind: "snapshot-due", Table: "signals"},
	}

	var got []apitypes.Notice
	for _, n := range want {
		n.AwaitsSnapshot = ""
		got = append(got, n)
	}
	markAwaitedSnapshots(got, []cluster.Task{{ID: cluster.TaskID{Table: "silver/a"}, Topics: []string{"routed"}}})
	expect.Equal(t, got, want)
}
