package silver_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
)

// The law of filters: the table ends with the database rows that match silver.filter, regardless of batches, restarts, repeats
// and late events, both as current rows and as a history.
func TestFilterLaws(t *testing.T) {
	for name, mode := range map[string]simMode{
		"late":          {tombs: true, full: true, parts: 3, keys: 8, late: true, repeats: true, truncates: true, snapshots: true},
		"new snapshots": {tombs: true, full: true, parts: 3, keys: 8, resnap: true, late: true, repeats: true},
		"key changes":   {tombs: true, full: true, keyChange: true, parts: 3, keys: 8, repeats: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 5))
				s := newSource(rng, mode)
				for range rapid.IntRange(1, 30).Draw(t, "steps") {
					s.step()
				}
				want := lowRows(s)

				s.publish()
				conf := sinkConfig()
				conf.SilverSCDType, conf.SilverFilter = 1+rng.IntN(2), lowRowsFilter
				conf.SilverMergeMode, conf.SilverCDF = []string{"deletion-vectors", "copy-on-write"}[rng.IntN(2)], rng.IntN(3) == 0
				if conf.SilverSCDType == 1 {
					conf.SilverDeleteMode = []string{"hard", "soft"}[rng.IntN(2)]
				}

				raw := interleaveParts(rng, s.parts)
				in := filterLowRows(raw)

				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), restarts: true, foreign: true}
				for _, progressKey := range []string{"bronze/t", "bronze/again"} {
					r.merge(progressKey, in)
					if !tableThere(r.b) {
						return
					}

					var got []string
					for _, l := range liveRows(t, r.b) {
						if conf.SilverSCDType == 1 || strings.Contains(l, `"__END_AT":null`) {
							got = append(got, dataOnly(t, l))
						}
					}

					if d := diff(got, want); d != "" || len(got) != len(want) {
						t.Fatalf("%s: %d rows, want %d:\n%s%s", progressKey, len(got), len(want), d, history(raw, d))
					}
					checkFeed(t, r)
					in = again(in)
				}
			})
		})
	}
}

// One statement shifts all keys, so rows share them for a moment. Each event has its own merge, and is then sent again.
func TestAFilteredRowThatLeavesItsKeyRemovesNoOther(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		s := newSource(rand.New(rand.NewPCG(1, 5)), simMode{tombs: true, full: true, keyChange: true, parts: 3, keys: 16})
		s.transaction(func() {
			for id := range int64(16) {
				s.insert(id + 1)
			}
		})
		s.transaction(func() { s.shift(1) })
		s.publish()

		conf := sinkConfig()
		conf.SilverSCDType = scd
		conf.SilverFilter = lowRowsFilter
		lake := mem.New("lake")
		m := openSilver(t, lake, conf, "silver/t")

		changes := filterLowRows(slices.Concat(s.parts...))
		for version, c := range slices.Concat(changes, again(changes)) {
			expect.Must(m.Merge(t.Context(), []silver.Batch{{ProgressKey: "bronze/t", Version: int64(version), Changes: []connectors.Change{c}}}))
		}

		var got []string
		for _, l := range canonicalRows(t, lake, "silver/t") {
			if scd == 1 || strings.Contains(l, `"__END_AT":null`) {
				got = append(got, dataOnly(t, l))
			}
		}
		expect.Equal(t, diff(got, lowRows(s)), "", scd)
	}
}

const lowRowsFilter = "after.a < 500"

// lowRows returns the rows of a database that pass lowRowsFilter.
func lowRows(s *source) []string {
	return slices.DeleteFunc(s.lines(), func(l string) bool {
		var r struct{ A int }
		return json.Unmarshal([]byte(l), &r) != nil || r.A >= 500
	})
}

// filterLowRows returns a copy of some changes to which lowRowsFilter was applied.
func filterLowRows(raw []connectors.Change) []connectors.Change {
	chain := expect.Must(smt.New(map[string]string{"silver.filter": lowRowsFilter}))
	changes := slices.Clone(raw)
	for i := range changes {
		expect.Must(chain.Apply(&changes[i]))
	}
	return changes
}
