package cli

import (
	"slices"
	"testing"
)

func TestPropertiesThatAreIgnoredForOneReasonShareALine(t *testing.T) {
	got := joinIgnored([]string{"rows differ", "a is ignored: why", "b is ignored: else", "c is ignored: why", "columns differ"})
	want := []string{"rows differ", "each of a, c is ignored: why", "b is ignored: else", "columns differ"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
