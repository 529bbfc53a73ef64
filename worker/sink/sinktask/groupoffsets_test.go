package sinktask

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/task/idle"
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

// withGroupOffsets runs a test while offsets are written to a broker with the topics a and b. stop ends that.
func withGroupOffsets(t *testing.T, test func(t *testing.T, g *groupOffsets, b *broker.Simulated, client *kafka.Client, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		b := broker.StartSimulated(t)
		b.Topic("a", 2)
		b.Topic("b", 1)
		ctx, cancel := context.WithCancel(testhook.With[testhook.Dial](t.Context(), b.Network.DialContext))
		client := expect.Must(kafka.Dial(context.WithoutCancel(ctx), kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{}))
		defer client.Close()

		var writer sync.WaitGroup
		g := newGroupOffsets(slog.New(slog.DiscardHandler))
		writer.Go(func() { g.run(ctx) })
		stop := func() {
			cancel()
			writer.Wait()
		}
		defer stop()
		test(t, g, b, client, stop)
	})
}

func TestGroupOffsetsAreWrittenOnceASecondAndAtTheEnd(t *testing.T) {
	withGroupOffsets(t, func(t *testing.T, g *groupOffsets, b *broker.Simulated, client *kafka.Client, stop func()) {
		release := g.Own(client, "g", "a", []int32{0, 1})
		g.Own(client, "g", "b", []int32{0})
		g.Own(client, "h", "b", []int32{0})
		g.Set(client, "g", "a", map[int32]int64{0: 1})
		pass(groupCommitInterval / 2)

		g.Set(client, "g", "a", map[int32]int64{0: 2})
		g.Set(client, "g", "a", map[int32]int64{1: 3})
		g.Set(client, "g", "b", map[int32]int64{0: 4})
		g.Set(client, "h", "b", map[int32]int64{0: 5})
		expect.Prints(t, b.GroupOffsets("g"), "map[a:map[0:1]]")
		pass(groupCommitInterval)
		expect.Prints(t, b.GroupOffsets("g"), "map[a:map[0:2 1:3] b:map[0:4]]")
		expect.Prints(t, b.GroupOffsets("h"), "map[b:map[0:5]]")
		expect.Equal(t, len(g.due), 0)

		g.Set(client, "g", "a", map[int32]int64{0: 6})
		release(t.Context())
		g.Set(client, "g", "a", map[int32]int64{1: 7})
		g.Set(client, "g", "b", map[int32]int64{0: 8})
		stop()
		expect.Prints(t, b.GroupOffsets("g"), "map[a:map[0:6 1:3] b:map[0:8]]")
	})
}

func TestRefusedGroupOffsetsAreWrittenLaterUnlessTheirPartitionHasLeft(t *testing.T) {
	withGroupOffsets(t, func(t *testing.T, g *groupOffsets, b *broker.Simulated, client *kafka.Client, _ func()) {
		fault := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1})
		release := g.Own(client, "g", "a", []int32{0})
		g.Own(client, "g", "a", []int32{1})
		g.Own(client, "g", "b", []int32{0})
		g.Set(client, "g", "a", map[int32]int64{0: 1, 1: 2})
		pass(time.Millisecond)
		g.Set(client, "g", "b", map[int32]int64{0: 3})

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		release(ended)
		fault.Remove()
		pass(2 * groupCommitInterval)
		expect.Prints(t, b.GroupOffsets("g"), "map[a:map[1:2] b:map[0:3]]")
	})
}

func TestAFailedWriteKeepsTheNewerOffsetsOfAllTopicsUntilTheyAreReleased(t *testing.T) {
	g, key := newGroupOffsets(slog.New(slog.DiscardHandler)), consumerGroup{group: "g"}
	for _, topic := range []string{"a", "b"} {
		g.Own(nil, "g", topic, []int32{0})
		g.Set(nil, "g", topic, map[int32]int64{0: 9})
	}

	g.restore(key, map[string]map[int32]int64{"a": {0: 1, 1: 2}, "b": {0: 3, 1: 4}})
	expect.Prints(t, g.due[key], "map[a:map[0:9] b:map[0:9]]")

	g.disown(key, "a", []int32{0})
	g.disown(key, "b", []int32{0})
	expect.Equal(t, len(g.due)+len(g.owners), 0)
}

func TestARunThatEndsWritesNoOffsetsOfAnotherClient(t *testing.T) {
	g, other := newGroupOffsets(slog.New(slog.DiscardHandler)), new(kafka.Client)
	g.Own(other, "g", "a", []int32{0})
	g.Set(other, "g", "a", map[int32]int64{0: 9})

	release := g.Own(new(kafka.Client), "g", "a", []int32{0})
	release(t.Context())
	expect.Prints(t, g.due[consumerGroup{other, "g"}], "map[a:map[0:9]]")
}

func TestRefusedGroupOffsetsAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroupOffsets(slog.New(slog.DiscardHandler))
		for _, want := range []bool{true, false, true} {
			expect.Equal(t, g.mayLog(consumerGroup{group: "g"}), want)
			time.Sleep(time.Minute / 2)
		}
	})
}
