package guard

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestPanicBecomesAnError(t *testing.T) {
	if err := Do(func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	want := errors.New("plain")
	if err := Do(func() error { return want }); !errors.Is(err, want) {
		t.Fatal(err)
	}

	g, ctx := WithContext(context.Background())
	g.Go(func() error { panic("here") })
	err := g.Wait()
	if _, ok := errors.AsType[*PanicError](err); !ok || !strings.Contains(err.Error(), "panic: here") ||
		!strings.Contains(err.Error(), "guard_test.go") {
		t.Fatalf("%v, want the panic and its place", err)
	}
	if ctx.Err() == nil {
		t.Fatal("the others go on")
	}
	if err := New().Wait(); err != nil {
		t.Fatal(err)
	}
}

func TestEachItemHasItsOwnError(t *testing.T) {
	plain := errors.New("plain")
	calls := []func() error{func() error { panic("here") }, func() error { return nil }, func() error { return plain }}

	errs := Each(calls, 2, func(call func() error) error { return call() })
	if _, isPanic := errors.AsType[*PanicError](errs[0]); !isPanic || errs[1] != nil || !errors.Is(errs[2], plain) {
		t.Fatalf("%v, want a panic, no error, and the plain one", errs)
	}
}
