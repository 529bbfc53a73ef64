package lineage

import (
	"os"
	"testing"
)

func TestSpellingsOfALake(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(dir, dir+"/link"); err != nil {
		t.Fatal(err)
	}
	overlap := func(a, b string) bool {
		return len(Overlaps(Claimant{"a", []Claim{{Lake: a, Path: "gold/t", Kind: GoldClaim}}},
			[]Claimant{{"b", []Claim{{Lake: b, Path: "gold/t", Kind: GoldClaim}}}})) > 0
	}

	for lake, others := range map[string]map[string]bool{
		"file://" + dir + "/new": {
			dir + "/new":                      true,
			"file:" + dir + "/new":            true,
			"file://" + dir + "/new/./":       true,
			"file://" + dir + "/new/x/..":     true,
			"file://localhost" + dir + "/new": true,
			"file://" + dir + "/new?x=1":      false,
			dir + "/link/new":                 true,
			dir + "/other":                    false,
		},
		"s3://b/lake?endpoint=http://m:9000": {
			"s3://b/lake/?region=x&endpoint=http://m:9000/&timeout=1m": true,
			"s3://b/lake":                        false,
			"s3://c/lake?endpoint=http://m:9000": false,
		},
		"mem:a": {"mem:a": true, "mem:b": false},
	} {
		for other, want := range others {
			if overlap(lake, other) != want {
				t.Errorf("%s and %s: want an overlap: %t", lake, other, want)
			}
		}
	}
}
