package mergestate

import (
	"encoding/hex"
	"slices"
	"testing"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// Keys whose rows lack a value round-trip in their own section, which older readers skip.
func TestUnresolvedKeysComeBack(t *testing.T) {
	const golden = "534c5553544154450115180000000000000001000000020000000000000003" + "00000000"
	s := New()
	s.Unresolved = []fold.Hash{{Lo: 1, Hi: 2}, {Lo: 3}}
	b := s.Encode()
	if got := hex.EncodeToString(b[:len(b)-4]); got != golden {
		t.Fatalf("the bytes of format %d changed:\n%s", Version, got)
	}

	got, err := Decode(b)
	if err != nil || !slices.Equal(got.Unresolved, s.Unresolved) {
		t.Fatalf("%v, %v", got.Unresolved, err)
	}
}
