package gold

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// wholeShop has a gold table that counts the rows of two tables of a sink.
type wholeShop struct {
	*statetest.Sink
	t       *testing.T
	a, b    *source
	k       *Maintainer
	choices int // how often the states were read
}

func newWholeShop(t *testing.T) *wholeShop {
	lake := mem.New("lake")
	s := &wholeShop{Sink: statetest.New(t, lake, "shop"), t: t}
	s.a = newSource(t, lake, "silver/a", orders)
	s.b = newSource(t, lake, "silver/b", orders)
	s.restart()
	t.Cleanup(func() { s.k.Close() })
	return s
}

func (s *wholeShop) restart() {
	if s.k != nil {
		s.k.Close()
	}
	states := sql.NewStates(func(ctx context.Context) ([]consistent.Store, error) {
		s.choices++
		return s.Stores(ctx)
	})

	var err error
	s.k, err = New(Options{
		Connector: "g",
		Lake:      s.Lake,
		Path:      "gold/g",
		States:    states,
		Query:     "SELECT (SELECT count(*) FROM silver.a) AS a, (SELECT count(*) FROM silver.b) AS b",
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *wholeShop) both() consistent.State { return s.Capture("silver/a", "silver/b") }

func (s *wholeShop) expect(want string) Result {
	s.t.Helper()
	result := step(s.t, s.k)
	if got := strings.Join(table(s.t, s.Lake), " "); got != want {
		s.t.Fatalf("got %s, want %s", got, want)
	}
	faithful(s.t, s.Lake)
	return result
}

func TestStepsReadWholeStates(t *testing.T) {
	t.Parallel()
	s := newWholeShop(t)
	s.Publish(s.both())
	s.a.change(nil, order{id: 1})
	s.expect(`{"a":0,"b":0}`)
	s.b.change(nil, order{id: 1})
	s.Publish(s.both())
	s.a.change(nil, order{id: 2})
	if result := s.expect(`{"a":1,"b":1}`); result.Anew {
		t.Errorf("all rows were computed: %s", result.Why)
	}

	s.Publish(s.Capture("silver/a"), "silver/b")
	s.expect(`{"a":1,"b":1}`)
	if c := s.k.Choice(); c.BehindSince.IsZero() || len(c.Holds) != 1 || c.Holds[0].Table != "silver/b" {
		t.Errorf("a table that is held back has the choice %+v", c)
	}

	s.b.change(nil, order{id: 2})
	s.Publish(s.both())
	s.expect(`{"a":2,"b":2}`)
	s.choices = 0
	s.expect(`{"a":2,"b":2}`)
	if s.choices > 0 || !s.k.Choice().BehindSince.IsZero() {
		t.Errorf("an idle table has read the states %d times, and has the choice %+v", s.choices, s.k.Choice())
	}
}

func TestTableThatFellBackWaitsForALaterState(t *testing.T) {
	t.Parallel()
	for _, restarted := range []bool{false, true} {
		s := newWholeShop(t)
		early := s.both()
		s.a.change(nil, order{id: 1})
		s.expect(`{"a":1,"b":0}`)
		s.Publish(early)
		s.b.change(nil, order{id: 1})
		if restarted {
			s.restart()
		}

		for range 2 {
			if result, err := s.k.Step(t.Context()); !errors.Is(err, ErrAhead) || result.Version >= 0 || result.Anew {
				t.Fatalf("restarted %v: %+v, %v", restarted, result, err)
			}
		}

		s.Publish(s.both())
		if result := s.expect(`{"a":1,"b":1}`); result.Anew != restarted {
			t.Errorf("restarted %v: %+v", restarted, result)
		}
	}
}

func TestTableLeavesAStateWhoseVersionsExpired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newWholeShop(t)
		s.a.change(nil, order{id: 1})
		s.Publish(s.both())
		s.a.change(nil, order{id: 2})
		s.Publish(s.Capture("silver/a"), "silver/b")
		s.expect(`{"a":1,"b":0}`)
		time.Sleep(30 * time.Minute)
		compactAndExpire(t, s.Lake, "silver/a")
		s.expect(`{"a":2,"b":0}`)
		if lost := s.k.Choice().Lost; !strings.Contains(lost, "silver/a") {
			t.Errorf("the table reports %q", lost)
		}

		s.Publish(s.both())
		s.expect(`{"a":2,"b":0}`)
		if lost := s.k.Choice().Lost; lost != "" {
			t.Errorf("an idle table at a new state still reports %q", lost)
		}
	})
}
