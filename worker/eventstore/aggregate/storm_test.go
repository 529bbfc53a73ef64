package aggregate

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"sluice.io/sluice/connectors/eventmodel/ask"
)

// deed is what a client does to an aggregate that it believes to be at a version: it appends n events, of a kind.
type deed struct{ id, expected, n, what int }

type outcome struct {
	unknown   bool
	version   int  // the version at which the caller got a conflict
	refused   bool // by the version
	forgotten bool // refused, since the personal data was erased
}

// byAggregate parts a history by aggregate, for porcupine.
func byAggregate(history []porcupine.Operation) (out [][]porcupine.Operation) {
	by := map[int][]porcupine.Operation{}
	for _, op := range history {
		by[op.Input.(deed).id] = append(by[op.Input.(deed).id], op)
	}
	for _, ops := range by {
		out = append(out, ops)
	}
	return out
}

// storm is a fault run: clients ask owners that start, stop and overlap, while answers are lost.
type storm struct {
	ids, times int
	own        func() (*Partition, func() error)
	// next returns what a client does next to an aggregate of which it knows the version, and the request for it.
	next func(id, version int) (deed, *ask.Request)
}

// run returns what was done, and at last what each aggregate has; check gets these answers.
func (s *storm) run(t *testing.T, check func(id int, a *ask.Answer)) []porcupine.Operation {
	const clients = 8
	var owners [3]atomic.Pointer[Partition]
	var stops [3]func() error
	start := func(i int) {
		p, stop := s.own()
		owners[i].Store(p)
		stops[i] = stop
	}

	for i := range owners {
		start(i)
	}

	began := time.Now()
	now := func() int64 { return time.Since(began).Nanoseconds() }
	var mu sync.Mutex
	var history []porcupine.Operation
	var done atomic.Int64
	more := func() bool { return done.Load() < int64(s.times) && !t.Failed() }
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; more(); i = (i + 1) % len(owners) {
			for was := done.Load(); done.Load() == was && more(); { // on a busy machine nobody would get anything done
				time.Sleep(time.Duration(10+rand.IntN(30)) * time.Millisecond)
			}
			_ = stops[i]()
			start(i)
		}
	})

	for client := range clients {
		wg.Go(func() {
			known := make([]int, s.ids)
			for thread := client; more(); {
				id := rand.IntN(s.ids)
				in, q := s.next(id, known[id])
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				if rand.IntN(40) == 0 {
					time.AfterFunc(time.Duration(rand.IntN(1000))*time.Microsecond, cancel)
				}

				call := now()
				a, err := owners[rand.IntN(len(owners))].Load().Do(ctx, q)
				cancel()
				var no *ask.Fault
				op := porcupine.Operation{ClientId: thread, Input: in, Call: call, Return: now()}
				errors.As(err, &no)

				switch {
				case err == nil:
					op.Output = outcome{}
					known[id] = int(a.Version)
				// A client may also give up after the decision, while earlier events are read for its answer.
				case no != nil && no.Reason == ask.Doubt, no == nil && errors.Is(err, context.Canceled):
					op.Output, op.Return = outcome{unknown: true}, 1<<62
					thread += clients
				case no == nil:
					t.Error(err)
					return
				case no.Reason == ask.Version:
					op.Output = outcome{refused: true, version: int(no.Version)}
					known[id] = int(no.Version)
				case no.Reason == ask.Rule:
					op.Output = outcome{forgotten: true}
				default:
					time.Sleep(time.Millisecond)
					continue // nothing was written
				}

				mu.Lock()
				history = append(history, op)
				mu.Unlock()
				done.Add(1)
			}
		})
	}

	wg.Wait()

	// Another owner could still delete the segments that it has merged, and the last one would ask its client to try again.
	for _, stop := range stops {
		_ = stop()
	}

	p, _ := s.own()
	for id := range s.ids {
		call := now()
		a, err := p.Do(t.Context(), &ask.Request{Type: "customer", ID: strconv.Itoa(id), Limit: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}

		check(id, a)
		history = append(history, porcupine.Operation{
			ClientId: 1 << 20,
			Input:    deed{id: id, expected: -1},
			Output:   outcome{refused: true, version: len(a.Events)},
			Call:     call,
			Return:   now(),
		})
	}

	return history
}
