package keyindex

import (
	"strings"
	"testing"
)

// The files of a widening are the owner's too. Otherwise every key of a large table would be looked up while its merges wait.
func TestOwnNames(t *testing.T) {
	digest := strings.Repeat("0a", 16)
	end := "-00000000000000000007-" + digest + ".parquet"
	for name, want := range map[string]bool{
		"opt" + end:                      true,
		"wide-" + digest + end:           true,
		"part-00000-c000.snappy.parquet": false,
	} {
		if got := hasOwnName(name); got != want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
