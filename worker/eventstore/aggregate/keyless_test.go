package aggregate

import (
	"context"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

func TestAnAggregateWithoutItsKeyIsSavedWithoutARow(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	c.Topic("empty", 1)
	p, stop := c.run(c.secret(c.options("t")))
	for _, q := range []*ask.Request{add("C1", 1, "", -1), named("C1", "Ana"), add("C1", 3, "", -1)} {
		expect.Must(p.Do(t.Context(), q))
	}

	state := &ask.Request{Type: "customer", ID: "C1"}
	before := expect.Must(p.Do(t.Context(), state))

	for range 2 { // The first owner reads the log, and the second the snapshot.
		expect.NoError(t, stop())
		o := c.secret(c.options("t"))
		o.Behind = 1
		o.Keys = eventkeys.New(eventkeys.Options{
			Topic:   "empty",
			Masters: []string{"the master key of all these tests"},
			Client:  func(context.Context) (*kafka.Client, func(), error) { return c.client, func() {}, nil },
		})
		t.Cleanup(o.Keys.Close)

		p, stop = c.run(o)
		c.snapshotted(expect.Must(p.Do(t.Context(), named("C2", "Bo"))).Offset + 1)
		_, err := p.Do(t.Context(), named("C1", "Eve"))
		expect.Error(t, err, "no longer has key")
	}

	ends := expect.Must(c.client.Offsets(t.Context(), "events.crm.keys", 0))
	expect.NoError(t, c.client.Scan(t.Context(), "events.crm.keys", 0, 0, ends[0].End, func(records []connectors.Record) error {
		for _, r := range records {
			if r.Value != nil {
				c.Put(broker.Rec("empty", 0, string(r.Key), string(r.Value)))
			}
		}
		return nil
	}))
	expect.Equal(t, expect.Must(p.Do(t.Context(), state)), before)
}
