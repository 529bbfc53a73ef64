package silver_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
)

// TestWhyLaws explains each row of the simulated sources. The events must produce the database's row, and the table must agree.
func TestWhyLaws(t *testing.T) {
	for name, mode := range modes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 21))
				s := newSource(rng, mode)
				for range rapid.IntRange(1, 40).Draw(t, "steps") {
					s.step()
				}

				s.publish()
				in := interleaveParts(rng, s.parts)
				conf := sinkConfig()
				conf.SilverSCDType = 1 + rng.IntN(2)
				if mode.flat {
					conf.SilverSCDType = 1 // its deletes have no source time
				}
				if mode.unresolved {
					conf.SilverSCDType = 1 // histories are not checked against bronze, as in historyModes
				}

				r := &simRun{t: t, rng: rng, conf: conf, b: mem.New("lake"), recalls: conf.SilverSCDType == 1}
				r.merge("bronze/t", in)
				if !tableThere(r.b) {
					return
				}

				keys := map[int64]bool{}
				for _, c := range in {
					if !c.Key.IsZero() {
						keys[c.Key.Values[0].Int] = true
					}
				}

				for id := range keys {
					o := silver.Options{Bucket: r.b, Path: "silver/t", Connector: conf.Name, Config: conf}
					story, err := silver.Explain(context.Background(), o, simPast{r}, silver.Question{Key: map[string]string{"id": fmt.Sprint(id)}})
					if errors.Is(err, silver.ErrQuestion) {
						continue // all of its events were left out
					}
					if err != nil {
						t.Fatal(err)
					}

					want := "null"
					if row, ok := s.rows[id]; ok {
						want = row.line()
					}
					if got := string(story.Row); (got != "null" && dataOnly(t, got) != want) || (got == "null" && want != "null") || !*story.Agrees {
						t.Fatalf("SCD %d: by the events %s, want %s, in the table %s\n%s", conf.SilverSCDType, got, want, story.InTable,
							history(in, fmt.Sprintf(`"id":%d,`, id)))
					}
				}
			})
		})
	}
}
