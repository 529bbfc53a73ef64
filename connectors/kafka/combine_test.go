package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// fleetSize is the number of topics of a distantBroker.
const fleetSize = 100

// distantBroker takes 100 ms for each request but a ping. Its topic t0 has one partition, t1 two, t2 three, t3 one again, and so on.
type distantBroker struct {
	*broker.Simulated
	requests [kmsg.MaxKey + 1]atomic.Int64
}

func withDistantBroker(t *testing.T, test func(*testing.T, *distantBroker, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		b := &distantBroker{Simulated: broker.StartSimulated(t)}
		for i := range fleetSize {
			b.Topic(fmt.Sprint("t", i), int32(i%3+1))
		}
		c := b.dial(t)

		b.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
			b.requests[req.Key()].Add(1)
			return nil, nil, false
		})
		test(t, b, c)
	})
}

// distantConn delays the requests of a connection, one after another. The broker's own SleepControl cannot do that, because it has a data
// race if a request follows directly on one that has slept.
type distantConn struct {
	net.Conn
	requests chan []byte
	stop     context.CancelFunc
}

func (b *distantBroker) connect(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := b.Network.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	open, stop := context.WithCancel(context.Background())
	c := &distantConn{Conn: conn, requests: make(chan []byte, fleetSize), stop: stop}
	go c.forward(open)
	return c, nil
}

// Write takes one whole request. It must not wait, since the client holds a mutex, which would stop the simulated time.
func (c *distantConn) Write(request []byte) (int, error) {
	c.requests <- slices.Clone(request)
	return len(request), nil
}

func (c *distantConn) Close() error {
	c.stop()
	return c.Conn.Close()
}

func (c *distantConn) forward(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case request := <-c.requests:
			if key := kmsg.Key(binary.BigEndian.Uint16(request[4:])); key != kmsg.ApiVersions {
				time.Sleep(100 * time.Millisecond)
			}
			if _, err := c.Conn.Write(request); err != nil {
				return
			}
		}
	}
}

func (b *distantBroker) dial(t *testing.T) *Client {
	ctx := testhook.With[testhook.Dial](t.Context(), b.connect)
	c, err := Dial(ctx, Properties{"bootstrap.servers": b.Servers()}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// described returns topics as "name:partitions", or the error.
func described(topics []Topic, err error) (out []string) {
	if err != nil {
		return []string{err.Error()}
	}
	for _, topic := range topics {
		out = append(out, fmt.Sprint(topic.Name, ":", topic.Partitions))
	}
	return out
}

func TestTasksThatStartTogetherShareTheirRequests(t *testing.T) {
	withDistantBroker(t, func(t *testing.T, b *distantBroker, c *Client) {
		var tasks sync.WaitGroup
		for i := range fleetSize {
			tasks.Go(func() {
				topic := fmt.Sprint("t", i)
				expect.Equal(t, described(c.Topics(t.Context(), topic, "missing")), []string{fmt.Sprint(topic, ":", i%3+1)})

				_, err := c.Begin(t.Context(), topic, 0)
				expect.Equal(t, errors.Join(err, c.Recall(t.Context(), "group", topic, 0)), nil)
			})
		}

		tasks.Wait()

		for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.ListOffsets, kmsg.FindCoordinator, kmsg.OffsetFetch} {
			if n := b.requests[key].Load(); n == 0 || n > 10 {
				t.Errorf("%d tasks have sent %d %s requests", fleetSize, n, key.Name())
			}
		}
	})
}

func TestARoundAsksOnceAndTheNextFindsNewTopics(t *testing.T) {
	withDistantBroker(t, func(t *testing.T, b *distantBroker, c *Client) {
		round := func(want ...string) (requests int64) {
			before := b.requests[kmsg.Metadata].Load()
			ctx := controlround.Begin(t.Context())
			for i := range 9 {
				topic := fmt.Sprint("t", i)
				all := append(slices.Clone(want), fmt.Sprint(topic, ":", i%3+1))
				expect.Equal(t, described(c.Topics(ctx, topic, "new")), all)
				expect.Equal(t, described(c.MatchingTopics(ctx, topic+"|n.w")), all)
			}
			return b.requests[kmsg.Metadata].Load() - before
		}

		round()
		expect.Equal(t, round(), 2, "one for the names, and one for the patterns")
		b.Topic("new", 4)
		expect.Equal(t, round("new:4"), 2)
	})
}

func TestARoundSeesTheTopicThatItCreates(t *testing.T) {
	withDistantBroker(t, func(t *testing.T, b *distantBroker, c *Client) {
		ctx := controlround.Begin(t.Context())
		expect.Equal(t, described(c.Topics(ctx, "new")), nil)

		b.Topic("new", 2) // Somebody else is faster.
		expect.Equal(t, c.CreateTopic(ctx, "new", 2, 1), ErrTopicExists)
		expect.Equal(t, described(c.Topics(ctx, "new")), []string{"new:2"})
	})
}

func TestARefusalConcernsOnlyItsTopicAndItsClient(t *testing.T) {
	withDistantBroker(t, func(t *testing.T, b *distantBroker, permitted *Client) {
		refused := b.dial(t)
		refusal, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), b.Client())
		if err != nil {
			t.Fatal(err)
		}
		secret := slices.IndexFunc(refusal.Topics, func(topic kmsg.MetadataResponseTopic) bool { return *topic.Topic == "t0" })
		refusal.Topics[secret].ErrorCode = int16(sarama.ErrTopicAuthorizationFailed)
		b.Client().Close()

		ctx := controlround.Begin(t.Context())
		expect.Equal(t, described(permitted.Topics(ctx, "t0")), []string{"t0:1"})
		b.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			refusal.SetVersion(req.GetVersion())
			return refusal, nil, true
		})

		_, err = refused.Topics(ctx, "t0", "t1")
		expect.Equal(t, errors.Is(err, ErrAuthorization), true)
		expect.Equal(t, described(refused.Topics(ctx, "t1")), []string{"t1:2"})
		expect.Equal(t, described(permitted.Topics(ctx, "t0")), []string{"t0:1"})
	})
}

func TestAPingDoesNotWaitBehindOtherRequests(t *testing.T) {
	withDistantBroker(t, func(t *testing.T, _ *distantBroker, c *Client) {
		var work sync.WaitGroup
		defer work.Wait()
		for i := range fleetSize { // The requests for the settings of topics take ten seconds together.
			work.Go(func() {
				_, err := c.Compacted(t.Context(), fmt.Sprint("t", i))
				expect.Equal(t, err, nil)
			})
		}
		time.Sleep(time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		expect.Equal(t, c.Ping(ctx), nil)
	})
}

func TestCallersOutlastASenderThatHangsOrGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c combiner[string, int, []int]
		hang := func(item int, limit time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			_, err := c.ask(ctx, "key", []int{item}, func([]int) ([]int, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
			expect.Equal(t, err, context.DeadlineExceeded)
		}

		var senders sync.WaitGroup
		defer senders.Wait()
		senders.Go(func() { hang(1, time.Hour) })
		synctest.Wait()
		senders.Go(func() { hang(2, time.Second/2) })
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		answer := func(items []int) ([]int, error) { return items, ctx.Err() }
		got, err := c.ask(ctx, "key", []int{3}, answer)
		expect.Equal(t, fmt.Sprint(got, err), "[3] <nil>", "after its sender has given up")

		senders.Go(func() { hang(4, time.Hour) })
		synctest.Wait()
		got, err = c.ask(ctx, "key", []int{5}, answer)
		expect.Equal(t, fmt.Sprint(got, err), "[5] <nil>", "behind a request that hangs")
	})
}
