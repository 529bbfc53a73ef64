package memo

import (
	"reflect"
	"testing"

	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestKindsAreStoredAsInEarlierReleases(t *testing.T) {
	var got mergestate.Findings
	OtherKeys.Set(&got, "orders")
	Origin.Put(&got, "orders", "several")
	ColumnIDs.Put(&got, "ssn", []string{"1/2", "3/4"})
	LastColumns.Put(&got, []string{"id", "ssn"}, 17)
	Hold.Put(&got, "ssn", map[string]string{"topic": "orders"})
	RefusedKeys.Put(&got, "", []string{"id"})
	KeylessSnapshot.Put(&got, "", 1)
	Alterations.Put(&got, "", 2)
	OwnValues.Set(&got, "id")
	TextField.Set(&got, "code")
	AskedHolds.Put(&got, "", []int{3})
	OnlyHashes.Put(&got, "", []string{"ssn"})

	want := mergestate.Findings{
		{Kind: "other-keys", Subject: "orders"},
		{Kind: "origin", Subject: "orders", Text: "several"},
		{Kind: "column-ids", Subject: "ssn", Values: []string{"1/2", "3/4"}},
		{Kind: "last-columns", Text: "17", Values: []string{"id", "ssn"}},
		{Kind: "hold1", Subject: "ssn", Text: `{"topic":"orders"}`},
		{Kind: "refused-keys", Values: []string{"id"}},
		{Kind: "keyless-snapshot1", Text: "1"},
		{Kind: "alterations1", Text: "2"},
		{Kind: "own-values", Subject: "id"},
		{Kind: "text-field", Subject: "code"},
		{Kind: "asked-holds1", Text: "[3]"},
		{Kind: "only-hashes", Values: []string{"ssn"}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestACacheFollowsTheFindings(t *testing.T) {
	var findings mergestate.Findings
	var cache Cache[int]
	for _, want := range []int{3, 3, 5} {
		Audit.Put(&findings, "", want)
		if got := cache.Get(findings, Audit); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}

	if got := cache.Get(nil, Audit); got != 0 {
		t.Errorf("got %d without a finding", got)
	}
}
