package cli

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/restapi"
)

func TestAMaskForAllTablesIsAddedToEveryListThatApplies(t *testing.T) {
	t.Parallel()
	ofA, ofB := config.OverrideKey("a", config.MaskKey), config.OverrideKey("b", config.MaskKey)
	for salt, want := range map[string][]string{
		config.SaltKey:                          {config.MaskKey, ofA, ofB},
		config.OverrideKey("a", config.SaltKey): {ofA, ofB},
	} {
		got := maskLists(map[string]string{salt: "s", ofA: "mail", ofB: "phone", config.OverrideKey("c", config.ExcludeKey): "pin"})
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("with %s, the lists are %v, want %v", salt, got, want)
		}
	}
}

func TestApprovingThePresentColumnsLeavesOutAllThatMayBeHidden(t *testing.T) {
	t.Parallel()
	got := presentColumns([]restapi.Column{
		{Topic: "a", Name: "id", Bronze: "stored", Silver: "shown"},
		{Topic: "a", Name: "*", Bronze: "stored", Silver: "shown"},
		{Topic: "a", Name: "mail", Bronze: "stored", Silver: "masked"},
		{Topic: "a", Name: "copy", Bronze: "stored", Silver: "held", Reason: "it may be mail"},
		{Topic: "b", Name: "phone", Bronze: "held", Silver: "held"},
		{Topic: "b", Name: "new", Bronze: "stored", Silver: "held"},
	})
	if !slices.Equal(got, []string{"a.id", "b.new"}) {
		t.Errorf("the approvals are %v", got)
	}
}
