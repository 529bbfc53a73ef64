package aggregate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/eventstore/aggregate/snapshotstore"
	"sluice.io/sluice/worker/task/lease"
)

// TestNextOwnerResumesFromSnapshot checks that rows, versions and earlier states equal those of the log, even if the
// model has changed.
func TestNextOwnerResumesFromSnapshot(t *testing.T) {
	c := start(t)
	run := func(column string) (*Partition, func() error) {
		o := c.options("t")
		var err error
		o.Model, err = eventmodel.Parse(fmt.Appendf(nil, bookings, column))
		if err != nil {
			t.Fatal(err)
		}
		o.Behind = 10
		return c.run(o)
	}

	p, stop := run("number")
	report := func(id, kind, data string) {
		t.Helper()
		q := &ask.Request{Type: "customer", ID: id, Events: []eventmodel.Event{{Type: kind, Data: []byte(data)}}}
		if _, err := p.Do(t.Context(), q); err != nil {
			t.Fatal(err)
		}
	}

	for i := range 40 {
		id := strconv.Itoa(i % 8)
		report(id, "Told", fmt.Sprintf(`{"n":%d}`, i))
		if i < 8 {
			report(id, "Named", fmt.Sprintf(`{"name":"n%d"}`, i))
		}
	}

	report("7", "Left", `{}`)
	state := func(q *ask.Request, version int64, want string) {
		t.Helper()
		q.Type = "customer"
		if a, err := p.Do(t.Context(), q); err != nil || a.Version != version || string(a.State) != want {
			t.Errorf("%s is %+v with the state %s, %v; want version %d and %s", q.ID, a, a.State, err, version, want)
		}
	}
	c.snapshotted(1)

	for _, column := range []string{"number", "ordinal"} {
		if err := stop(); err != nil {
			t.Fatal(err)
		}

		p, stop = run(column)
		state(&ask.Request{ID: "3"}, 6, fmt.Sprintf(`{"name":"n3","%s":35}`, column))
		state(&ask.Request{ID: "3", AsOfVersion: 3}, 3, fmt.Sprintf(`{"name":"n3","%s":11}`, column))
		state(&ask.Request{ID: "7"}, 7, "")
		state(&ask.Request{ID: "8"}, 0, "")
		if a, err := p.Do(t.Context(), add("9", 1, "", 3)); reasonOf(err) != ask.Version {
			t.Errorf("an aggregate that is not there: %+v, %v", a, err)
		}
	}

	report("7", "Told", `{"n":1}`)
	state(&ask.Request{ID: "7"}, 8, `{"name":null,"ordinal":1}`)
}

// TestDamagedSnapshot: an owner that finds its snapshot damaged, or gone, reads the log again.
func TestDamagedSnapshot(t *testing.T) {
	c := start(t)
	o := c.options("t")
	o.Behind, o.Memory = 1, NewMemory(1000)
	p, _ := c.run(o)
	do := func(i int, version int64) {
		t.Helper()
		for {
			a, err := p.Do(t.Context(), add(strconv.Itoa(i), 1, "", version))
			if reasonOf(err) == ask.Unavailable {
				time.Sleep(time.Millisecond)
				continue
			}
			if err != nil || a.Version != version+1 {
				t.Fatalf("event %d of %d: %+v, %v", version+1, i, a, err)
			}
			return
		}
	}

	for version, spoil := range []func(key string) error{
		func(string) error { return nil },
		func(key string) error { return c.lake.Delete(t.Context(), key) },
		func(key string) error { return c.lake.Put(t.Context(), key, make([]byte, 100_000)) },
	} {
		for o, err := range c.lake.List(t.Context(), "shelf/aggregates-", "") {
			if err = cmp.Or(err, spoil(o.Key)); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 20 {
			do(i, int64(version))
		}
	}
}

// snapshotted waits until the snapshot reaches an offset.
func (c *cluster) snapshotted(upto int64) {
	c.t.Helper()
	for {
		set, err := c.options("").Snapshots.Load(c.t.Context())
		if err != nil {
			c.t.Fatal(err)
		}
		if set.Upto >= upto {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// TestRepeatsOfCommandsThatASnapshotHasInPart checks that an owner that has read only the last events of an aggregate can save
// what it knows, without losing the results of earlier commands.
func TestRepeatsOfCommandsThatASnapshotHasInPart(t *testing.T) {
	c := start(t)
	o := c.options("t")
	do := func(p *Partition, q *ask.Request) *ask.Answer {
		t.Helper()
		a, err := p.Do(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}

	o.Behind = 2
	p, stop := c.run(o)
	do(p, add("C1", 2, "", 0)) // offsets 1 and 2, after the barrier
	do(p, &ask.Request{Type: "customer", ID: "C1"})
	c.snapshotted(3)
	do(p, add("C1", 1, "k", 2))
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	p, _ = c.run(o) // reads event 3 alone
	do(p, add("C2", 1, "", 0))
	do(p, &ask.Request{Type: "customer", ID: "C2"})
	c.snapshotted(6)
	do(p, &ask.Request{Type: "customer", ID: "C2"})
	do(p, add("C1", 1, "", 3))
	if a := do(p, add("C1", 1, "k", -1)); !a.Repeated || a.Version != 3 || len(a.Events) != 1 {
		t.Errorf("a repeat of the command that led to event 3: %+v", a)
	}
}

// TestTwoTakeOvers checks that a log is not reported as truncated if another owner writes events, and saves them in the snapshot, while
// this one starts.
func TestTwoTakeOvers(t *testing.T) {
	c := start(t)
	o := c.options("t")
	meanwhile := sync.OnceFunc(func() {
		for range 3 {
			c.Put(broker.Rec("events.crm", 0, "x", "void"))
		}
		end := c.PartitionInfo("events.crm", 0).HighWatermark
		if _, err := o.Snapshots.Save(t.Context(), &snapshotstore.Set{}, nil, end, nil); err != nil {
			t.Error(err)
		}
	})

	lake := storetest.Wrap(c.lake).Before(storetest.List, func(context.Context, storetest.Request) error {
		meanwhile()
		return nil
	})

	young := o
	young.Snapshots = snapshotstore.New(lake, "shelf", "topic", slog.New(slog.DiscardHandler))
	p, stop := c.run(young)
	if a, err := p.Do(t.Context(), add("C1", 1, "", 0)); err != nil || a.Version != 1 {
		t.Errorf("%+v, %v; the owner ends with %v", a, err, stop())
	}
}

func TestOwnerWithoutALeaseContinuesButDoesNotDisplaceItsSuccessor(t *testing.T) {
	c := start(t)
	var lost atomic.Bool
	waiting := make(chan struct{})
	o := c.options("t")
	announce := sync.OnceFunc(func() { close(waiting) })
	o.Trouble = func(text string) {
		if text == lease.ErrMissing.Error() {
			announce()
		}
	}

	former := New(o)
	ctx, cancel := context.WithCancel(lease.With(t.Context(), func() bool { return !lost.Load() }))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	running.Go(func() { _ = former.Run(ctx) })
	write := func(p *Partition, version int64) {
		t.Helper()
		if a, err := p.Do(t.Context(), add("C1", 1, "", version)); err != nil || a.Version != version+1 {
			t.Fatalf("the answer is %+v, %v; want version %d", a, err, version+1)
		}
	}

	write(former, 0)
	lost.Store(true)
	write(former, 1)

	successor, _ := c.run(c.options("t"))
	write(successor, 2)
	answered := make(chan error, 1)
	running.Go(func() {
		_, err := former.Do(ctx, add("C2", 1, "", 0))
		answered <- err
	})

	select {
	case <-waiting:
	case err := <-answered:
		t.Fatalf("the former owner has decided a command: %v", err)
	}

	write(successor, 3)
}

// TestSnapshotThatCannotGrow checks that a snapshot with a missing object is rebuilt, even if nobody reads it.
func TestSnapshotThatCannotGrow(t *testing.T) {
	c := start(t)
	o := c.options("t")
	o.Behind = 1
	p, _ := c.run(o)
	report := func(version int64) {
		t.Helper()
		if a, err := p.Do(t.Context(), add("C1", 1, "", version)); err != nil || a.Version != version+1 {
			t.Fatalf("%+v, %v", a, err)
		}
	}

	manifests := func() (keys []string) {
		for o, err := range c.lake.List(t.Context(), "shelf/upto-", "") {
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, o.Key)
		}
		return keys
	}

	report(0)
	c.snapshotted(2)
	broken := manifests()
	for o, err := range c.lake.List(t.Context(), "shelf/aggregates-", "") {
		if err = cmp.Or(err, c.lake.Delete(t.Context(), o.Key)); err != nil {
			t.Fatal(err)
		}
	}

	report(1)
	for slices.Contains(manifests(), broken[0]) { // a missing object is noticed when the next portion is merged with it
		time.Sleep(time.Millisecond)
	}
	report(2)
}

// TestWrongPositions checks that a snapshot with wrong offsets for an aggregate is rebuilt from the log.
func TestWrongPositions(t *testing.T) {
	c := start(t)
	o := c.options("t")
	o.Behind = 2
	p, stop := c.run(o)
	if _, err := p.Do(t.Context(), add("C1", 2, "", 0)); err != nil {
		t.Fatal(err)
	}

	c.snapshotted(3)
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	for o, err := range c.lake.List(t.Context(), "shelf/aggregates-", "") {
		text, err2 := c.lake.Get(t.Context(), o.Key)
		if err = cmp.Or(err, err2); err == nil {
			text[0]-- // the offset of the first event
			err = c.lake.Put(t.Context(), o.Key, text)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	p, _ = c.own("t")
	q := &ask.Request{Type: "customer", ID: "C1", Limit: 10}
	a, err := p.Do(t.Context(), q)
	for tries := 0; reasonOf(err) == ask.Unavailable && tries < 1000; tries++ {
		time.Sleep(time.Millisecond)
		a, err = p.Do(t.Context(), q)
	}

	if err != nil || len(a.Events) != 2 {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestResolvedOutcomePersists checks a request in a batch without an answer that the log shows as written. Its result
// must be correct even if the aggregate must be looked up first while its partition continues.
func TestResolvedOutcomePersists(t *testing.T) {
	c := start(t)
	ctx := t.Context()
	first, stop := c.own("t")
	for _, key := range []string{"j", "k"} {
		if _, err := first.Do(ctx, add("C1", 1, key, -1)); err != nil {
			t.Fatal(err)
		}
	}

	if err := stop(); err != nil {
		t.Fatal(err)
	}
	p := New(c.options("t")) // the test is its loop
	defer p.log.Close()
	defer p.past.Close()

	asks := func(key string) *request {
		t.Helper()
		r, err := p.request(ctx, add("C1", 1, key, -1), key)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}

	serve := func(r *request) reply {
		t.Helper()
		if _, err := p.serve(ctx, []*request{r}); err != nil {
			t.Fatal(err)
		}
		return <-r.reply
	}

	find := func(r *request, a reply) *request {
		t.Helper()
		if !a.find {
			t.Fatalf("the aggregate is in memory: %+v", a)
		}
		next, err := p.again(ctx, r, a)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}

	lost := asks("k")
	lost.tried, p.state.doubts[lost.command.ID] = true, snapshotstore.Did{}
	if err := p.takeOver(ctx); err != nil {
		t.Fatal(err)
	}

	x := p.state.portion()
	p.save(ctx, x)
	p.state.kept(x)
	clear(p.state.all)
	lost = find(lost, serve(lost))

	for i := range 10 { // more than an aggregate remembers
		r := asks(strconv.Itoa(i))
		if a := serve(r); a.find {
			serve(find(r, a))
		}
	}

	for i := range mostRecent {
		p.state.remember(snapshotstore.Did{ID: eventmodel.NewCommandID("customer", "C2", strconv.Itoa(i))})
	}
	if a := serve(lost); len(a.events) > 0 || a.first != 2 || a.upto != 3 {
		t.Errorf("event 2 is written once more: %+v", a)
	}
}
