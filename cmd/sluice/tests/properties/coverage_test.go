package properties

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"sluice.io/sluice/connectors/config"
)

// sampleSeeds is the number of seeds that are drawn, without being run, to learn which pairs are possible.
const sampleSeeds = 3000

type pair [2]string

// pairsOf returns the pairs of features that a seed tests. A configuration that is refused tests only that.
func pairsOf(seed uint64) (pairs []pair) {
	f := drawFeatures(seed)
	if refusal := f.refusal(); refusal != "" {
		return []pair{{"refused:", string(refusal)}}
	}

	names := f.names()
	for i, second := range names {
		for _, first := range names[:i] {
			pairs = append(pairs, pair{first, second})
		}
	}
	return pairs
}

// sample has the possible pairs, and for each seed the indexes of its own.
var sample = sync.OnceValues(func() (pairs []pair, bySeed [][]int) {
	indexes := map[pair]int{}
	bySeed = make([][]int, sampleSeeds)
	for seed := range bySeed {
		for _, p := range pairsOf(uint64(seed)) {
			if _, ok := indexes[p]; !ok {
				indexes[p] = len(pairs)
				pairs = append(pairs, p)
			}
			bySeed[seed] = append(bySeed[seed], indexes[p])
		}
	}

	return pairs, bySeed
})

// coveringSeeds returns seeds that have all possible pairs. It takes the seed with the most new pairs until none is left. A pair counts the
// more the rarer it is, since the common ones come along anyway.
func coveringSeeds() (seeds []uint64) {
	pairs, bySeed := sample()
	occurrences := make([]float64, len(pairs)) // 0 once a pair is covered
	for _, i := range slices.Concat(bySeed...) {
		occurrences[i]++
	}

	for slices.Max(occurrences) > 0 {
		gains := make([]float64, len(bySeed))
		for seed, own := range bySeed {
			for _, i := range own {
				if occurrences[i] > 0 {
					gains[seed] += 1 / occurrences[i]
				}
			}
		}

		best := slices.Index(gains, slices.Max(gains))
		seeds = append(seeds, uint64(best))
		for _, i := range bySeed[best] {
			occurrences[i] = 0
		}
	}

	return seeds
}

func missingPairs(seeds []uint64) []pair {
	occurred := map[pair]bool{}
	for _, seed := range seeds {
		for _, p := range pairsOf(seed) {
			occurred[p] = true
		}
	}

	possible, _ := sample()
	return slices.DeleteFunc(slices.Clone(possible), func(p pair) bool { return occurred[p] })
}

// The possible pairs come from the generator itself, so this test makes sure that it keeps no main features apart.
func TestTheDefaultSeedsHaveEveryPair(t *testing.T) {
	seeds := coveringSeeds()
	if missing := missingPairs(seeds); len(missing) > 0 {
		t.Errorf("these pairs do not occur: %v", missing)
	}

	var accepted []features
	for _, seed := range seeds {
		if f := drawFeatures(seed); f.refusal() == "" {
			accepted = append(accepted, f)
		}
	}

	mains := []condition{"lakehouse", iceberg, "events", "rows", database, "rename", "flatten", "by-field", "filter", "mask", "exclude",
		"bronze-exclude", "structs", "partitions", "retention", "scd2", "no-bronze", "namesakes", "rebuild"}
	apart := [][]condition{{"lakehouse", iceberg}, {"events", "rows", database}, {"mask", "exclude", "bronze-exclude"}, {"events", "scd2"},
		{"retention", "rows", database}, {"no-bronze", "rows", database}, {"retention", "scd2"}, {"no-bronze", "scd2"}}

	for i, second := range mains {
		for _, first := range mains[:i] {
			areApart := slices.ContainsFunc(apart, func(set []condition) bool { return slices.Contains(set, first) && slices.Contains(set, second) })
			if !areApart && !slices.ContainsFunc(accepted, func(f features) bool { return f.meet(first + " " + second) }) {
				t.Errorf("no seed has both %s and %s", first, second)
			}
		}
	}
}

func TestEachPropertyIsGeneratedOrExcepted(t *testing.T) {
	generated := properties{}
	for _, seed := range coveringSeeds() {
		maps.Copy(generated, drawFeatures(seed).configure())
	}

	classes := config.NewRegistry("test")
	defined := map[string]bool{}
	for _, class := range []string{"LakehouseSink", "org.apache.iceberg.connect.IcebergSinkConnector"} {
		for _, d := range classes.Definitions(classes.Connector(class), config.Defaults{}) {
			defined[d.Name] = true
		}
	}

	for _, keys := range notGenerated {
		for key := range strings.FieldsSeq(keys) {
			if _, ok := generated[key]; ok || !defined[key] {
				t.Errorf("remove %s from notGenerated, since it is generated or does not exist", key)
			}
			delete(defined, key)
		}
	}

	for key := range defined {
		if _, ok := generated[key]; !ok {
			t.Errorf("no scenario sets %s: add a feature to groups, or add the property to notGenerated with a reason", key)
		}
	}
}
