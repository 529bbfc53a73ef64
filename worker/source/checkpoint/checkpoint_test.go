package checkpoint

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

const firstKey = "_sluice/sources/shop/00000000000000000001.json"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newStore() Store { return Store{Lake: mem.New("lake"), Source: "shop"} }

func TestVersion1IsWrittenAndRead(t *testing.T) {
	s, ctx := newStore(), t.Context()
	want := must(s.Read(ctx))
	want.Owner = "X"
	want.Moved = "the cluster at a:8083"
	want.Records["progress"] = json.RawMessage(`{"version":1,"log":1800000000}`)
	want.Records[`table ["public","a"]`] = json.RawMessage(`{"topic":"shop.public.a"}`)
	want.Topics["shop.public.a"] = []Bronze{{Sink: "lake", ID: "t1", End: 1_000_000_000_007}, {Sink: "new"}}
	want.Topics["shop.public.unread"] = []Bronze{}
	want = must(s.Write(ctx, want))
	if text := must(s.Lake.Get(ctx, firstKey)); string(text) != string(must(os.ReadFile("testdata/checkpoint-v1.json"))) {
		t.Errorf("the stored bytes are %s", text)
	}

	got := must(s.Read(ctx))
	got.seen = want.seen
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDamagedAndNewerCheckpointsAreRefused(t *testing.T) {
	for _, text := range []string{`{"version":2,"topics":7}`, `{"version":1,"rec`, `{}`, ``} {
		s := newStore()
		if err := s.Lake.Put(t.Context(), firstKey, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.TakeOver(t.Context(), "a"); !errors.Is(err, ErrUnreadable) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestAFormerOwnerCannotWriteEvenAfterItsSuccessorHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newStore(), t.Context()
		former := must(s.TakeOver(ctx, "a"))
		current := must(s.TakeOver(ctx, "b"))
		if _, err := s.Write(ctx, former); !errors.Is(err, ErrSuperseded) || !must(s.Superseded(ctx, former)) {
			t.Fatalf("the former owner's write: %v", err)
		}

		for range 6 {
			time.Sleep(25 * time.Minute)
			current = must(s.Write(ctx, current))
		}
		if err := s.Expire(ctx); err != nil {
			t.Fatal(err)
		}

		// The newest is kept, and so are the three that were superseded 0, 25 and 50 minutes ago.
		if left := must(s.list(ctx, 0)); len(left) != 4 || left[3].number != current.Number {
			t.Fatalf("these checkpoints are left: %v", left)
		}
		if _, err := s.Write(ctx, former); !errors.Is(err, ErrSuperseded) {
			t.Fatalf("the former owner's late write: %v", err)
		}
		if got := must(s.Read(ctx)); got.Owner != "b" {
			t.Errorf("the owner is %q", got.Owner)
		}
	})
}

func TestAMovedSourceIsNotTakenOver(t *testing.T) {
	s, ctx := newStore(), t.Context()
	running := must(s.TakeOver(ctx, "a"))
	must(s.MarkMoved(ctx, "a cluster"))
	if _, err := s.Write(ctx, running); !errors.Is(err, ErrSuperseded) {
		t.Errorf("the owner's write: %v", err)
	}

	_, err := s.TakeOver(ctx, "b")
	if moved, ok := errors.AsType[*MovedError](err); !ok || moved.To != "a cluster" {
		t.Errorf("taking over: %v", err)
	}
}

// lostAnswers is a lake that stores objects and loses the answer.
type lostAnswers struct{ objstore.Bucket }

func (b lostAnswers) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	_ = b.Bucket.PutIfAbsent(ctx, key, data)
	return objstore.ErrUnknownOutcome
}

func TestAnUnknownOutcomeIsReadBack(t *testing.T) {
	s, ctx := Store{Lake: lostAnswers{mem.New("lake")}, Source: "../a b"}, t.Context()
	former := must(s.TakeOver(ctx, "a"))
	must(s.TakeOver(ctx, "b"))
	if _, err := s.Write(ctx, former); !errors.Is(err, ErrSuperseded) {
		t.Errorf("the former owner's write: %v", err)
	}
}

// TakeOver makes a process the owner, so that the next write of the former owner fails. The error is a *MovedError if the source has moved.
func (s Store) TakeOver(ctx context.Context, owner string) (Checkpoint, error) {
	return s.Update(ctx, func(c *Checkpoint) error {
		if c.Moved != "" {
			return &MovedError{Source: s.Source, To: c.Moved}
		}
		c.Owner = owner
		return nil
	})
}
