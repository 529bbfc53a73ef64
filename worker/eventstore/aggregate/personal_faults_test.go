package aggregate

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
)

// What a client of the fault run with personal data does.
const (
	reveals = iota // an event without personal data
	names          // one that has it
	erases         // the personal data
)

type person struct {
	version int
	erased  bool
}

var persons = porcupine.Model{
	Partition: byAggregate,
	Init:      func() any { return person{} },
	Step: func(state, in, out any) (bool, any) {
		p, op, is := state.(person), in.(deed), out.(outcome)
		switch {
		case is.refused:
			return p.version != op.expected && p.version == is.version, p
		case is.forgotten:
			return p.version == op.expected && p.erased && op.what == names, p
		case p.version != op.expected || (p.erased && op.what == names):
			return is.unknown, p
		case op.what == erases && p.erased:
			return true, p
		}

		return true, person{p.version + 1, p.erased || op.what == erases}
	},
}

// TestErasureUnderFaults runs clients that write and erase names through owners that start, stop and overlap, each with
// its own keys, while answers are lost. Erased names must stay erased, and all others must be readable.
func TestErasureUnderFaults(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	s := storm{
		ids:   12,
		times: 400,
		own: func() (*Partition, func() error) {
			o := c.secret(c.options("t"))
			o.Behind, o.Memory = 20, NewMemory(20_000)
			return c.run(o)
		},
		next: func(id, version int) (deed, *ask.Request) {
			in := deed{id: id, expected: version, what: rand.IntN(2)}
			if version > 3 && rand.IntN(6) == 0 {
				in.what = erases
			}

			expected := int64(version)
			q := &ask.Request{Type: "customer", ID: strconv.Itoa(id), Expected: &expected, Erase: in.what == erases}
			switch in.what {
			case reveals:
				q.Events = []eventmodel.Event{{Type: "Told", Data: []byte(`{"n":1}`)}}
			case names:
				q.Events = []eventmodel.Event{{Type: "Named", Data: fmt.Appendf(nil, `{"name":"Marietta %d"}`, id)}}
			}

			return in, q
		},
	}

	erased := 0
	history := s.run(t, func(id int, a *ask.Answer) {
		for _, e := range a.Events {
			if e.Type == "Named" && bytes.Contains(e.Data, []byte("Marietta")) == !a.ErasedAt.IsZero() {
				t.Errorf("event %d of %d, erased at %s, is %s", e.Version, id, a.ErasedAt, e.Data)
			}
		}
		if !a.ErasedAt.IsZero() {
			erased++
		}
	})

	if erased == 0 {
		t.Error("nobody was erased")
	}
	if bytes.Contains(c.written("events.crm"), []byte("Marietta")) {
		t.Error("the log has a name in plain text")
	}
	if r := porcupine.CheckOperationsTimeout(persons, history, 20*time.Second); r != porcupine.Ok {
		t.Errorf("the history of %d operations is %s", len(history), r)
	}
}
