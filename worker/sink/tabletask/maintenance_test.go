package tabletask

import (
	"context"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/worker/sink/sinktask"
)

// idler notes that its table was looked after.
type idler struct {
	sinktask.TableMerger
	path string
	seen *[]string
}

func (i idler) Idle(context.Context) error {
	*i.seen = append(*i.seen, i.path)
	return nil
}

// Even if many tables need maintenance, a task soon returns to new changes. The tables take turns.
func TestManyIdleTablesTakeTurns(t *testing.T) {
	t.Parallel()
	var seen []string
	var hook maintenance
	tables := []*silverTable{{path: "0, which is not open"}}
	for _, p := range []string{"a", "b", "c"} {
		tables = append(tables, &silverTable{path: p, merger: &merger{TableMerger: idler{path: p, seen: &seen}}})
	}

	for range 4 {
		if err := hook.whenIdle(t.Context(), tables); err != nil {
			t.Fatal(err)
		}
	}

	if want := []string{"a", "b", "c", "a"}; !slices.Equal(seen, want) {
		t.Errorf("looked after %v, want %v", seen, want)
	}

	seen = nil
	hook.span = time.Hour
	if err := hook.whenIdle(t.Context(), tables); err != nil {
		t.Fatal(err)
	}
	if want := []string{"b", "c", "a"}; !slices.Equal(seen, want) {
		t.Errorf("looked after %v, want %v", seen, want)
	}
}
