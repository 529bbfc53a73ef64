package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/cmd/sluice/tests/simulated"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
)

func TestMain(m *testing.M) {
	if err := errors.Join(os.Setenv(passwordVariable, "password"), simulated.PrepareKafka(context.Background())); err != nil {
		panic(err)
	}
	debug.SetGCPercent(800) // the heap is small, and frequent collections would take a sixth of the time
	m.Run()
}

const stepsPerSeed = 5

func TestSeeds(t *testing.T) {
	for _, seed := range simulated.Seeds(t, 6) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { runSeed(t, seed) })
	}
}

// runSeed takes random steps. Half of the seeds concentrate on hidden values.
func runSeed(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 2))
	s := randomSetup(r)
	s.manyRuns = seed%3 > 0
	s.closesTables = seed%5 < 3
	aboutHiding := seed/2%2 == 1
	if aboutHiding {
		s.kinds = slices.Compact([]kind{masked, s.kinds[0]})
		s.hiding = randomHiding(r)
		if s.hiding.ssn == byField { // the steps of the other tables need a relational database
			s.kinds = []kind{masked}
		}
	}

	simulate(t, seed, s, func(w *world) {
		if r.IntN(4) > 0 { // otherwise the steps meet the first copy
			w.settle()
		} else {
			w.awaitSource()
		}

		w.eraseColumn()
		for range stepsPerSeed {
			k := pick(r, w.kinds[0], pick(r, w.kinds...)) // most steps meet in one table
			if aboutHiding && k == masked {
				w.take(s.hiding.randomStep(r), k)
			} else {
				w.take(randomStep(r, k), k)
			}
			w.wait(time.Duration(r.IntN(pick(r, 100, 1000, 3000))) * time.Millisecond)
		}
	})
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func randomSetup(r *rand.Rand) setup {
	const ms = time.Millisecond
	kinds := []kind{plain, history, keyless, masked, quiet}
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	return setup{
		kinds:        kinds[:2],
		variablePath: r.IntN(2) == 0,
		rowTime:      pick(r, ms, 50*ms, 400*ms),
		uploadTime:   pick(r, ms, 200*ms, 1100*ms),
		sink: pick(r, nil, nil, map[string]string{"silver.change.data.feed": "true"},
			map[string]string{"silver.merge.mode": "copy-on-write"}),
	}
}

func randomStep(r *rand.Rand, k kind) string { return weighted(r, steps, k) }

// weighted returns the name of one of those steps that can happen to a table.
func weighted(r *rand.Rand, steps []step, k kind) string {
	var names []string
	for _, s := range steps {
		if s.kinds == nil || slices.Contains(s.kinds, k) {
			names = append(names, slices.Repeat([]string{s.name}, s.weight)...)
		}
	}
	return pick(r, names...)
}

// TestMirrorStories takes the steps that a few random seeds might miss. Copies and merges are slow, so that each phase of a table lasts.
func TestMirrorStories(t *testing.T) {
	for _, story := range []struct {
		kinds []kind // the steps happen to the first
		steps string
	}{
		{[]kind{plain}, "drop a column, settle, rebuild, settle, cancel, change the key, crash"},
		{[]kind{keyless}, "snapshot, settle, retype a column, rename the table, store faults"},
		{[]kind{masked}, "rename the excluded column, rename the masked column, settle, rename the table, erase"},
		{[]kind{history, quiet}, "add a column, rebuild, expire, lose the data directory"},
		{[]kind{plain}, "adopt while it runs, rename a column, erase, crash"},
		{[]kind{plain}, "table outage"},
	} {
		for _, variablePath := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, variable path %t", story.steps, variablePath), func(t *testing.T) {
				s := setup{kinds: story.kinds, variablePath: variablePath, rowTime: 600 * time.Millisecond, uploadTime: 1100 * time.Millisecond}
				s.manyRuns = !variablePath
				simulate(t, 1, s, func(w *world) {
					w.settle()
					for name := range strings.SplitSeq(story.steps, ", ") {
						w.take(name, story.kinds[0])
						w.wait(2 * time.Second)
					}
				})
			})
		}
	}
}

func TestARestoringMirrorDeniesNoTable(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{plain}}, func(w *world) {
		w.settle()
		w.take("lose the data directory", plain)
		w.db.locked(func() { w.db.down = true })
		for _, pause := range []time.Duration{time.Millisecond, 100 * time.Millisecond, time.Second, time.Minute} {
			time.Sleep(pause)
			w.must(w.try("GET", "/sluice/v1/sql?sql=SELECT+id+FROM+plain", nil, nil))
		}
		w.db.locked(func() { w.db.down = false })
	})
}

func TestAMaskOutlastsOverlappingRenames(t *testing.T) {
	const column, table = "rename the masked column", "rename the table"
	for _, c := range []struct {
		first, second string
		advised       bool // the operator acts between the two
	}{{column, column, true}, {column, table, false}, {table, column, false}} {
		t.Run(c.first+", "+c.second, func(t *testing.T) {
			simulate(t, 1, setup{kinds: []kind{masked}, rowTime: time.Second}, func(w *world) {
				w.settle()
				w.take(c.first, masked)
				time.Sleep(3 * time.Second)
				if c.advised {
					w.followAdvice()
				}
				w.take(c.second, masked)
			})
		})
	}
}

func TestAMaskOutlastsARenameWhileTheOldTableCannotBeRead(t *testing.T) {
	simulate(t, 1, setup{kinds: []kind{masked}}, func(w *world) {
		w.settle()
		w.disturb(w.path(masked)+"/_sluice/state/", 5*time.Second, faultstore.Options{Truncated: 1})
		w.take("rename the masked column", masked)
	})
}

// In this seed, the truncate removes a row whose large value is in doubt, because the copy has not reached it.
func TestStatesFollowATruncateDuringTheFirstCopy(t *testing.T) {
	simulate(t, 132, setup{kinds: []kind{plain, masked}, rowTime: 400 * time.Millisecond, uploadTime: time.Millisecond}, func(w *world) {
		w.awaitSource()
		w.take("truncate", plain)
	})
}

// In this seed, a new session repeats changes from before an excluded column was renamed and its neighbor dropped.
func TestADroppedColumnGoesAlthoughItsChangesAreRepeated(t *testing.T) { runSeed(t, 733) }

// In this seed, a mirror finishes the rebuild of a table after the cluster that adopts it has begun the same rebuild.
func TestAnAdoptionDuringARebuildLosesNoChange(t *testing.T) { runSeed(t, 589060889) }

// In this seed, the operator masks a renamed column in the sink, and also takes it off the source's include list.
func TestAColumnStaysHiddenIfTwoNoticesAdviseOnIt(t *testing.T) { runSeed(t, 270145322) }
