package smt

import (
	"testing"

	"sluice.io/sluice/connectors"
)

func TestJSONInLatin1MayHaveHiddenMembers(t *testing.T) {
	t.Parallel()
	for bytes, want := range map[string]bool{"{\"email\":\"a@b\",\"name\":\"Jos\xe9\"}": true, "\xff{\x00": false} {
		if got := mayHaveMembers(connectors.Bytes(bytes)); got != want {
			t.Errorf("%q may have members: %t, want %t", bytes, got, want)
		}
	}
}
