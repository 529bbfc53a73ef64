package verify

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyTheMissingOffsetsThatTheBrokerHasAreLost(t *testing.T) {
	t.Parallel()

	b := broker.Start(t)
	b.Topic("t", 2)
	for _, value := range []string{"0", "1", "", "3", "4", "5"} {
		b.Put(broker.Rec("t", 1, "key", value))
	}

	cases := []struct {
		name            string
		base            int64
		missing         []Range
		records, values int64
	}{
		{"no gap", 0, nil, 0, 0},
		{"several gaps", 0, []Range{{0, 1}, {3, 4}, {5, 6}}, 3, 3},
		{"a tombstone", 0, []Range{{1, 4}}, 3, 2},
		{"across the end", 0, []Range{{5, 9}}, 1, 1},
		{"after the end", 0, []Range{{6, 9}}, 0, 0},
		{"in two generations", 100, []Range{{0, 6}, {103, 105}}, 2, 2},
	}

	for _, needsValue := range []bool{false, true} {
		var report []*Partition
		for _, c := range cases {
			report = append(report, &Partition{Topic: "t", Partition: 1, Base: c.base, Missing: c.missing, Lost: -1})
		}
		expect.NoError(t, AskBroker(t.Context(), kafka.Properties{"bootstrap.servers": b.Servers()}, report, needsValue))

		for i, c := range cases {
			want := c.records
			if needsValue {
				want = c.values
			}
			expect.Equal(t, report[i].Lost, want, c.name, needsValue)
		}
	}
}

func TestGapsThatAreFarApartAreAllCounted(t *testing.T) {
	t.Parallel()

	const batches, batchSize = 3, readThrough

	b := broker.Start(t)
	b.Topic("t", 1)
	for range batches {
		var batch []*kgo.Record
		for range batchSize {
			batch = append(batch, broker.Rec("t", 0, "", "v"))
		}
		b.Put(batch...)
	}

	p := &Partition{Topic: "t", Missing: []Range{{0, 1}, {batches*batchSize - 2, batches * batchSize}}}
	props := kafka.Properties{"bootstrap.servers": b.Servers(), "max.partition.fetch.bytes": "1024"}
	expect.NoError(t, AskBroker(t.Context(), props, []*Partition{p}, true))
	expect.Equal(t, p.Lost, 3)
}
