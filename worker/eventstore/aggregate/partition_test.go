package aggregate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
)

type cluster struct {
	t testing.TB
	*broker.Broker
	client *kafka.Client
	lake   objstore.Bucket
}

func start(t *testing.T, options ...kfake.Opt) *cluster {
	t.Helper()
	b := broker.Start(t, options...)
	b.Topic("events.crm", 1)
	c, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &cluster{t, b, c, mem.New("lake")}
}

// options are those of an owner.
func (c *cluster) options(producer string) Options {
	return Options{
		Store:     "crm",
		Client:    c.client,
		Topic:     "events.crm",
		Producer:  producer,
		Snapshots: snapshotstore.New(c.lake, "shelf", "topic", slog.New(slog.DiscardHandler)),
	}
}

// own runs an owner until stop is called, which returns the result of Run.
func (c *cluster) own(producer string) (p *Partition, stop func() error) {
	return c.run(c.options(producer))
}

func (c *cluster) run(o Options) (p *Partition, stop func() error) {
	p = New(o)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-done
	})

	c.t.Cleanup(func() { _ = stop() })
	return p, stop
}

func add(id string, n int, key string, expected int64) *ask.Request {
	q := &ask.Request{Store: "crm", Type: "customer", ID: id, Key: key, Again: key != "", Expected: &expected}
	if expected < 0 {
		q.Expected = nil
	}
	for i := range n {
		q.Events = append(q.Events, eventmodel.Event{Type: "Told", Data: fmt.Appendf(nil, `{"n":%d}`, i)})
	}
	return q
}

func reasonOf(err error) ask.Reason {
	if no, ok := errors.AsType[*ask.Fault](err); ok {
		return no.Reason
	}
	return ""
}

// TestRepeatsCountOnce checks that a repeated request gets the first answer, even from another owner, and after any
// time if it has an expected version.
func TestRepeatsCountOnce(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	p, stop := c.own("t")
	first, err := p.Do(ctx, add("C1", 2, "k", 0))
	if err != nil || first.Version != 2 || first.Repeated {
		t.Fatalf("%+v, %v", first, err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Do(ctx, add("C1", 1, "", -1)); reasonOf(err) != ask.Unavailable {
		t.Errorf("an owner that has ended answers %v", err)
	}

	p, _ = c.own("t")
	same := func(what string, expected int64) {
		t.Helper()
		a, err := p.Do(ctx, add("C1", 2, "k", expected))
		if err != nil || !a.Repeated || a.Version != 2 || len(a.Events) != 2 || a.Events[0].ID != first.Events[0].ID {
			t.Errorf("%s: %+v, %v; want what %+v says", what, a, err, first)
		}
	}

	same("without a version", -1)
	for i := range 9 {
		if _, err := p.Do(ctx, add("C1", 1, "", int64(2+i))); err != nil {
			t.Fatal(err)
		}
	}

	same("after nine other requests", 0)
	same("after nine other requests, without a version", -1)
	if _, err := p.Do(ctx, add("C1", 2, "another", 0)); reasonOf(err) != ask.Version {
		t.Errorf("another request on an old version: %v", err)
	}
}

// TestAnyAge checks that a request with an expected version is recognised even when the aggregate and its partition
// have forgotten it.
func TestAnyAge(t *testing.T) {
	c := start(t)
	p, _ := c.own("t")
	first, err := p.Do(t.Context(), add("C1", 2, "k", 0))
	if err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() {
			for range (mostRecent + 100) / 100 {
				if _, err := p.Do(t.Context(), add("C"+strconv.Itoa(1+i%2), 1, "", -1)); err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	a, err := p.Do(t.Context(), add("C1", 2, "k", 0))
	if err != nil || !a.Repeated || a.Version != 2 || len(a.Events) != 2 || a.Events[1].ID != first.Events[1].ID {
		t.Errorf("%+v, %v; want what %+v says", a, err, first)
	}
}

// TestBatchOutlivesItsOwner checks that a request that is waiting while its partition moves gets its actual result.
func TestBatchOutlivesItsOwner(t *testing.T) {
	c := start(t)
	for range 10 {
		p, stop := c.own("t")
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				for err := error(nil); err == nil; {
					if _, err = p.Do(t.Context(), add(strconv.Itoa(i), 1, "", -1)); err != nil && reasonOf(err) != ask.Unavailable {
						t.Error(err)
					}
				}
			})
		}

		time.Sleep(15 * time.Millisecond)
		_ = stop()
		wg.Wait()
	}
}

// TestStaleOwner checks that an owner that was replaced without noticing never answers a client from its old
// state.
func TestStaleOwner(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	old, _ := c.own("old") // the broker does not fence it
	if _, err := old.Do(ctx, add("C1", 1, "", 0)); err != nil {
		t.Fatal(err)
	}

	young, _ := c.own("young")
	if _, err := young.Do(ctx, add("C1", 1, "", 1)); err != nil {
		t.Fatal(err)
	}
	if a, err := old.Do(ctx, &ask.Request{Type: "customer", ID: "C1"}); err != nil || a.Version != 2 {
		t.Errorf("the old owner shows %+v, %v; the aggregate is at version 2", a, err)
	}
	if a, err := young.Do(ctx, add("C1", 1, "", 2)); err != nil || a.Version != 3 {
		t.Errorf("the new owner appends: %+v, %v", a, err)
	}
}

func TestForeignRecordsAreNamed(t *testing.T) {
	c := start(t)
	p, stop := c.own("t")
	if _, err := p.Do(t.Context(), add("C1", 1, "", 0)); err != nil {
		t.Fatal(err)
	}

	_ = stop()
	c.Put(broker.Rec("events.crm", 0, "x", "void")) // names no offset
	p, stop = c.own("t")
	if a, err := p.Do(t.Context(), add("C1", 1, "", 1)); err != nil || a.Version != 2 {
		t.Errorf("a void record stops the store: %+v, %v", a, err)
	}

	_ = stop()
	at := c.PartitionInfo("events.crm", 0).HighWatermark
	bad := broker.Rec("events.crm", 0, "x", "no event")
	bad.Headers = []kgo.RecordHeader{{Key: "at", Value: strconv.AppendInt(nil, at, 10)}}
	c.Put(bad)
	p = New(c.options("t"))
	if err := p.Run(t.Context()); !errors.Is(err, ErrLog) {
		t.Errorf("a record that says it is valid but is not an event: %v", err)
	}
}

// TestRequestsThatAreTooLarge checks that a request that is too large does not prevent others in its batch from being
// written.
func TestRequestsThatAreTooLarge(t *testing.T) {
	c := start(t)
	p, _ := c.own("t")
	var wg sync.WaitGroup

	var large, written atomic.Int64
	for i := range 40 {
		wg.Go(func() {
			q := add(strconv.Itoa(i), 1, "", 0)
			if i%10 == 0 {
				q.Events[0].Data = fmt.Appendf(nil, `{"n":"%02000000d"}`, i)
			}

			switch _, err := p.Do(t.Context(), q); {
			case err == nil:
				written.Add(1)
			case reasonOf(err) == ask.TooLarge:
				large.Add(1)
			default:
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if large.Load() != 4 || written.Load() != 36 {
		t.Errorf("%d were too large and %d written; want 4 and 36", large.Load(), written.Load())
	}
}

// TestMemoryIsBounded checks that aggregates that do not fit into memory continue from the snapshot, with their state,
// versions and the results of their commands.
func TestMemoryIsBounded(t *testing.T) {
	c := start(t)
	o := c.options("t")
	o.Memory = NewMemory(20_000)
	p, _ := c.run(o)

	var last *ask.Request
	for round := range 3 {
		for i := range 100 {
			last = add(strconv.Itoa(i), 1, fmt.Sprint("k", round), int64(round))
			a, err := p.Do(t.Context(), last)
			for reasonOf(err) == ask.Unavailable {
				time.Sleep(time.Millisecond)
				a, err = p.Do(t.Context(), last)
			}
			if err != nil || a.Version != int64(round)+1 {
				t.Fatalf("event %d of %d: %+v, %v", round+1, i, a, err)
			}
		}
	}

	last.Expected = nil
	if a, err := p.Do(t.Context(), last); err != nil || !a.Repeated || a.Version != 3 {
		t.Errorf("a repeat: %+v, %v", a, err)
	}
	a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: "7", Limit: 10})
	if err != nil || len(a.Events) != 3 || a.Events[2].Version != 3 || a.FirstAt != a.Events[0].CreatedAt ||
		a.LastAt != a.Events[2].CreatedAt {
		t.Errorf("the events of an aggregate: %+v, %v", a, err)
	}
}

const bookings = `
customer:
  events:
    Told: {set: "{'%s': int(data.n)}"}
    Named: {set: "{'name': data.name}"}
    Left: {delete: true}
`

// TestLogThatWasCut checks that a log that ends before the offset of the snapshot is reported as having lost events, even
// to a new owner.
func TestLogThatWasCut(t *testing.T) {
	c := start(t)
	o := c.options("t")
	defer func(d time.Duration) { mostShort = d }(mostShort)

	mostShort = time.Millisecond
	if _, err := o.Snapshots.Save(t.Context(), &snapshotstore.Set{}, nil, 2, nil); err != nil {
		t.Fatal(err)
	}

	for range 4 { // however often it is tried
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		if err := New(o).Run(ctx); !errors.Is(err, ErrLog) || !strings.Contains(err.Error(), "had reached 2") {
			t.Errorf("a log that lacks events: %v", err)
		}
		cancel()
	}
}

// TestUnknownOutcomePersists checks that a request in a batch with an unknown outcome is never reported as not written.
func TestUnknownOutcomePersists(t *testing.T) {
	c := start(t)
	over, cancel := context.WithCancel(t.Context())
	cancel()

	for _, ended := range []bool{false, true} {
		p := New(c.options("t"))
		ctx := over
		if ended {
			close(p.ended)
			ctx = t.Context()
		}

		for tried, want := range map[bool]ask.Reason{false: ask.Unavailable, true: ask.Doubt} {
			r := &request{ctx: ctx, Request: add("C1", 1, "", 0), tried: tried, reply: make(chan reply, 1)}
			if _, err := p.decided(ctx, r); reasonOf(err) != want {
				t.Errorf("tried is %v, and the answer %v", tried, err)
			}
		}
	}
}
