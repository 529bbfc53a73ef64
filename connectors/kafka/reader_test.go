package kafka

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

const (
	leaderID       = 1
	partitionBytes = 4096
)

// unconnected returns a Client without a router and without connections, so that a test takes each step itself.
func unconnected() *Client {
	return &Client{
		settings: &settings{
			isolation:         sarama.ReadCommitted,
			rack:              "east",
			fetchMinBytes:     3,
			fetchMaxBytes:     50 << 20,
			partitionMaxBytes: partitionBytes,
			fetchMaxWait:      time.Second,
			requestTimeout:    30 * time.Second,
			metadataMaxAge:    time.Hour,
		},
		budget:     NewBudget(1 << 20),
		fetchers:   map[lane]*fetcher{},
		readers:    map[*Reader]struct{}{},
		unassigned: map[*Reader]struct{}{},
	}
}

// withReader runs a test in simulated time, with a Reader of the partition a-2 at the offset 10.
func withReader(t *testing.T, test func(*testing.T, *Reader)) {
	synctest.Test(t, func(t *testing.T) {
		c := unconnected()
		r := c.Read("a", 2, 10, "")
		test(t, r)

		r.Close()
		_, isListed := c.readers[r]
		expect.Equal(t, []any{c.budget.Used(), isListed, isParked(r)}, []any{int64(0), false, false}, "what a closed Reader leaves")
	})
}

// isParked reports whether the router has to find a broker for a Reader.
func isParked(r *Reader) bool {
	_, ok := r.client.unassigned[r]
	return ok
}

// answerWith returns a broker's answer for the partition 2. Its transactions have ended up to the offset stable.
func answerWith(stable, end int64, batches ...entry) *kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.LastStableOffset, p.HighWatermark = 2, stable, end
	for _, batch := range batches {
		p.RecordBatches = append(p.RecordBatches, batch.bytes()...)
	}
	return &p
}

func refusal(code sarama.KError) *kmsg.FetchResponseTopicPartition {
	return &kmsg.FetchResponseTopicPartition{Partition: 2, ErrorCode: int16(code)}
}

// receive hands an answer to a Reader, as its fetcher does.
func receive(r *Reader, p *kmsg.FetchResponseTopicPartition) routing {
	kept, next := r.deliver(p, leaderID, time.Now())
	r.client.budget.Add(kept)
	return next
}

// nextRequest describes what a Reader would fetch now.
func nextRequest(r *Reader) string {
	var p wantedPartition
	switch ok, isFull := r.prepareFetch(&p, time.Now()); {
	case ok:
		return fmt.Sprintf("%d bytes at %d", p.request.PartitionMaxBytes, p.request.FetchOffset)
	case isFull:
		return "full"
	}
	return "paused"
}

func TestAReaderFetchesOnlyWhileItHasRoom(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		expect.Equal(t, nextRequest(r), "4096 bytes at 10")

		receive(r, answerWith(20, 20, entry{first: 9, epoch: 3, values: []string{"old", "a"}}, entry{first: 11, epoch: 4, values: []string{"b"}}))
		expect.Equal(t, []any{nextRequest(r), r.HighWater(), r.epoch}, []any{"4096 bytes at 12", int64(20), int32(4)})

		receive(r, answerWith(20, 20, entry{first: 12, values: texts(1, partitionBytes)}))
		expect.Equal(t, nextRequest(r), "full")

		got := read(t, r, 13)[0]
		expect.Equal(t, []any{got.EventID(), got.TimestampMs, string(got.Value)}, []any{"a-2-10", int64(1000), "a"})
		expect.Equal(t, []any{nextRequest(r), r.client.budget.Used()}, []any{"4096 bytes at 13", int64(0)})

		receive(r, answerWith(20, 20, entry{first: 13, values: []string{"unread"}}))
		r.Close()
		expect.Equal(t, nextRequest(r), "paused")
	})
}

func TestAReaderFetchesBeyondItsLimitWhileHalfOfTheBudgetIsFree(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		const half, scarce = 512 << 10, 1<<20 - minResponseBytes

		r.SetLimit(10)
		for used, want := range map[int64]string{half - 1: "4096 bytes at 10", half: "full", scarce: "full", scarce + 1: "full"} {
			r.client.budget.Add(used)
			expect.Equal(t, []any{nextRequest(r), r.LacksMemory()}, []any{want, used > scarce}, used)
			r.client.budget.Add(-used)
		}

		r.client.budget = NewBudget(1)
		expect.Equal(t, r.LacksMemory(), false, "an idle budget serves any request")
	})
}

func TestAReaderAsksForMoreUntilABatchFits(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		for _, want := range []string{"8192 bytes at 10", "16384 bytes at 10"} {
			receive(r, answerWith(-1, 11))
			expect.Equal(t, nextRequest(r), "paused")
			time.Sleep(time.Second)
			expect.Equal(t, nextRequest(r), want)
		}

		receive(r, answerWith(11, 11, entry{first: 10, epoch: unknownEpoch, values: []string{"a"}}))
		expect.Equal(t, nextRequest(r), "4096 bytes at 11")
		expect.Equal(t, doubleFetchBytes(300<<20), 512<<20)
	})
}

func TestWhetherAnEmptyAnswerMeansAnOpenTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		isolation           sarama.IsolationLevel
		offset, stable, end int64
		isHeld, isCurrent   bool
	}{
		"at the end":                    {sarama.ReadCommitted, 10, 10, 10, false, true},
		"at a transaction":              {sarama.ReadCommitted, 10, 10, 15, true, true},
		"at one that begins the log":    {sarama.ReadCommitted, 0, 0, 15, true, true},
		"before it":                     {sarama.ReadCommitted, 10, 11, 15, false, false},
		"a broker without transactions": {sarama.ReadCommitted, 10, -1, 10, false, true},
		"read_uncommitted":              {sarama.ReadUncommitted, 10, 10, 15, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := unconnected().Read("a", 2, c.offset, "")
			r.client.settings.isolation = c.isolation
			receive(r, answerWith(c.stable, c.end))
			expect.Equal(t, []bool{r.Hold() == Hold{Offset: c.stable, Since: time.Now()}, r.Current()}, []bool{c.isHeld, c.isCurrent}, name)
		})
	}
}

func TestAReaderIsCurrentForAMomentAfterEachSignOfLife(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		for _, step := range []struct {
			name string
			do   func()
			want bool
		}{
			{"at its limit", func() { r.SetLimit(10) }, true},
			{"in trouble", func() { receive(r, refusal(sarama.ErrNotLeaderForPartition)) }, false},
			{"without a limit", func() { r.SetLimit(NoLimit) }, false},
			{"records arrive", func() { receive(r, answerWith(20, 20, entry{first: 10, values: []string{"a"}})) }, true},
			{"a long poll", func() { time.Sleep(3*time.Second - 1) }, true},
			{"silence", func() { time.Sleep(time.Nanosecond) }, false},
			{"records are taken", func() { read(t, r, 11) }, true},
		} {
			step.do()
			expect.Equal(t, r.Current(), step.want, step.name)
		}
	})
}

func TestOnlyThreeCorruptAnswersInARowEndAReader(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		answer := func(first int64, damage byte) routing {
			p := answerWith(20, 20, entry{first: first, values: []string{"a", "b"}})
			p.RecordBatches[len(p.RecordBatches)-2] ^= damage
			return receive(r, p)
		}

		want := []routing{findLeaderLater, findLeaderLater, keepBroker}
		expect.Equal(t, []routing{answer(10, 1), answer(10, 1), answer(10, 0)}, want)
		expect.Equal(t, []routing{answer(12, 1), answer(12, 1), answer(12, 1)}, want)

		read(t, r, 12)
		expectFailure(t, r, PartitionError{Topic: "a", Partition: 2, Offset: 12, Start: -1, End: 14}, ErrCorrupt.Error())
	})
}

// expectFailure checks where a Reader has ended, and a part of the reason.
func expectFailure(t *testing.T, r *Reader, want PartitionError, reason string) {
	t.Helper()

	_, err := r.Next(context10(t))
	expectPartitionError(t, err, want, reason)
}

func expectPartitionError(t *testing.T, err error, want PartitionError, reason string) {
	t.Helper()

	got, ok := errors.AsType[*PartitionError](err)
	if !ok {
		t.Fatalf("got %v, want a PartitionError", err)
	}

	want.Err = got.Err
	expect.Equal(t, *got, want)
	expect.Error(t, got, reason)
}

func TestAReaderNamesThePlaceOfAFailure(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		receive(r, refusal(sarama.ErrTopicAuthorizationFailed))
		expectFailure(t, r, PartitionError{Topic: "a", Partition: 2, Offset: 10, Start: -1, End: -1}, "the Read permission on the topic a")
	})

	withReader(t, func(t *testing.T, r *Reader) {
		receive(r, answerWith(20, 20, entry{first: 10, attributes: int16(sarama.CompressionGZIP), values: []string{"not", "gzip"}}))
		expectFailure(t, r, PartitionError{Topic: "a", Partition: 2, Offset: 10, Start: -1, End: 12}, ErrCorrupt.Error())
	})
}

func TestAnEndBelowThePositionMustBeSeenThreeTimesInARow(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		short := limits{start: 3, end: 9}
		for _, thirdAnswer := range []func(){
			func() { receive(r, answerWith(10, 10)) },
			func() { expect.NoError(t, r.inRange(limits{start: 3, end: 10})) },
			func() { expect.NoError(t, r.inRange(short)) },
		} {
			expect.Error(t, r.inRange(short), "checking again")
			expect.Error(t, r.inRange(short), "checking again")
			expect.Equal(t, r.HighWater(), 9)
			thirdAnswer()
		}

		expectFailure(t, r, PartitionError{Topic: "a", Partition: 2, Offset: 10, Start: 3, End: 9}, "a-2")
	})
}

func TestAScarceBudgetHoldsNoBatchesBeyondTheLimit(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		r.SetLimit(11)
		r.client.budget.Add(1 << 20)
		receive(r, answerWith(20, 20, entry{first: 10, values: []string{"a"}}, entry{first: 11, values: []string{"b"}}))
		r.client.budget.Add(-1 << 20)

		expect.Equal(t, nextRequest(r), "4096 bytes at 11")
	})
}

func TestReadableOffsetsExcludeOpenTransactions(t *testing.T) {
	withCluster(t, "read_committed", func(t *testing.T, b *broker.Broker, c *Client) {
		answerAll(b, kmsg.ListOffsets, func(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
			p := kmsg.ListOffsetsResponseTopicPartition{Partition: 2, Offset: 9}
			switch {
			case req.Topics[0].Partitions[0].Timestamp == sarama.OffsetOldest:
				p.Offset = 3
			case req.IsolationLevel == int8(sarama.ReadCommitted):
				p.Offset = 7
			}

			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "a", Partitions: []kmsg.ListOffsetsResponseTopicPartition{p}}}
		})

		expect.Equal(t, expect.Must(c.Readable(context10(t), "a"))["a"], map[int32]Offsets{2: {Start: 3, End: 7}})

		ends := expect.Must(c.Ends(context10(t), "a"))["a"]
		expect.Equal(t, ends.Readable, map[int32]Offsets{2: {Start: 3, End: 7}})
		expect.Equal(t, ends.HighWater, map[int32]int64{2: 9})
		expect.Equal(t, ends.ID, expect.Must(c.Topics(context10(t), "a"))[0].ID)
	})
}
