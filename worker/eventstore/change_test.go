package eventstore

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAStoreMayLeaveOutOnlyEmptyPartitions(t *testing.T) {
	t.Parallel()

	with := func(partitions int32) *storeConfig {
		return &storeConfig{EventStore: &config.EventStore{Partitions: partitions}}
	}
	for partitions, want := range map[int32]int{1: 1, 2: 0, 3: 0, 4: 1} {
		c := &change{to: with(partitions), usual: with(3)}
		expect.Equal(t, len(c.layoutProblems(map[int32]kafka.Offsets{0: {End: 1}, 1: {End: 1}, 2: {}})), want, partitions)
	}
}

func TestEachRecordIsComparedOnceAndAllAgesEarly(t *testing.T) {
	t.Parallel()

	const start = 77
	for _, count := range []int64{1, 2000, 2001, 4000, 6001, 130_000, 200_003} {
		reads := make([]int, count)
		var quarters []int64
		for from, to := range allAges(kafka.Offsets{Start: start, End: start + count}) {
			quarters = append(quarters, (from-start)*4/count)
			for offset := from; offset < to; offset++ {
				reads[offset-start]++
			}
		}

		expect.Prints(t, slices.Compact(reads), "[1]", count)
		if len(quarters) > 8 {
			expect.Prints(t, slices.Compact(slices.Sorted(slices.Values(quarters[:8]))), "[0 1 2 3]", count)
		}
	}
}

func TestAnIncompleteComparisonSaysHowFarItGot(t *testing.T) {
	t.Parallel()

	store := &storeConfig{EventStore: &config.EventStore{Model: expect.Must(eventmodel.Parse([]byte("a: {events: {B: }}")))}}
	problems := (&change{from: store, to: store, compared: 40, records: 900, types: map[[2]string]int{}}).modelProblems()
	expect.Equal(t, len(problems), 1)
	expect.Equal(t, problems[0].Note, true)
	expect.Contains(t, problems[0].Reason, "40 of about 900")
}

func TestOnlyANewLayoutIsRefusedIfNoEventWasReadInTime(t *testing.T) {
	t.Parallel()

	model := expect.Must(eventmodel.Parse([]byte("a: {events: {B: }}")))
	store := &storeConfig{EventStore: &config.EventStore{Model: model, Partitions: 2}}
	routed := &storeConfig{EventStore: store.EventStore, route: "aggregate_type"}

	for from, want := range map[*storeConfig]string{store: "no time to compare any", routed: "try again", nil: "try again"} {
		problems := (&change{from: from, to: store, types: map[[2]string]int{}}).problems(nil)
		expect.Equal(t, len(problems), 1)
		expect.Equal(t, problems[0].Note, from == store)
		expect.Contains(t, problems[0].Reason, want)
	}
}
