package sql

import (
	"context"
	"errors"
	"iter"
	"testing"
)

// TestQueriesShareMemory checks that the memory of one query is not available to others until it has ended.
func TestQueriesShareMemory(t *testing.T) {
	t.Parallel()
	lake := shopLake(t)
	shared := NewBudget(1 << 20)
	prepare := func(text string) *Query {
		q, err := Prepare(context.Background(), text, lake, Options{Shared: shared})
		if err != nil {
			t.Fatal(err)
		}
		return q
	}

	sorted := prepare("SELECT id" + from + "ORDER BY id")
	next, stop := iter.Pull2(sorted.Run(context.Background()))
	if _, err, ok := next(); err != nil || !ok {
		t.Fatal(err, ok)
	}
	held := shared.held.Load()
	if held == 0 {
		t.Fatal("a query that orders rows holds nothing")
	}

	shared.size = held
	ask := func() error {
		for _, err := range prepare("SELECT id, count(*)" + from + "GROUP BY id").Run(context.Background()) {
			if err != nil {
				return err
			}
		}
		return nil
	}
	if err := ask(); !errors.Is(err, ErrBusy) || AtFault(err) {
		t.Errorf("beside a query that holds all: %v", err)
	}

	stop()
	shared.size = 1 << 20
	if err := ask(); err != nil {
		t.Errorf("after the other one's end: %v", err)
	}
	if held := shared.held.Load(); held != 0 {
		t.Errorf("%d bytes are held when no query runs", held)
	}
}
