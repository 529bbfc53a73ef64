package aggregate

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/testkit/expect"
)

// A loss must be found whether an owner has the aggregate from the log or from the snapshot, and whichever model has saved it there.
func TestALossOutlivesItsOwner(t *testing.T) {
	const model = `card:
  commands: {Pay: {rules: [{check: "state.blocked != true", message: "it is blocked"}], events: "[{'type': 'Paid'}]"}}
  events: {Paid: , Blocked: {set: "{'blocked': %s}"}}`
	const both, onlyNew = "has(data.new) ? data.new : data.old", "data.new"

	for _, behind := range []int{1, 20_000} {
		c := start(t)
		var p *Partition
		var log []byte
		stop := func() error { return nil }
		own := func(set string) {
			expect.NoError(t, stop())
			o := c.options("t")
			o.Behind = behind

			var err error
			o.Model, log, err = expect.Must(eventmodel.Parse(fmt.Appendf(nil, model, set))).After(log)
			expect.NoError(t, err)
			p, stop = c.run(o)
		}

		write := func(id, kind, data string) {
			a := expect.Must(p.Do(t.Context(), &ask.Request{Type: "card", ID: id, Events: []eventmodel.Event{{Type: kind, Data: []byte(data)}}}))
			if behind == 1 {
				c.snapshotted(a.Offset + 1)
			}
		}
		pay := func(id string) *ask.Request { return &ask.Request{Type: "card", ID: id, Command: "Pay"} }
		do := func(q *ask.Request) error { _, err := p.Do(t.Context(), q); return err }

		own(both)
		write("lost", "Blocked", `{"old": true}`)
		write("healed", "Blocked", `{"old": true}`)

		log = nil // An earlier release has changed the model.
		own(onlyNew)
		expect.NoError(t, do(pay("lost")))
		write("lost", "Paid", "")
		own(both)

		for range 2 {
			own(onlyNew)
			expect.Error(t, do(pay("lost")), "column blocked from event 1 (Blocked) with `data.new`", behind)
			expect.Error(t, do(&ask.Request{Together: []*ask.Request{pay("other"), pay("lost")}}), "rejects commands", behind)
			expect.NoError(t, do(&ask.Request{Type: "card", ID: "lost"}))
			expect.NoError(t, do(pay("other")))

			write("healed", "Blocked", `{"new": false}`)
			expect.NoError(t, do(pay("healed")))
			write("lost", "Paid", "")
		}

		own(both)
		expect.Error(t, do(pay("lost")), "it is blocked", behind)
	}
}
