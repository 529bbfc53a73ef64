package aggregate

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"sluice.io/sluice/connectors/eventmodel/ask"
)

var versions = porcupine.Model{
	Partition: byAggregate,
	Init:      func() any { return 0 },
	Step: func(state, in, out any) (bool, any) {
		v, op, is := state.(int), in.(deed), out.(outcome)
		switch {
		case is.refused:
			return v != op.expected && v == is.version, v
		case v == op.expected:
			return true, v + op.n
		}
		return is.unknown, v
	},
}

// TestOwnersUnderFaults runs clients that append through owners that start, stop and overlap, while answers are lost.
// It runs once with aggregates in memory, and once with almost none.
func TestOwnersUnderFaults(t *testing.T) {
	t.Run("in memory", func(t *testing.T) { underFaults(t, func(*Options) {}) })
	t.Run("in the snapshot", func(t *testing.T) {
		underFaults(t, func(o *Options) { o.Behind, o.Memory = 3, NewMemory(2000) })
	})
}

func underFaults(t *testing.T, tune func(*Options)) {
	c := start(t)
	s := storm{
		ids:   5,
		times: 500,
		own: func() (*Partition, func() error) {
			o := c.options("t")
			tune(&o)
			return c.run(o)
		},
		next: func(id, version int) (deed, *ask.Request) {
			n := 1 + rand.IntN(3)
			return deed{id: id, expected: version, n: n}, add(strconv.Itoa(id), n, "", int64(version))
		},
	}

	history := s.run(t, func(id int, a *ask.Answer) {
		for i, e := range a.Events {
			if e.Version != int64(i)+1 || (i > 0 && !e.CreatedAt.After(a.Events[i-1].CreatedAt)) {
				t.Fatalf("event %d of %d is %+v", i, id, e)
			}
		}
	})
	if r := porcupine.CheckOperationsTimeout(versions, history, 20*time.Second); r != porcupine.Ok {
		t.Errorf("the history of %d appends is %s", len(history), r)
	}
}
