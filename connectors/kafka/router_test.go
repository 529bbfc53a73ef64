package kafka

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/expect"
)

func addressFor(id int32) string { return fmt.Sprint("broker-", id) }

// metadataWith returns the metadata of a cluster of some brokers, in which one leads the partitions a-1, a-2 and b-2.
func metadataWith(leader, epoch int32, brokers ...int32) *sarama.MetadataResponse {
	resp := &sarama.MetadataResponse{Version: leastEpochMetadata}
	for _, id := range brokers {
		resp.AddBroker(addressFor(id), id)
	}

	led := []*sarama.PartitionMetadata{{ID: 1, Leader: leader, LeaderEpoch: epoch}, {ID: 2, Leader: leader, LeaderEpoch: epoch}}
	resp.Topics = []*sarama.TopicMetadata{{Name: "a", Partitions: led}, {Name: "b", Partitions: led[1:]}}
	return resp
}

// placed has the router place a Reader among the brokers 1 and 2, and returns its fetcher. The fetchers exist already, and do not run.
func placed(r *Reader) *fetcher {
	c := r.client
	for _, at := range []lane{{broker: 1}, {broker: 1, number: 1}, {broker: 1, anonymous: true}, {broker: 2}} {
		if c.fetchers[at] == nil {
			c.fetchers[at] = &fetcher{client: c, lane: at, addr: addressFor(at.broker), wakeUp: make(chan struct{}, 1)}
			c.fetchers[at].readers = map[*Reader]struct{}{}
		}
	}

	c.placeOrPark(r, metadataWith(leaderID, 5, 1, 2), limits{end: 100})
	return r.fetcher
}

func referralTo(replica int32) *kmsg.FetchResponseTopicPartition {
	p := answerWith(10, 10)
	p.PreferredReadReplica = replica
	return p
}

func TestOnlyReadersOfOnePartitionNeedSeparateFetchers(t *testing.T) {
	c := unconnected()
	for _, r := range []*Reader{c.Read("a", 1, 0, ""), c.Read("b", 2, 0, ""), c.Read("a", 2, 0, "")} {
		expect.Equal(t, placed(r).lane, lane{broker: 1}, r.topic, r.partition)
		expect.Equal(t, isParked(r), false)
	}

	for _, r := range []*Reader{c.Read("a", 1, 5, ""), c.Read("b", 2, 5, ""), c.Read("a", 2, 5, "")} {
		expect.Equal(t, placed(r).lane, lane{broker: 1, number: 1}, r.topic, r.partition)
	}
}

func TestAReaderUsesAReplicaUntilThatFailsOrTheLeaderIsDue(t *testing.T) {
	withReader(t, func(t *testing.T, r *Reader) {
		answer := func(p *kmsg.FetchResponseTopicPartition) func() {
			return func() { r.fetcher.distribute([]*Reader{r}, responseWith(p)) }
		}
		wait := func(d time.Duration) func() {
			return func() {
				time.Sleep(d)
				staying := expect.Must(r.fetcher.validatePositions(nil, []*Reader{r}))
				expect.Equal(t, len(staying) == 0, isParked(r))
			}
		}

		placed(r)
		leader, leaderOnly, replica := lane{broker: 1}, lane{broker: 1, anonymous: true}, lane{broker: 2}
		for _, step := range []struct {
			name string
			do   func()
			want lane
		}{
			{"the leader is the nearest", answer(referralTo(1)), leader},
			{"a replica is nearer", answer(referralTo(2)), replica},
			{"a replica cannot refer further", answer(referralTo(1)), replica},
			{"not due yet", wait(time.Hour - 1), replica},
			{"due", wait(1), leader},
			{"referred again", answer(referralTo(2)), replica},
			{"the replica refuses", answer(refusal(sarama.ErrOffsetOutOfRange)), leaderOnly},
			{"referrals are ignored", answer(referralTo(2)), leaderOnly},
			{"just before an hour has passed", wait(time.Hour - 1), leaderOnly},
			{"referrals count again", wait(1), leader},
			{"an unknown replica", answer(referralTo(7)), leaderOnly},
			{"the unknown replica is forgotten", wait(time.Hour), leader},
			{"referred once more", answer(referralTo(2)), replica},
			{"the connection breaks", func() { r.fetcher.end(io.EOF) }, leaderOnly},
		} {
			before := r.fetcher.lane
			step.do()

			expect.Equal(t, isParked(r), step.want != before, step.name)
			if isParked(r) {
				placed(r)
			}
			expect.Equal(t, []any{r.fetcher.lane, r.backoff, r.Trouble()}, []any{step.want, time.Duration(0), ""}, step.name)
		}
	})
}

func TestWhichMetadataStopsAFetcher(t *testing.T) {
	for name, c := range map[string]struct {
		metadata           *sarama.MetadataResponse
		usesReplica, stops bool
	}{
		"the same":                    {metadataWith(1, 5, 1, 2), false, false},
		"a new epoch":                 {metadataWith(1, 6, 1, 2), false, true},
		"another leader":              {metadataWith(2, 5, 1, 2), false, true},
		"an earlier leader":           {metadataWith(2, 4, 1, 2), false, false},
		"no leader":                   {metadataWith(-1, 6, 1, 2), false, false},
		"a replica is not the leader": {metadataWith(1, 5, 1, 2), true, false},
		"the replica has left":        {metadataWith(1, 5, 1), true, true},
	} {
		r := unconnected().Read("a", 2, 10, "")
		f := placed(r)
		if c.usesReplica {
			receive(r, referralTo(2))
			f = placed(r)
		}

		isStopped := false
		f.stop = func() { isStopped = true }
		r.check(f, c.metadata)
		expect.Equal(t, isStopped, c.stops, name)
	}
}
