package lakeformat

import (
	"maps"
	"testing"
)

// Tables keep these tags forever.
func TestStoredTags(t *testing.T) {
	for value, want := range map[string]Encodings{"plain": PlainEncodings, "compact": CompactEncodings} {
		stored := map[string]string{"sluice.encodings": value}
		got, found := TaggedEncodings(stored)
		if got != want || !found || !maps.Equal(want.Tags(), stored) {
			t.Errorf("%s is read as %v (found: %v), and written as %v", value, got, found, want.Tags())
		}
	}

	for _, tags := range []map[string]string{nil, MisreadEncodings.Tags(), {"sluice.encodings": "newer"}} {
		if got, found := TaggedEncodings(tags); got == PlainEncodings || found {
			t.Errorf("%v is read as %v (found: %v)", tags, got, found)
		}
	}
}

func TestStoredTagOfFilters(t *testing.T) {
	stored := map[string]string{"sluice.encodings": "plain", "sluice.filters": "1"}
	if written := PlainEncodings.TagsWithKeys([]string{"id"}); !maps.Equal(written, stored) || !HasSafeFilters(stored) {
		t.Errorf("a file with a key has the tags %v", written)
	}
	if written := PlainEncodings.TagsWithKeys(nil); !maps.Equal(written, PlainEncodings.Tags()) || HasSafeFilters(written) {
		t.Errorf("a file without a key has the tags %v", written)
	}
}
