package cli

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheActivityHasOneLineForEachEventAndChange(t *testing.T) {
	t.Parallel()
	at := time.Date(2025, 1, 31, 3, 0, 0, 0, time.UTC)
	n := newScriptedNode(script{"GET /sluice/v1/connectors/shop/activity": {apitypes.Activity{
		More: true,
		Events: []apitypes.ActivityEvent{
			{Time: at, Text: "In t, column a\n\x1bb was added."},
			{Time: at.Add(-time.Hour), By: "ann", Text: "Changed.", Changes: []apitypes.ActivityChange{{Text: "p was set"}}},
		},
	}}})

	expect.Equal(t, n.run(t, exitOK, "connector activity shop --limit 2"), `TIME (UTC)           BY   EVENT
2025-01-31 03:00:00  -    In t, column a b was added.
2025-01-31 02:00:00  ann  Changed.
                            p was set
Raise --limit to list older events.
`)
}
