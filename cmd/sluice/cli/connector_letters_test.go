package cli

import (
	"testing"

	"sluice.io/sluice/internal/apitypes"
)

func TestARetryNamesItsTablesByAPatternAndTheRecordsThatAreGone(t *testing.T) {
	t.Parallel()

	retry := apitypes.DeadLetterRetry{
		Done:     true,
		Outcomes: []apitypes.RetryOutcome{{Table: "silver/${schema}/${table}", Resolved: 2, Missing: 1}},
	}
	n := newScriptedNode(script{"POST /sluice/v1/connectors/shop/letters/retry": {retry}})
	wantParts(t, n.run(t, exitFound, "connector letters shop --retry"), "silver/*/*: 2 resolved 1 not in the lake")
}

func TestConnectorCommandsHaveTheUsualTermsAsAliases(t *testing.T) {
	t.Parallel()

	for alias, want := range map[string]string{"dead-letters": "letters", "confirm-deletes": "sweep"} {
		c, _, err := (&app{}).root().Find([]string{"connector", alias})
		if err != nil {
			t.Fatal(err)
		}
		if c.Name() != want {
			t.Errorf("connector %s is the command %s, want %s", alias, c.Name(), want)
		}
	}
}
