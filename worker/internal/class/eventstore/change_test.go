package eventstore

import (
	"testing"

	"sluice.io/sluice/connectors/config"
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
