package silver_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// A compacted bronze table yields its changes only roughly in order. Even if only Kafka offsets order them, current rows and
// histories come out the same.
func TestAnyOrderOfOffsets(t *testing.T) {
	t.Parallel()
	for _, tombs := range []bool{true, false} {
		for _, scd := range []int{1, 2} {
			t.Run(fmt.Sprintf("tombstones %t, SCD %d", tombs, scd), func(t *testing.T) {
				t.Parallel()
				rapid.Check(t, func(t *rapid.T) {
					rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
					s := newSource(rng, simMode{tombs: tombs, bare: true, full: true, parts: 3, keys: 8})
					for range rapid.IntRange(1, 40).Draw(t, "steps") {
						s.step()
					}

					want := s.lines()
					s.publish()
					in := interleaveParts(rng, s.parts)
					var pieces [][]connectors.Change
					for rest := in; len(rest) > 0; {
						n := min(len(rest), 1+rng.IntN(20))
						pieces, rest = append(pieces, rest[:n]), rest[n:]
					}

					rng.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
					rows := func(in []connectors.Change) (all, now []string) {
						conf := sinkConfig()
						conf.SilverSCDType = scd
						r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), restarts: true}
						r.merge("bronze/t", in)
						if !tableThere(r.b) {
							return nil, nil
						}

						for _, l := range canonicalRows(fataler{t}, r.b, "silver/t") {
							all = append(all, sequences.ReplaceAllString(l, ""))
						}
						if scd == 1 {
							now = tableLines(t, r.b)
						}
						return all, now
					}

					ordered, _ := rows(in)
					mixed, now := rows(slices.Concat(pieces...))
					if d := diff(mixed, ordered); d != "" {
						t.Fatalf("another order, other rows:\n%s", d)
					}
					if d := diff(now, want); scd == 1 && d != "" {
						t.Fatalf("%d rows, want %d:\n%s", len(now), len(want), d)
					}
				})
			})
		}
	}
}

// sequences matches the sequence columns, which depend on the order in which partitions were first seen.
var sequences = regexp.MustCompile(`"_cdc_(end_)?sequence":("[^"]*"|null),`)
