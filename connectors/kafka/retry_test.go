package kafka

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
)

// withCluster runs a subtest in simulated time, with a broker in memory whose topic a has three partitions.
func withCluster(t *testing.T, name string, test func(*testing.T, *broker.Broker, *Client)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var network kfake.VirtualNetwork
			b := broker.Start(t, broker.Listen(network.Listen), kfake.Ports(9092))
			b.Topic("a", 3)

			ctx := testhook.With[testhook.Dial](t.Context(), network.DialContext)
			c := expect.Must(Dial(ctx, Properties{"bootstrap.servers": b.Servers()}, Options{}))
			defer c.Close()

			test(t, b, c)
		})
	})
}

// answerAll has a function fill in the response to each request of a kind, and counts those requests.
func answerAll[Req kmsg.Request, Resp kmsg.Response](b *broker.Broker, key kmsg.Key, fillIn func(Req, Resp)) *atomic.Int32 {
	var requests atomic.Int32
	b.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		requests.Add(1)

		resp := req.ResponseKind()
		fillIn(req.(Req), resp.(Resp))
		return resp, nil, true
	})

	return &requests
}

func TestAFetcherReconnectsAtOnceOnlyIfAWorkingConnectionBreaks(t *testing.T) {
	for name, test := range map[string]struct {
		served int
		hangUp error
		waits  bool
	}{
		"a working connection breaks": {1, io.EOF, false},
		"a new connection breaks":     {0, io.EOF, true},
		"the broker reports an error": {1, nil, true},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			requests, failedAt, pause := 0, time.Time{}, make(chan time.Duration, 1)
			b.ControlKey(fetchKey, func(req kmsg.Request) (kmsg.Response, error, bool) {
				b.KeepControl()
				resp := req.ResponseKind().(*kmsg.FetchResponse)

				requests++
				switch requests - test.served {
				case 1:
					failedAt, resp.ErrorCode = time.Now(), int16(sarama.ErrUnknown)
					return resp, test.hangUp, true
				case 2:
					pause <- time.Since(failedAt)
				}

				return resp, nil, true
			})

			c.Read("a", 2, 0, "")
			select {
			case got := <-pause:
				expect.Equal(t, got > 0, test.waits, got)
			case <-time.After(time.Minute):
				t.Error("no request has followed the failure")
			}
		})
	}
}

func TestWhichFailedRequestsAreSentOnANewConnection(t *testing.T) {
	for name, test := range map[string]struct {
		cause     error
		requests  int
		staysOpen bool
	}{
		"a refusal":           {sarama.ErrNotController, 1, true},
		"a closed connection": {io.EOF, 2, false},
		"an expired session":  {sarama.ErrIllegalSASLState, 2, false},
		"no answer":           {context.DeadlineExceeded, 1, false},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			var p peer
			expect.NoError(t, p.open(b.Servers(), c.settings.conf))
			defer p.close()

			requests := 0
			_, err := exchange(c, &p, b.Servers(), func(*sarama.Broker) (any, error) {
				requests++
				return nil, test.cause
			})
			expect.Error(t, err, test.cause.Error())
			expect.Equal(t, requests, test.requests)
			expect.Equal(t, p.broker != nil, test.staysOpen)
		})
	}
}

func TestHowOftenAWriterAsksForItsProducerID(t *testing.T) {
	for name, test := range map[string]struct {
		code     sarama.KError
		requests int32
		want     string
	}{
		"a permanent error":     {sarama.ErrInvalidRequest, 1, "get a producer id for shop"},
		"no permission":         {sarama.ErrTransactionalIDAuthorizationFailed, 1, "permission on the transactional id shop"},
		"a temporary error":     {sarama.ErrRequestTimedOut, 16, "get a producer id for shop"},
		"no coordinator":        {sarama.ErrConsumerCoordinatorNotAvailable, 16, "replication.factor=1"},
		"too few brokers":       {sarama.ErrInvalidReplicationFactor, 16, "replication.factor=1"},
		"a loading coordinator": {sarama.ErrOffsetsLoadInProgress, 76, "get a producer id for shop"},
		"a new coordinator":     {sarama.ErrNotCoordinatorForConsumer, 76, "get a producer id for shop"},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			requests := answerAll(b, kmsg.InitProducerID, func(_ kmsg.Request, resp *kmsg.InitProducerIDResponse) {
				resp.ErrorCode = int16(test.code)
			})

			_, err := c.Writer(context10(t), "shop")
			expect.Error(t, err, test.want)
			expect.Equal(t, requests.Load(), test.requests)
		})
	}
}

func TestCheckWriterAcceptsAMissingCoordinatorButNoRefusal(t *testing.T) {
	for name, test := range map[string]struct {
		code sarama.KError
		want string
	}{
		"no coordinator yet":  {sarama.ErrConsumerCoordinatorNotAvailable, ""},
		"the ID is refused":   {sarama.ErrTransactionalIDAuthorizationFailed, "write to the transactional id shop"},
		"the user is refused": {sarama.ErrClusterAuthorizationFailed, "not authorized"},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			answerAll(b, kmsg.FindCoordinator, func(_ kmsg.Request, resp *kmsg.FindCoordinatorResponse) { resp.ErrorCode = int16(test.code) })
			expect.Error(t, c.CheckWriter(context10(t), "shop"), test.want)

			c.Close()
			expect.Error(t, c.CheckWriter(context10(t), "shop"), ErrClosed.Error())
		})
	}
}

func TestAWriterRepeatsABatchUntilItsDeadline(t *testing.T) {
	for name, test := range map[string]struct {
		code  sarama.KError
		after time.Duration
		want  string
	}{
		"temporary": {sarama.ErrNotEnoughReplicas, 20 * time.Second, "start the brokers that are down"},
		"permanent": {sarama.ErrTopicAuthorizationFailed, 0, "the Write permission"},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			w := openWriter(t, c, TopicSpec{Partitions: 1, Replicas: 1})
			answerAll(b, kmsg.Produce, func(_ kmsg.Request, resp *kmsg.ProduceResponse) {
				refused := []kmsg.ProduceResponseTopicPartition{{ErrorCode: int16(test.code)}}
				resp.Topics = []kmsg.ProduceResponseTopic{{Topic: name, Partitions: refused}}
			})

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()

			began := time.Now()
			expect.NoError(t, w.Add(ctx, name, rec("k", "v")))
			expect.Error(t, w.Flush(ctx), test.want)
			expect.Equal(t, time.Since(began).Truncate(2*time.Second), test.after)
		})
	}
}

func TestHowOftenThePastIsRequested(t *testing.T) {
	damaged := answerWith(11, 11, entry{first: 10, values: []string{"a"}})
	damaged.RecordBatches[len(damaged.RecordBatches)-2]++

	for name, test := range map[string]struct {
		answer   *kmsg.FetchResponseTopicPartition
		requests int32
		want     string
	}{
		"a batch that needs two doublings": {answerWith(11, 11, entry{first: 10, values: texts(1, leastAnswer)}), 3, ""},
		"a damaged batch":                  {damaged, 3, ErrCorrupt.Error()},
		"a temporary error":                {refusal(sarama.ErrNotLeaderForPartition), 10, "read a-2 at offset 10"},
		"a permanent error":                {refusal(sarama.ErrInvalidRequest), 1, "read a-2 at offset 10"},
	} {
		withCluster(t, name, func(t *testing.T, b *broker.Broker, c *Client) {
			requests := answerAll(b, kmsg.Fetch, func(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
				cut := *test.answer
				cut.RecordBatches = cut.RecordBatches[:min(len(cut.RecordBatches), int(req.MaxBytes))]
				resp.Topics = responseWith(&cut).Topics
			})

			past := c.Past("a", 2)
			defer past.Close()

			expect.Error(t, past.Read(context10(t), 10, 11, func([]connectors.Record) error { return nil }), test.want)
			expect.Equal(t, requests.Load(), test.requests)
		})
	}
}
