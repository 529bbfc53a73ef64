package sinktask

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/worker/internal/taskkit/idle"
)

// Group offsets are renewed soon after the start, again soon after a failure, and otherwise daily.
func TestGroupOffsetsAreRenewedDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		polls, _ := new(idle.Scheduler).NewGroup(t.Context())
		start := time.Now()
		var calls []string
		newGroupOffsets(slog.New(slog.DiscardHandler)).KeepAlive(polls, func(context.Context) error {
			calls = append(calls, time.Since(start).String())
			if len(calls) == 1 {
				return errors.New("the broker is away")
			}
			return nil
		})

		time.Sleep(50 * time.Hour)
		if err := polls.Close(); err != nil {
			t.Fatal(err)
		}
		if want := []string{"10m0s", "20m0s", "24h20m0s", "48h20m0s"}; !slices.Equal(calls, want) {
			t.Errorf("the offsets were renewed after %v, want %v", calls, want)
		}
	})
}

func TestGroupOffsetsStayPendingWhileAnyRunOwnsTheirPartition(t *testing.T) {
	m, key := newGroupOffsets(slog.New(slog.DiscardHandler)), consumerGroup{group: "g"}
	wantPending := func(want string) {
		t.Helper()
		if got := fmt.Sprint(m.due[key]); got != want {
			t.Errorf("the pending offsets are %s, want %s", got, want)
		}
	}

	release := m.Own(nil, "g", "a", []int32{0, 1, 2})
	m.Own(nil, "g", "a", []int32{1})
	m.Own(nil, "g", "b", []int32{0})
	m.Set(nil, "g", "a", map[int32]int64{0: 5, 1: 9, 3: 4})
	m.restore(key, map[string]map[int32]int64{"a": {1: 8, 2: 3}, "b": {0: 7, 1: 2}})
	wantPending("map[a:map[0:5 1:9 2:3] b:map[0:7]]")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	release(ended)
	wantPending("map[a:map[1:9] b:map[0:7]]")
}
