package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/faultproxy"
)

// The clients of these tests wait for an answer for longer than a test may last, so no timeout can rescue them.
var neverTimesOut = []string{"request.timeout.ms", "600000", "socket.connection.setup.timeout.ms", "600000"}

// threeBrokers returns a cluster with the topics t0, t1 and t2. Each has ten records, and is led by the broker of its number.
func threeBrokers(t *testing.T) (*broker.Broker, []*faultproxy.Proxy) {
	b, proxies := broker.StartProxied(t, 3)
	for id := range int32(3) {
		b.Topic(fmt.Sprint("t", id), 1)
		b.Lead(fmt.Sprint("t", id), 0, id)
	}
	for id := range 3 {
		fill(b, fmt.Sprint("t", id), 0, 0, 10)
	}
	return b, proxies
}

// coordinatedBy returns a name for a group or a transactional id that a broker manages.
func coordinatedBy(b *broker.Broker, id int32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("name", i); b.CoordinatorFor(name) == id {
			return name
		}
	}
}

func TestFirstBootstrapAddressIsSilent(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"hangs", "is off"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			b, proxies := threeBrokers(t)
			proxies[0].Set(faultproxy.BlackHole)
			ctx := testhook.With(context10(t), func(ctx context.Context, network, addr string) (net.Conn, error) {
				if fault == "is off" && addr == b.ListenAddrs()[0] {
					<-ctx.Done()
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			})

			servers := b.ListenAddrs()[0] + "," + b.ListenAddrs()[2]
			c, err := Dial(ctx, Properties{"bootstrap.servers": servers, "socket.connection.setup.timeout.ms": "600000"}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()

			read(t, c.Read("t1", 0, 0, ""), 10)
		})
	}
}

// uses returns calls that need the leader of a topic's only partition, or the coordinator of a name. The partition has ten records or more.
func uses(c *Client, topic, name string) map[string]func(context.Context) error {
	record := connectors.Record{Topic: topic, Key: []byte("k"), Value: []byte("v")}
	ignore := func([]connectors.Record) error { return nil }
	return map[string]func(context.Context) error{
		"Offsets":           func(ctx context.Context) error { _, err := c.AllOffsets(ctx, topic); return err },
		"Begin":             func(ctx context.Context) error { _, err := c.Begin(ctx, topic, 0); return err },
		"Compacted":         func(ctx context.Context) error { _, err := c.Compacted(ctx, topic); return err },
		"CompactionLag":     func(ctx context.Context) error { _, err := c.CompactionLag(ctx, topic); return err },
		"Scan":              func(ctx context.Context) error { return c.Scan(ctx, topic, 0, 0, 10, ignore) },
		"Produce":           func(ctx context.Context) error { return c.Produce(ctx, []connectors.Record{record}) },
		"ProduceEverywhere": func(ctx context.Context) error { return c.ProduceEverywhere(ctx, []connectors.Record{record}) },
		"CheckWriter":       func(ctx context.Context) error { return c.CheckWriter(ctx, name) },
		"MirrorOffsets": func(ctx context.Context) error {
			return c.MirrorOffsets(ctx, name, map[string]map[int32]int64{topic: {0: 1}})
		},
		"Past": func(ctx context.Context) error {
			past := c.Past(topic, 0)
			defer past.Close()
			return past.Read(ctx, 0, 10, ignore)
		},
		"Log and Writer": func(ctx context.Context) error {
			log := c.Log(topic, 0, name)
			defer log.Close()

			if _, err := log.TakeOver(ctx); err != nil {
				return err
			}
			w, err := c.Writer(ctx, name)
			if err != nil {
				return err
			}
			defer w.Close()
			return errors.Join(w.Open(ctx, topic, TopicSpec{}), w.Add(ctx, topic, record), w.Flush(ctx))
		},
	}
}

// startAll starts all calls at once. The result waits for them, and fails the test for each error.
func startAll(t *testing.T, calls map[string]func(context.Context) error) (wait func()) {
	ctx := context10(t)
	errs := make(chan error, len(calls))
	for name, call := range calls {
		go func() {
			err := call(ctx)
			if err != nil {
				err = fmt.Errorf("%s: %w", name, err)
			}
			errs <- err
		}()
	}

	return func() {
		t.Helper()
		for range calls {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
	}
}

func TestHangingBrokerHarmsOnlyItsPartitions(t *testing.T) {
	t.Parallel()
	for sick := range int32(3) { // the lowest id, the controller, and neither
		t.Run(fmt.Sprint("broker ", sick), func(t *testing.T) {
			t.Parallel()
			b, proxies := threeBrokers(t)
			b.Topic("old", 1)
			c := dial(t, b, neverTimesOut...)
			proxies[sick].Set(faultproxy.BlackHole)
			c.Read(fmt.Sprint("t", sick), 0, 0, "") // must not hold up the router
			healthy := (sick + 1) % 3
			calls := uses(c, fmt.Sprint("t", healthy), coordinatedBy(b, healthy))
			calls["Ping"] = c.Ping
			calls["MatchingTopics"] = func(ctx context.Context) error { _, err := c.MatchingTopics(ctx, ".*"); return err }
			calls["settings of its topic"] = func(ctx context.Context) error { _, err := c.Compacted(ctx, fmt.Sprint("t", sick)); return err }
			calls["Unreachable"] = func(ctx context.Context) error {
				missing, err := c.Unreachable(ctx, time.Second)
				if err == nil && missing[b.ListenAddrs()[sick]] == nil {
					return fmt.Errorf("the hanging broker is not among %v", missing)
				}
				return err
			}

			if sick == 0 { // only kfake's last broker accepts these requests
				calls["DeleteTopic"] = func(ctx context.Context) error { return c.DeleteTopic(ctx, "old") }
				calls["CreateTopic"] = func(ctx context.Context) error {
					if err := c.CreateTopic(ctx, "t1", 1, 1); !errors.Is(err, ErrTopicExists) {
						return fmt.Errorf("got %v, want the controller's answer", err)
					}
					return nil
				}
			}

			startAll(t, calls)()
		})
	}
}

func TestCallsLeaveAHangingLeaderThatIsReplaced(t *testing.T) {
	t.Parallel()
	b, proxies := threeBrokers(t)
	c, ctx := dial(t, b, neverTimesOut...), context10(t)
	record := connectors.Record{Value: []byte("v")}
	attached := c.Read("t0", 0, 0, "")
	read(t, attached, 10)
	w, err := c.Writer(ctx, coordinatedBy(b, 2))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()

	if err := errors.Join(w.Open(ctx, "t0", TopicSpec{}), w.Add(ctx, "t0", record), w.Flush(ctx)); err != nil {
		t.Fatal(err)
	}
	read(t, attached, 11)

	proxies[0].Set(faultproxy.BlackHole)
	calls := uses(c, "t0", coordinatedBy(b, 1))
	calls["connected Writer"] = func(ctx context.Context) error { return errors.Join(w.Add(ctx, "t0", record), w.Flush(ctx)) }
	if _, err := c.Topics(ctx, "t0"); err != nil { // from now on metadata does not wait for the broker
		t.Fatal(err)
	}

	wait := startAll(t, calls)
	if _, err := c.Compacted(ctx, "t0"); err != nil {
		t.Error(err)
	}
	time.Sleep(nextAfter) // so that the calls find the old leader; they must succeed in either case
	b.Lead("t0", 0, 1)
	wait()
	read(t, attached, 12)
}

func TestGroupLeavesAHangingCoordinatorThatIsReplaced(t *testing.T) {
	t.Parallel()
	b, proxies := threeBrokers(t)
	c, ctx := dial(t, b, neverTimesOut...), context10(t)
	group := coordinatedBy(b, 0)
	if err := c.SetGroupOffset(ctx, group, "t1", 0, 7, ""); err != nil {
		t.Fatal(err)
	}

	proxies[0].Set(faultproxy.BlackHole)
	for b.CoordinatorFor(group) == 0 {
		b.RehashCoordinators()
	}
	if offset, err := c.GroupOffset(ctx, group, "t1", 0, ""); offset != 7 || err != nil {
		t.Errorf("got offset %d, %v; want 7", offset, err)
	}
}

// cutOff makes broker 0 answer as if nothing happened in the cluster from now on. Its partitions end at offset 10.
func cutOff(t *testing.T, b *broker.Broker) {
	frozen, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), b.Client())
	if err != nil {
		t.Fatal(err)
	}

	b.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if b.CurrentNode() != 0 {
			return nil, nil, false
		}

		switch resp := req.ResponseKind().(type) {
		case *kmsg.MetadataResponse:
			resp.Brokers = frozen.Brokers
			resp.Topics = frozen.Topics
			return resp, nil, true
		case *kmsg.FetchResponse:
			empty := kmsg.NewFetchResponseTopicPartition()
			empty.HighWatermark = 10
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t0", Partitions: []kmsg.FetchResponseTopicPartition{empty}}}
			return resp, nil, true
		case *kmsg.ListOffsetsResponse:
			var at kmsg.ListOffsetsResponseTopicPartition
			if req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp == sarama.OffsetNewest {
				at.Offset = 10
			}
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t0", Partitions: []kmsg.ListOffsetsResponseTopicPartition{at}}}
			return resp, nil, true
		}

		return nil, nil, false
	})
}

func TestBrokerThatIsCutOffServesAnOldLog(t *testing.T) {
	t.Parallel()
	b, proxies := threeBrokers(t)
	c, ctx := dial(t, b), context10(t)
	attached := c.Read("t0", 0, 0, "")
	read(t, attached, 10)
	past := c.Past("t0", 0)
	defer past.Close()

	ignore := func([]connectors.Record) error { return nil }
	if err := past.Read(ctx, 0, 10, ignore); err != nil {
		t.Fatal(err)
	}

	cutOff(t, b)
	time.Sleep(2 * defaultMaxWait) // the long poll that began before must not see the new records
	fill(b, "t0", 0, 10, 5)
	b.Lead("t0", 0, 1)
	b.Topic("new", 1)
	for _, healthy := range proxies[1:] { // the wrong answer is the first one
		healthy.Set(faultproxy.Fault{Delay: 10 * time.Millisecond})
	}

	if n := len(read(t, attached, 15)); n != 5 {
		t.Errorf("the reader got %d new records, want 5", n)
	}
	if err := past.Read(ctx, 10, 15, ignore); err != nil {
		t.Error(err)
	}

	restarted := dial(t, b, "bootstrap.servers", b.ListenAddrs()[0])
	if offsets, err := restarted.Offsets(ctx, "t0", 0); offsets[0].End != 15 {
		t.Errorf("the partition has the offsets %v, %v; want it to end at 15", offsets, err)
	}
	if found, err := restarted.Topics(ctx, "new"); !hasTopic(found, "new") {
		t.Errorf("the new topic is not among %v, %v", found, err)
	}

	for _, healthy := range proxies[1:] {
		healthy.Set(faultproxy.Fault{Cut: true})
	}
	if leaders, err := restarted.Leaders(ctx, "t0"); leaders["t0"][0] != b.ListenAddrs()[1] {
		t.Errorf("when only the old leader answers, the leaders are %v, %v", leaders, err)
	}
}

func TestAnswersOfBrokersAreMerged(t *testing.T) {
	type answer = reply[*sarama.MetadataResponse]
	// from returns the answer of a broker that lists some brokers, and one topic with an id and a number of partitions.
	from := func(addr, brokers string, id byte, partitions int) answer {
		resp := &sarama.MetadataResponse{Topics: []*sarama.TopicMetadata{
			{Name: "t", Uuid: sarama.Uuid{id}, Partitions: make([]*sarama.PartitionMetadata, partitions)},
		}}
		for _, name := range brokers {
			resp.AddBroker(string(name), name)
		}
		return answer{addr: addr, value: resp}
	}

	for _, x := range []struct {
		name    string
		answers []answer
		want    string
	}{
		{"a fenced broker knows a deleted topic", []answer{from("a", "abc", 1, 1), from("b", "bc", 0, 0)}, "[b c], id 0, 0 partitions"},
		{"a fenced broker knows an old topic", []answer{from("a", "abc", 1, 2), from("b", "bc", 2, 1)}, "[b c], id 2, 1 partitions"},
		{"most know a new topic", []answer{from("a", "abc", 1, 2), from("b", "abc", 2, 1), from("c", "abc", 2, 1)},
			"[a b c], id 2, 1 partitions"},
		{"one knows new partitions", []answer{from("a", "ab", 1, 1), from("b", "ab", 1, 3)}, "[a b], id 1, 3 partitions"},
		{"a bootstrap address is no broker's", []answer{from("x", "ab", 1, 3), from("b", "ab", 1, 1)}, "[a b], id 1, 3 partitions"},
	} {
		resp := merge(withoutFenced(x.answers))
		var brokers []string
		for _, b := range resp.Brokers {
			brokers = append(brokers, b.Addr())
		}
		slices.Sort(brokers)
		if got := fmt.Sprintf("%v, id %d, %d partitions", brokers, resp.Topics[0].Uuid[0], len(resp.Topics[0].Partitions)); got != x.want {
			t.Errorf("%s: got %s, want %s", x.name, got, x.want)
		}
	}
}
