package sinktask

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// Batches larger than the room enter alone, and smaller ones do not overtake them. A task that has some room does not
// wait for more (D9).
func TestColdRoom(t *testing.T) {
	ctx := context.Background()
	room := newColdRoom(100)
	share := func() *ColdShare { return &ColdShare{room: room, ratio: 1} }
	enter := func(s *ColdShare, bytes int64, hold, want bool) {
		t.Helper()
		if ok, err := s.Admit(ctx, bytes, hold); err != nil || ok != want {
			t.Fatalf("%d bytes: %v %v", bytes, ok, err)
		}
	}

	first, large, small := share(), share(), share()
	enter(first, 60, false, true)
	enter(first, 60, false, false) // it has some already
	enter(first, 30, false, true)
	in := make(chan error)
	waiting, stop := context.WithCancel(ctx)
	go func() {
		_, err := large.Admit(waiting, 1000, false)
		in <- err
	}()

	until(t, "the large one waits", func() bool { return len(room.turn) == 1 })
	enter(small, 1, true, false) // it would fit, but another one is waiting
	stop()
	if err := <-in; !errors.Is(err, context.Canceled) {
		t.Fatalf("waiting ended with %v", err)
	}

	go func() {
		_, err := large.Admit(ctx, 1000, false)
		in <- err
	}()
	first.Release()
	if err := <-in; err != nil {
		t.Fatal(err)
	}

	enter(small, 1, true, false)
	large.Correct(1000, 40) // it was less than feared
	enter(small, 1, true, true)
	if large.ratio != 0.04 || room.budget.Used() != 41 {
		t.Errorf("ratio %v, %d bytes are out", large.ratio, room.budget.Used())
	}

	large.Release()
	small.Release()
	if n := room.budget.Used(); n != 0 {
		t.Errorf("%d bytes were not given back", n)
	}
}

// Two tables whose files turn out to be large must not wait for each other's first estimate.
func TestColdSharesRaiseTheirEstimatesInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		room := newColdRoom(100)
		shares := []ColdShare{room.Share(), room.Share()}
		for i := range shares {
			if ok, err := shares[i].Admit(t.Context(), 1, false); !ok || err != nil {
				t.Fatal(ok, err)
			}
		}

		raised := make(chan *ColdShare, len(shares))
		for i := range shares {
			go func() {
				if ok, err := shares[i].Raise(t.Context(), 1000, false); !ok || err != nil {
					t.Error(ok, err)
				}
				raised <- &shares[i]
			}()
		}

		for range shares {
			synctest.Wait()
			if len(raised) != 1 {
				t.Fatalf("%d tables read at once", len(raised))
			}

			s := <-raised
			s.Correct(1, 900)
			if used := room.budget.Used(); used != 900 {
				t.Errorf("changes of 900 bytes count as %d", used)
			}
			s.Release()
		}
	})
}
