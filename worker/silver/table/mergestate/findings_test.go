package mergestate

import (
	"encoding/hex"
	"reflect"
	"testing"
)

// Findings round-trip in their own section, which older readers skip.
func TestFindingsComeBack(t *testing.T) {
	const golden = "534c55535441544501" + "190f" + "016b01730174020161" + "00" + "016c000000"
	s := New()
	s.Findings = Findings{{"k", "s", "t", []string{"a", ""}}, {Kind: "l"}}
	b := s.Encode()
	if got := hex.EncodeToString(b[:len(b)-4]); got != golden {
		t.Fatalf("the bytes of format %d changed:\n%s", Version, got)
	}
	if got, err := Decode(b); err != nil || !reflect.DeepEqual(got.Findings, s.Findings) {
		t.Fatalf("%v, %v", got, err)
	}
}
