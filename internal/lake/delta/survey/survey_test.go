package survey

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

func TestWhichMisreadFilesAreReplacedTogether(t *testing.T) {
	t.Parallel()
	const half = replacedBytes / 2
	files := map[rune]*delta.Add{
		's': {Path: "small", Size: 1},
		'h': {Path: "half", Size: half},
		'l': {Path: "large", Size: 3 * half},
		'o': {Path: "other partition", PartitionValues: delta.NewPartition(delta.PartitionValue{Name: "p", Value: "1"})},
		'c': {Path: "compact"},
	}

	known := Files{byPath: map[string]lakeformat.Encodings{}}
	for _, f := range files {
		known.byPath[f.Path] = lakeformat.MisreadEncodings
	}
	known.byPath["compact"] = lakeformat.CompactEncodings

	list := func(initials string) (all []*delta.Add) {
		for _, initial := range initials {
			all = append(all, files[initial])
		}
		return all
	}

	for all, want := range map[string]string{"csh": "sh", "sch": "s", "soh": "s", "coos": "oo", "hhs": "hh", "ls": "l", "sl": "s"} {
		if got := known.oldestMisread(list(all)); !slices.Equal(got, list(want)) {
			t.Errorf("of %s, %d files are replaced, want %s", all, len(got), want)
		}
	}
}
