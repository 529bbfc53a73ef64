package aggregate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

const people = `
customer:
  personal: [name]
  events:
    Named: {set: "{'name': data.name}"}
    Told: {set: "{'n': data.n}"}`

// secret changes options to those of a store with personal data. Each owner has its own keys, as if it ran on another
// node.
func (c *cluster) secret(o Options) Options {
	c.t.Helper()
	var err error
	o.Model, err = eventmodel.Parse([]byte(people))
	if err != nil {
		c.t.Fatal(err)
	}

	o.Keys = eventkeys.New(eventkeys.Options{
		Topic:   "events.crm.keys",
		Masters: []string{"the master key of all these tests"},
		Client:  func(context.Context) (*kafka.Client, func(), error) { return c.client, func() {}, nil },
	})
	c.t.Cleanup(o.Keys.Close)
	return o
}

func named(id, name string) *ask.Request {
	return &ask.Request{Type: "customer", ID: id, Events: []eventmodel.Event{{Type: "Named", Data: fmt.Appendf(nil, `{"name":%q}`, name)}}}
}

// written returns all bytes of a topic.
func (c *cluster) written(topic string) []byte {
	c.t.Helper()
	ends, err := c.client.Offsets(c.t.Context(), topic, 0)
	if err != nil {
		c.t.Fatal(err)
	}

	var all []byte
	err = c.client.Scan(c.t.Context(), topic, 0, 0, ends[0].End, func(rs []connectors.Record) error {
		for i := range rs {
			all = append(append(all, rs[i].Key...), rs[i].Value...)
		}
		return nil
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return all
}

// TestErasedThroughOwners checks that personal data can be read through changing owners, whether they have an aggregate
// from memory, the snapshot or the log. After the erasure none of them can read it, and nothing that was ever written
// contains it without a key.
func TestErasedThroughOwners(t *testing.T) {
	for _, behind := range []int{1, 20_000} {
		t.Run(fmt.Sprint(behind), func(t *testing.T) {
			c := start(t)
			c.Topic("events.crm.keys", 1)
			own := func() (*Partition, func() error) {
				o := c.secret(c.options("t"))
				o.Behind = behind
				return c.run(o)
			}

			p, stop := own()
			last := int64(0)
			do := func(q *ask.Request) *ask.Answer {
				t.Helper()
				a, err := p.Do(t.Context(), q)
				if err != nil {
					t.Fatal(err)
				}
				last = max(last, a.Offset)
				return a
			}

			next := func() {
				t.Helper()
				if behind == 1 {
					c.snapshotted(last + 1)
				}
				if err := stop(); err != nil {
					t.Fatal(err)
				}
				p, stop = own()
			}

			state := func(want string) {
				t.Helper()
				if a := do(&ask.Request{Type: "customer", ID: "C1"}); string(a.State) != want {
					t.Errorf("%+v with the state %s, want %s", a, a.State, want)
				}
			}

			do(named("C1", "Marietta"))
			do(named("C2", "Bo"))
			do(&ask.Request{Type: "customer", ID: "C1", Events: []eventmodel.Event{{Type: "Told", Data: []byte(`{"n":7}`)}}})
			state(`{"n":7,"name":"Marietta"}`)
			next()
			state(`{"n":7,"name":"Marietta"}`)
			if a := do(&ask.Request{Type: "customer", ID: "C1", AsOfVersion: 1}); string(a.State) != `{"n":null,"name":"Marietta"}` {
				t.Errorf("as of version 1: %s", a.State)
			}
			if a := do(&ask.Request{Type: "customer", ID: "C1", Erase: true, By: "ana"}); a.Version != 3 || len(a.Events) != 1 ||
				a.Events[0].Type != eventmodel.ErasedType {
				t.Errorf("%+v", a)
			}

			for range 3 {
				if a := do(&ask.Request{Type: "customer", ID: "C1", Erase: true}); a.Version != 3 || len(a.Events) != 0 || a.ErasedAt.IsZero() {
					t.Errorf("once more: %+v", a)
				}

				a := do(&ask.Request{Type: "customer", ID: "C1", From: 1, Limit: 10})
				if string(a.Events[0].Data) != `{"name":null}` || len(a.Events[0].Erased) != 1 || string(a.Events[2].Data) != `{"by":"ana"}` {
					t.Errorf("%s, %s", a.Events[0].Data, a.Events[2].Data)
				}
				if a, err := p.Do(t.Context(), named("C1", "Marietta")); reasonOf(err) != ask.Rule {
					t.Errorf("an erased person has a name again: %+v, %v", a, err)
				}
				if a := do(&ask.Request{Type: "customer", ID: "C2"}); string(a.State) != `{"n":null,"name":"Bo"}` {
					t.Errorf("another aggregate also lost it: %s", a.State)
				}
				next()
			}

			if log := c.written("events.crm"); bytes.Contains(log, []byte("Marietta")) || !bytes.Contains(log, []byte("Named")) {
				t.Errorf("the log has %s", log)
			}

			for o, err := range c.lake.List(t.Context(), "", "") {
				if err != nil {
					t.Fatal(err)
				}
				if b, err := c.lake.Get(t.Context(), o.Key); err != nil || bytes.Contains(b, []byte("Marietta")) {
					t.Errorf("%s reveals it: %v", o.Key, err)
				}
			}
		})
	}
}

// TestErasureThatWasCutOff stores the event of an erasure, and then stops the node before the key is deleted. The next
// owner must finish the work.
func TestErasureThatWasCutOff(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	o := c.secret(c.options("t"))
	p, stop := c.run(o)
	if _, err := p.Do(t.Context(), named("C1", "Marietta")); err != nil {
		t.Fatal(err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	log := c.client.Log("events.crm", 0, "t")
	defer log.Close()

	at, err := log.TakeOver(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	e := eventmodel.Event{
		ID:            "e",
		Type:          eventmodel.ErasedType,
		AggregateType: "customer",
		AggregateID:   "C1",
		Version:       2,
		CreatedAt:     time.Now(),
	}

	value, err := e.Encode()
	if err == nil {
		err = log.Append(t.Context(), at+1, []connectors.Record{{
			Key:     []byte("customer/C1"),
			Value:   value,
			Headers: []connectors.Header{{Key: eventmodel.HeaderSeen, Value: make([]byte, 16)}},
		}})
	}

	if err != nil {
		t.Fatal(err)
	}
	p, _ = c.run(c.secret(c.options("t")))
	if a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "C1"}); err != nil || string(a.State) != `{"n":null,"name":null}` {
		t.Errorf("%+v, %v", a, err)
	}

	third := c.secret(Options{}).Keys
	if gone, err := third.Erased("customer/C1"); err != nil || !gone {
		t.Errorf("the key is still there: %v", err)
	}
	if _, err := third.Key("customer/C1", eventmodel.KeyID{1}); !errors.Is(err, eventmodel.ErrErased) {
		t.Error(err)
	}
}

// TestEventsFromBeforePersonal checks that a store whose model declares personal data later reports how many events
// contain erased data in plain text.
func TestEventsFromBeforePersonal(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	o := c.secret(c.options("t"))
	before := o
	var err error
	before.Model, err = eventmodel.Parse([]byte(strings.Replace(people, "personal: [name]", "", 1)))
	if err != nil {
		t.Fatal(err)
	}

	p, stop := c.run(before)
	for _, name := range []string{"Marietta", "Mary"} {
		if _, err := p.Do(t.Context(), named("C1", name)); err != nil {
			t.Fatal(err)
		}
	}

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	p, _ = c.run(o)
	if _, err := p.Do(t.Context(), named("C1", "Maria")); err != nil {
		t.Fatal(err)
	}

	for range 2 {
		if a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "C1", Erase: true}); err != nil || a.Plain != 2 {
			t.Errorf("%+v, %v", a, err)
		}
	}

	a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "C1", From: 1, Limit: 10})
	if err != nil || len(a.Events) != 4 {
		t.Fatalf("%+v, %v", a, err)
	}
	for _, e := range a.Events[:3] {
		if string(e.Data) != `{"name":null}` {
			t.Errorf("event %d is %s", e.Version, e.Data)
		}
	}
}
