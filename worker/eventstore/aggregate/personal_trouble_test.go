package aggregate

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/privacy/eventkeys"
)

// end returns the offset after the last record of the log.
func (c *cluster) end() int64 { return c.PartitionInfo("events.crm", 0).HighWatermark }

// closeKeys has the broker refuse records with keys until open is called.
func (c *cluster) closeKeys() (open func()) {
	var opened atomic.Bool
	c.ControlKey(0, func(q kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		r := q.(*kmsg.ProduceRequest)
		if opened.Load() || len(r.Topics) == 0 || r.Topics[0].Topic != "events.crm.keys" {
			return nil, nil, false
		}

		out := r.ResponseKind().(*kmsg.ProduceResponse)
		out.Topics = []kmsg.ProduceResponseTopic{{
			Topic: "events.crm.keys",
			Partitions: []kmsg.ProduceResponseTopicPartition{
				{ErrorCode: kerr.TopicAuthorizationFailed.Code}},
		}}
		return out, nil, true
	})
	return func() { opened.Store(true) }
}

// TestKeysThatCannotBeWritten refuses requests that need a new key, and no others. The log gets no barriers meanwhile.
func TestKeysThatCannotBeWritten(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	p, _ := c.run(c.secret(c.options("t")))
	if _, err := p.Do(t.Context(), named("C1", "Marietta")); err != nil {
		t.Fatal(err)
	}

	c.closeKeys()
	end := c.end()
	for range 3 {
		if a, err := p.Do(t.Context(), named("C2", "Bo")); reasonOf(err) != ask.Unavailable {
			t.Errorf("%+v, %v", a, err)
		}
	}

	for range 2 {
		if _, err := p.Do(t.Context(), named("C1", "Mary")); err != nil {
			t.Errorf("an aggregate that has a key: %v", err)
		}
	}
	if now := c.end(); now != end+2 {
		t.Errorf("the log has %d records more, want 2", now-end)
	}
}

// TestErasureWaitsForItsKeys: while keys cannot be deleted only erasures wait, with this owner and the next.
func TestErasureWaitsForItsKeys(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	p, stop := c.run(c.secret(c.options("t")))
	if _, err := p.Do(t.Context(), named("C1", "Marietta")); err != nil {
		t.Fatal(err)
	}

	open := c.closeKeys()
	end := c.end()
	erase := func(p *Partition) chan error {
		done := make(chan error, 1)
		go func() {
			a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "C1", Erase: true})
			if err == nil && a.ErasedAt.IsZero() {
				err = errors.New("it was not erased")
			}
			done <- err
		}()
		return done
	}

	others := func(p *Partition) {
		t.Helper()
		for range 3 {
			if _, err := p.Do(t.Context(), add("C2", 1, "", -1)); err != nil {
				t.Error(err)
			}
		}
	}
	first := erase(p)

	for c.end() == end {
		time.Sleep(time.Millisecond)
	}
	others(p)
	if now := c.end(); now != end+4 {
		t.Errorf("the log has %d records more, want 4", now-end)
	}

	select {
	case err := <-first:
		t.Errorf("the keys are there, and the answer is %v", err)
	default:
	}

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if err := <-first; reasonOf(err) != ask.Doubt {
		t.Errorf("the owner has ended, and the answer is %v", err)
	}

	p, _ = c.run(c.secret(c.options("t")))
	others(p)
	second := erase(p)
	others(p)
	open()
	if err := <-second; err != nil {
		t.Error(err)
	}
	if gone, err := c.secret(Options{}).Keys.Erased("customer/C1"); err != nil || !gone {
		t.Errorf("the key is still there: %v", err)
	}
}

// TestKeyOfARefusedRequest: what needs no key is written even if a refused request in its batch would have needed one.
func TestKeyOfARefusedRequest(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	c.closeKeys()
	p := New(c.secret(c.options("t")))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	late := add("C2", 1, "", 7)
	refused := make(chan struct{})
	wg.Go(func() {
		defer close(refused)
		if _, err := p.Do(ctx, &ask.Request{Together: []*ask.Request{named("C1", "Marietta"), late}}); reasonOf(err) != ask.Version {
			t.Errorf("the version is wrong, and the answer is %v", err)
		}
	})

	reported := make(chan error, 1)
	wg.Go(func() {
		_, err := p.Do(ctx, add("C3", 1, "", -1))
		<-refused // The end of the test would cancel that request before it has read its answer.
		reported <- err
	})

	for len(p.queue) < 2 { // so that they are in one batch
		time.Sleep(time.Millisecond)
	}
	wg.Go(func() { _ = p.Run(ctx) })

	select {
	case err := <-reported:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Error("the batch is decided again and again")
	}
}

// TestKeyOfAnErasedEvent: an event and the erasure after it may be in one batch. The event's key is stored first, since an owner who finds
// the event in the log and no gravestone needs it.
func TestKeyOfAnErasedEvent(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	p := New(c.secret(c.options("t")))
	ctx, cancel := context.WithCancel(t.Context())
	var wg, asked sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	for i, q := range []*ask.Request{named("C1", "Marietta"), {Type: "customer", ID: "C1", Erase: true}} {
		asked.Go(func() {
			if _, err := p.Do(ctx, q); err != nil {
				t.Error(err)
			}
		})
		for len(p.queue) <= i { // so that they are in one batch, in this order
			time.Sleep(time.Millisecond)
		}
	}

	wg.Go(func() { _ = p.Run(ctx) })
	asked.Wait()
	if n := bytes.Count(c.written("events.crm.keys"), []byte("C1")); n != 3 {
		t.Errorf("the key's topic has %d records, want the key, its tombstone and its deletion", n)
	}
}

// TestAnotherMasterKey starts an owner with a wrong master key. It tries again and again, but writes only one barrier.
func TestAnotherMasterKey(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	p, stop := c.run(c.secret(c.options("t")))
	if _, err := p.Do(t.Context(), named("C1", "Marietta")); err != nil {
		t.Fatal(err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	end := c.end()
	o := c.secret(c.options("t"))
	o.Keys = eventkeys.New(eventkeys.Options{
		Topic:   "events.crm.keys",
		Masters: []string{"another master key, by mistake"},
		Client:  func(context.Context) (*kafka.Client, func(), error) { return c.client, func() {}, nil },
	})

	t.Cleanup(o.Keys.Close)
	var reported atomic.Int64
	o.Trouble = func(text string) {
		if strings.Contains(text, "events.personal.secret") {
			reported.Add(1)
		}
	}
	_, stop = c.run(o)

	for reported.Load() < 4 {
		time.Sleep(5 * time.Millisecond)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if now := c.end(); now != end+1 {
		t.Errorf("%d barriers, want 1", now-end)
	}
}

// TestKeysOfRecreatedStore recreates a store whose key topic still has the gravestone of an aggregate.
func TestKeysOfRecreatedStore(t *testing.T) {
	c := start(t)
	c.Topic("events.crm.keys", 1)
	o := c.secret(c.options("t"))
	if err := o.Keys.Erase(t.Context(), eventmodel.Key("customer", "C1")); err != nil {
		t.Fatal(err)
	}

	p, _ := c.run(o)
	if a, err := p.Do(t.Context(), named("C1", "Marietta")); reasonOf(err) != ask.Rule || !strings.Contains(err.Error(), "events.crm.keys") {
		t.Errorf("%+v, %v", a, err)
	}
	if _, err := p.Do(t.Context(), named("C2", "Bo")); err != nil {
		t.Error(err)
	}
	if now := c.end(); now != 2 {
		t.Errorf("the log has %d records, want a barrier and an event", now)
	}
}
