package keyless

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// Each case is a series of events on equal rows: A adds one, R removes one, T truncates, and the number is the position.
// The result must not depend on the order in which the events are passed.
func TestKeylessRules(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for story, want := range map[string]string{
		"A1":                "1-",
		"A1 R2":             "1-2",
		"A1 A2 R3":          "1- 2-3", // the newest goes
		"A1 A2 R3 R4":       "1-4 2-3",
		"A1 R2 A3":          "1-2 3-",
		"R1 A2":             "2- R1", // it waits for what is older
		"A1 R2 R3 A4":       "1-2 4- R3",
		"A1 A2 T3 A4":       "1-3 2-3 4-",
		"A1 A2 R3 T4 A5 R6": "1-4 2-3 5-6",
		"A1 T2 R3":          "1-2 R3",
		"A2 R2":             "2- R2", // an update of a row that is equal after it removes first
		"A1 A2 R2":          "1-2 2-",
	} {
		var steps []step
		for i, word := range strings.Fields(story) {
			var n uint64
			if _, err := fmt.Sscan(word[1:], &n); err != nil {
				t.Fatal(err)
			}

			s := step{at: fold.Stamp{Epoch: fold.FirstEpoch, Pos: string(binary.BigEndian.AppendUint64(nil, n)), Exact: true}, row: none}
			switch word[0] {
			case 'A':
				s.adds, s.row = true, int32(i)
			case 'T':
				s.truncate = func(*row) bool { return true }
			}

			steps = append(steps, s)
		}

		for range 20 {
			c := &content{rows: make([]row, len(steps))}
			ended := make([]bool, len(steps))
			var got []string
			name := func(s *step) string { return fmt.Sprint(binary.BigEndian.Uint64([]byte(s.at.Pos))) }
			c.play(slices.Clone(steps), func(added, by *step) {
				if added == nil {
					got = append(got, "R"+name(by))
					return
				}
				ended[added.row] = true
				got = append(got, name(added)+"-"+name(by))
			})

			for _, s := range steps {
				if s.adds && !ended[s.row] {
					got = append(got, name(&s)+"-")
				}
			}

			slices.Sort(got)
			if strings.Join(got, " ") != want {
				t.Fatalf("%s: %q, want %s", story, got, want)
			}
			random.Shuffle(len(steps), func(i, k int) { steps[i], steps[k] = steps[k], steps[i] })
		}
	}
}
