package reverify

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/cluster"
)

// simulateRequests runs a test on a simulated clock. The function queue adds a comparison, whose tables never end, and returns its ID.
func simulateRequests(t *testing.T, test func(t *testing.T, v *Requests, queue func(tables int) string)) {
	synctest.Test(t, func(t *testing.T) {
		v := NewRequests()
		done := make(chan error, 1)
		go func() { done <- v.Run(t.Context()) }()
		t.Cleanup(func() { <-done }) //nolint:errcheck // It ends because the test does.

		test(t, v, func(tables int) string {
			c, err := v.Add(tables, func(ctx context.Context, _ int) []capture.Verdict {
				<-ctx.Done()
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}

			time.Sleep(time.Millisecond)
			return c.ID
		})
	})
}

func TestAComparisonGoesOnOnlyWhileSomebodyAsksForIt(t *testing.T) {
	simulateRequests(t, func(t *testing.T, v *Requests, queue func(int) string) {
		result := func(id string) capture.Comparison {
			c, err := v.Result(id)
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		first := queue(1)
		second := queue(0)

		for range 4 {
			time.Sleep(abandonAfter * 3 / 4)
			if result(first).Done || result(second).Done {
				t.Fatal("a comparison has ended although a client asks for it")
			}
		}

		time.Sleep(abandonAfter * 5 / 4)
		if c := result(first); !c.Done || !strings.Contains(c.Error, "no client requested") {
			t.Errorf("the first is not given up: %+v", c)
		}
		if c := result(second); !c.Done || c.Error != "" {
			t.Errorf("the second has not run: %+v", c)
		}
	})
}

func TestComparisonsAreLimited(t *testing.T) {
	simulateRequests(t, func(t *testing.T, v *Requests, queue func(int) string) {
		known := func(id string) bool {
			_, err := v.Result(id)
			return err == nil
		}

		askedFor := queue(0)
		forgotten := queue(0)
		waiting := queue(1)
		for range maxComparisons - 3 {
			queue(1)
		}
		if !known(askedFor) {
			t.Error("the first result is not kept")
		}

		queue(1)
		if !known(askedFor) || known(forgotten) {
			t.Error("room was not made by the result that nobody has asked for the longest")
		}

		queue(1)
		if _, err := v.Add(1, nil); !errors.Is(err, cluster.ErrConflict) || !strings.Contains(err.Error(), "32 comparisons are already") {
			t.Errorf("one too many: %v", err)
		}
		if !known(waiting) {
			t.Error("a comparison that waits is not kept")
		}
	})
}
