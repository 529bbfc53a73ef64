package kafka

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func rec(key, value string) connectors.Record {
	return connectors.Record{Key: []byte(key), Value: []byte(value), TimestampMs: 1_700_000_000_000}
}

func TestLogAppendsWhereItSays(t *testing.T) {
	b := broker.Start(t)
	c := dial(t, b)
	ctx := context10(t)
	if err := c.CreateLog(ctx, "events", 1); err != nil {
		t.Fatal(err)
	}
	if faults, err := c.CheckLog(ctx, "events"); err != nil || len(faults) > 0 {
		t.Errorf("a topic that was made for events has faults: %q, %v", faults, err)
	}

	l := c.Log("events", 0, "t")
	defer l.Close()

	if err := l.Append(ctx, 0, []connectors.Record{rec("a", "1")}); !errors.Is(err, ErrNotTaken) {
		t.Errorf("append before the partition was taken over: %v", err)
	}

	barrier, err := l.TakeOver(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Append(ctx, barrier+1, []connectors.Record{rec("a", "1"), rec("b", "2")}); err != nil {
		t.Fatal(err)
	}
	if err := l.Append(ctx, barrier+3, []connectors.Record{{Key: []byte("a"), Value: make([]byte, 2<<20)}}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("append of 2 MiB: %v", err)
	}
	if err := l.Append(ctx, barrier+3, []connectors.Record{rec("a", "3")}); err != nil {
		t.Errorf("append after one that was too large: %v", err)
	}

	end, err := l.End(ctx)
	if err != nil || end != barrier+4 {
		t.Errorf("the end is %d, %v", end, err)
	}

	var got []string
	err = c.Scan(ctx, "events", 0, barrier, end-1, func(rs []connectors.Record) error {
		for i := range rs {
			got = append(got, string(rs[i].Key)+string(rs[i].Value)+strconv.FormatBool(Valid(&rs[i])))
		}
		return nil
	})
	if want := []string{"false", "a1true", "b2true"}; err != nil || len(got) != 3 || got[0] != want[0] || got[1] != want[1] ||
		got[2] != want[2] {
		t.Errorf("read %q, %v; want %q", got, err, want)
	}
}

func TestLogRefusesOldOwners(t *testing.T) {
	b := broker.Start(t)
	b.Topic("events", 1)
	c := dial(t, b)

	ctx := context10(t)
	for _, other := range []string{"same", "another"} { // "another" is a broker that has forgotten the id
		old, young := c.Log("events", 0, "same"), c.Log("events", 0, other)
		defer old.Close()
		defer young.Close()

		at, err := old.TakeOver(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := young.TakeOver(ctx); err != nil {
			t.Fatal(err)
		}

		want := ErrFenced
		if other != "same" {
			want = ErrDisplaced
		}
		if err := old.Append(ctx, at+1, []connectors.Record{rec("a", "1")}); !errors.Is(err, want) {
			t.Errorf("an old owner's append, the new one being %s: %v, want %v", other, err, want)
		}
	}
}

func TestCheckLogNamesWhatLosesEvents(t *testing.T) {
	b := broker.Start(t)
	c := dial(t, b)
	ctx := context10(t)
	if err := b.CreateTopic("bad", 1, map[string]string{"cleanup.policy": "compact"}); err != nil {
		t.Fatal(err)
	}

	faults, err := c.CheckLog(ctx, "bad")
	if err != nil || len(faults) < 2 { // and its retention
		t.Errorf("faults of a compacted topic: %q, %v", faults, err)
	}
	if _, err := c.CheckLog(ctx, "none"); !errors.Is(err, ErrUnknownTopic) {
		t.Errorf("a topic that is not there: %v", err)
	}
}

// owner does the minimum that an owner must do.
type owner struct {
	mu       sync.Mutex
	log      *Log
	next     int64
	versions map[string]int
	voids    int
}

// takeOver reads the records of other writers up to the barrier.
func (o *owner) takeOver(ctx context.Context) error {
	barrier, err := o.log.TakeOver(ctx)
	if err != nil {
		return err
	}

	err = o.log.c.Scan(ctx, o.log.topic, 0, o.next, barrier, func(rs []connectors.Record) error {
		for i := range rs {
			switch {
			case rs[i].Key == nil:
			case Valid(&rs[i]):
				o.versions[string(rs[i].Key)]++
			default:
				o.voids++
			}
		}

		return nil
	})
	if err != nil {
		o.log.Close()
		return err
	}

	o.next = barrier + 1
	return nil
}

type appendOp struct {
	key         string
	expected, n int
}

type outcome struct {
	unknown, refused bool
	version          int // with refused
}

// answer handles an append. ok is false if the owner knows that it has been replaced.
func (o *owner) answer(ctx context.Context, op appendOp) (out outcome, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if o.log.link == nil {
		return out, false
	}
	if v := o.versions[op.key]; v != op.expected {
		end, err := o.log.End(ctx)
		return outcome{refused: true, version: v}, err == nil && end == o.next
	}

	rs := make([]connectors.Record, op.n)
	for i := range rs {
		rs[i] = rec(op.key, strconv.Itoa(op.expected+i+1))
	}

	err := o.log.Append(ctx, o.next, rs)
	switch {
	case errors.Is(err, ErrFenced), errors.Is(err, ErrDisplaced):
		return out, false // it does not count
	case err != nil:
		return outcome{unknown: true}, true
	}

	o.next += int64(op.n)
	o.versions[op.key] += op.n
	return out, true
}

var versions = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string][]porcupine.Operation{}
		for _, op := range history {
			key := op.Input.(appendOp).key
			by[key] = append(by[key], op)
		}

		var out [][]porcupine.Operation
		for _, ops := range by {
			out = append(out, ops)
		}
		return out
	},
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		v, op, out := state.(int), input.(appendOp), output.(outcome)
		switch {
		case out.refused:
			return v != op.expected && v == out.version, v
		case v == op.expected:
			return true, v + op.n
		}
		return out.unknown, v
	},
}

// TestLogUnderFaults runs clients that append through owners, most of which have been replaced, while others take over
// and answers are lost, with and without the broker's fencing of producers.
func TestLogUnderFaults(t *testing.T) {
	for _, fenced := range []bool{true, false} {
		t.Run("fenced="+strconv.FormatBool(fenced), func(t *testing.T) { logUnderFaults(t, dial(t, broker.Start(t)), fenced) })
	}
}

func logUnderFaults(t *testing.T, c *Client, fenced bool) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	topic := "events.fenced." + strconv.FormatBool(fenced)
	if err := c.CreateLog(ctx, topic, 1); err != nil {
		t.Fatal(err)
	}
	var faults []string
	var err error
	if !eventually(func() bool { faults, err = c.CheckLog(ctx, topic); return err == nil }) || len(faults) > 0 {
		t.Fatalf("the topic has faults: %q, %v", faults, err)
	}

	owners := make([]*owner, 4)
	for i := range owners {
		id := topic
		if !fenced {
			id += strconv.Itoa(i)
		}
		owners[i] = &owner{log: c.Log(topic, 0, id), versions: map[string]int{}}
		defer owners[i].log.Close()
	}

	const clients, keys, times = 8, 6, 1500
	var current, done atomic.Int64
	var history []porcupine.Operation
	var mu sync.Mutex
	var wg sync.WaitGroup
	note := func(client int, op appendOp, out outcome, call, back int64) {
		mu.Lock()
		defer mu.Unlock()
		history = append(history, porcupine.Operation{ClientId: client, Input: op, Output: out, Call: call, Return: back})
	}

	began := time.Now()
	goesOn := func() bool { return done.Load() < times && time.Since(began) < 15*time.Second }
	now := func() int64 { return time.Since(began).Nanoseconds() }
	wg.Go(func() {
		for i := 0; goesOn(); i++ {
			o, began := owners[i%len(owners)], time.Now()
			o.mu.Lock()
			err := o.takeOver(ctx)
			o.mu.Unlock()
			if err == nil {
				current.Store(int64(i % len(owners)))
			}
			time.Sleep(time.Since(began) + time.Duration(rand.IntN(20))*time.Millisecond) // so that owners get to work on a slow broker too
		}
	})

	for client := range clients {
		wg.Go(func() {
			known := make([]int, keys)
			for id := client; goesOn(); {
				k := rand.IntN(keys)
				o := owners[current.Load()]
				if rand.IntN(3) == 0 {
					o = owners[rand.IntN(len(owners))]
				}

				ask, cancel := context.WithCancel(ctx)
				if rand.IntN(40) == 0 { // the answer is lost, and maybe the batch is late
					time.AfterFunc(time.Duration(rand.IntN(500))*time.Microsecond, cancel)
				}
				op := appendOp{"k" + strconv.Itoa(k), known[k], 1 + rand.IntN(3)}
				call := now()
				out, ok := o.answer(ask, op)
				cancel()

				switch {
				case !ok:
					time.Sleep(time.Millisecond)
					continue
				case out.unknown:
					note(id, op, out, call, 1<<62) // it may happen at any time
					id += clients                  // whose thread has not ended
				case out.refused:
					note(id, op, out, call, now())
					known[k] = out.version
				default:
					note(id, op, out, call, now())
					known[k] += op.n
				}

				done.Add(1)
			}
		})
	}

	wg.Wait()
	if !fenced { // a run may have had no owner of yesterday that wrote: here is one
		old, young := owners[1], owners[2]
		if err := errors.Join(old.takeOver(ctx), young.takeOver(ctx)); err != nil {
			t.Fatal(err)
		}
		if err := old.log.Append(ctx, old.next, []connectors.Record{rec("k0", "late")}); !errors.Is(err, ErrDisplaced) {
			t.Errorf("an old owner's append: %v, want %v", err, ErrDisplaced)
		}
	}

	last := owners[0]
	if err := last.takeOver(ctx); err != nil {
		t.Fatal(err)
	}
	for k := range keys { // at the end there must be exactly what was acknowledged
		op := appendOp{"k" + strconv.Itoa(k), -1, 0}
		at := now()
		note(1<<20, op, outcome{refused: true, version: last.versions[op.key]}, at, now())
	}

	if done.Load() < 100 {
		t.Errorf("%d appends only", done.Load())
	}

	t.Logf("%d appends, %d records, %d of them void", done.Load(), last.next, last.voids)
	if !fenced && last.voids == 0 {
		t.Error("what an old owner wrote counts")
	}
	if r := porcupine.CheckOperationsTimeout(versions, history, 20*time.Second); r != porcupine.Ok {
		t.Errorf("the history of %d appends is %s: an append was lost, doubled, or refused for a version that never existed", len(history), r)
	}
}

// TestPast reads records that are there, while a Reader waits for new ones on the same broker.
func TestPast(t *testing.T) {
	b := broker.Start(t)
	b.Topic("events", 1)
	for i := range 300 {
		b.Put(broker.Rec("events", 0, "k", strconv.Itoa(i)))
	}

	c, err := Dial(t.Context(), Properties{"bootstrap.servers": b.Servers()}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	r := c.Read("events", 0, 300, "")
	defer r.Close()
	p := c.Past("events", 0)
	defer p.Close()

	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for from := range int64(290) {
				next := from
				if err := p.Read(t.Context(), from, from+10, func(rs []connectors.Record) error {
					for i := range rs {
						if rs[i].Offset != next || string(rs[i].Value) != strconv.FormatInt(next, 10) {
							return fmt.Errorf("offset %d holds %s instead of %d", rs[i].Offset, rs[i].Value, next)
						}
						next++
					}
					return nil
				}); err != nil || next != from+10 {
					t.Errorf("from %d on: read up to %d, %v", from, next, err)
					return
				}
			}
		})
	}

	wg.Wait()
	var gone *PartitionError
	if err := p.Read(t.Context(), 400, 500, nil); !errors.As(err, &gone) || !errors.Is(err, ErrEndBelow) {
		t.Errorf("past the end: %v", err)
	}
}

func TestALogKeepsTheTimesOfItsRecords(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 1)
	c, ctx := dial(t, b), context10(t)
	log := c.Log("a", 0, "owner")
	defer log.Close()

	first, second := rec("k", "1"), rec("k", "2")
	first.TimestampMs, second.TimestampMs = 7_000_000_000_000, 7_000_000_000_005 // later than the barrier
	next := expect.Must(log.TakeOver(ctx)) + 1
	expect.NoError(t, log.Append(ctx, next, []connectors.Record{first, second}))

	got := read(t, c.Read("a", 0, next, ""), next+2)
	expect.Equal(t, []int64{got[0].TimestampMs, got[1].TimestampMs}, []int64{first.TimestampMs, second.TimestampMs})
	expect.Equal(t, expect.Must(c.OffsetAt(ctx, "a", 0, time.UnixMilli(first.TimestampMs))), next)
}

func TestThePastNamesThePlaceOfACorruptBatch(t *testing.T) {
	b := broker.Start(t)
	b.Topic("a", 3)
	damaged := entry{first: 10, values: []string{"a"}}.bytes()
	damaged[len(damaged)-2]++
	(&handMade{logs: map[int32][][]byte{2: {damaged}}, high: 11}).serve(t, b)

	past := dial(t, b).Past("a", 2)
	defer past.Close()

	_, err := past.ask(context10(t), 10, 100)
	expectPartitionError(t, err, PartitionError{Topic: "a", Partition: 2, Offset: 10, Start: -1, End: -1}, ErrCorrupt.Error())
}
