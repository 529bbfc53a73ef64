package node

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/faultproxy"
	"sluice.io/sluice/internal/testkit/ports"
	"sluice.io/sluice/internal/testkit/proc"
)

func TestTasksLeaveANodeThatMissesTheirBroker(t *testing.T) {
	t.Parallel()
	b := broker.Start(t, kfake.NumBrokers(3))
	leaders := map[string]int32{"orders": 2, "items": 2, "users": 0}
	for topic, id := range leaders {
		b.Topic(topic, 1)
		b.Lead(topic, 0, id)
	}
	missed, seed := b.ListenAddrs()[2], ports.Address(t)

	// Balancing alone would leave one of the two topics of that broker on n1, or move nothing while their tasks are blocked.
	o := Options{Timing: coordinator.Timing{Unfit: 300 * time.Millisecond, Balance: 200 * time.Millisecond}}
	n1 := startNodeWith(&behindFirewall{TB: t, blocked: []string{missed}}, o, b.Servers(), "peer.listen", seed)
	for topic := range leaders {
		n1.createSink(topic, topic)
		b.Put(broker.Rec(topic, 0, `{"id":1}`, cdctest.Event{After: `{"id":1}`, LSN: 1}.String()))
	}

	n1.until("/rest/v1/users?select=id", `{"id":1}`)
	n1.until("/sluice/v1/cluster", "cannot reach the Kafka broker "+missed)
	if finding, err := n1.diagnoseBroker(t.Context()); err != nil || !strings.Contains(finding, missed+" does not answer") {
		t.Errorf("the doctor reports %q, %v", finding, err)
	}

	startNodeWith(t, o, b.Servers(), "node.id", "n2", "peer.listen", ports.Address(t), "cluster.join", seed, "lake.url", "file://"+n1.lake)
	for topic := range leaders {
		n1.until(fmt.Sprintf("/rest/v1/%s?select=id", topic), `{"id":1}`)
	}

	var blocked []string
	for _, id := range n1.fitness().Blocked {
		blocked = append(blocked, id.String())
	}
	if slices.Sort(blocked); fmt.Sprint(blocked) != "[items/p/items/0 orders/p/orders/0]" {
		t.Errorf("the blocked tasks are %v", blocked)
	}
}

// behindFirewall is a test whose nodes cannot connect to some addresses until it is opened.
type behindFirewall struct {
	testing.TB
	blocked []string
	isOpen  atomic.Bool
}

func (f *behindFirewall) Context() context.Context {
	return testhook.With(f.TB.Context(), func(ctx context.Context, network, address string) (net.Conn, error) {
		if !f.isOpen.Load() && slices.Contains(f.blocked, address) {
			return nil, syscall.EHOSTUNREACH
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})
}

func TestANodeThatAloneReachesOnlyTheBootstrapAddressIsNotReady(t *testing.T) {
	t.Parallel()
	b := broker.Start(t, kfake.NumBrokers(2))
	bootstrap := expect.Must(faultproxy.Listen("127.0.0.1:0", b.ListenAddrs()[0], nil))
	t.Cleanup(func() { _ = bootstrap.Close() })

	seed, lake := ports.Address(t), "file://"+t.TempDir()
	join := func(tb testing.TB, id string) *testNode {
		return startNode(tb, bootstrap.Addr().String(), nil, "node.id", id, "lake.url", lake, "peer.listen", ports.Address(t),
			"cluster.join", seed)
	}

	// A fault that all nodes share does not take them out of a load balancer.
	firewall := &behindFirewall{TB: t, blocked: b.ListenAddrs()}
	first := startNode(firewall, bootstrap.Addr().String(), nil, "lake.url", lake, "peer.listen", seed)
	first.awaitReadiness(http.StatusOK, "ok")
	join(firewall, "n2").awaitReadiness(http.StatusOK, "ok")
	first.awaitReadiness(http.StatusOK, "ok")

	join(t, "n3").awaitReadiness(http.StatusOK, "ok")
	late := join(firewall, "n4")
	proc.Eventually(t, time.Minute, "n4 has checked its lake and the brokers", func() (bool, string) {
		f := late.fitness()
		return f.Lake == cluster.Reachable && f.Kafka == cluster.Partial, fmt.Sprint(f)
	})
	expect.Contains(t, late.call("GET", "/readyz", "", http.StatusServiceUnavailable), "advertised.listeners")

	firewall.isOpen.Store(true)
	late.awaitReadiness(http.StatusOK, "ok")
}

func TestWhichTasksNeedABroker(t *testing.T) {
	leaders := map[string]map[int32]string{"t": {0: "a", 1: "b"}, "failed": {0: "b"}}
	reads := func(partitions ...int32) cluster.Task {
		return cluster.Task{ID: cluster.TaskID{Kind: cluster.PartitionTask, Topic: "t"}, Partitions: partitions}
	}

	for _, x := range []struct {
		need brokerNeed
		want bool
	}{
		{brokerNeed{task: reads(0)}, false},
		{brokerNeed{task: reads(0, 1)}, true},
		{brokerNeed{task: reads(2)}, false},
		{brokerNeed{task: reads(0), deadLetters: "failed"}, true},
		{brokerNeed{task: reads(0), all: true}, true},
	} {
		if got := x.need.includes([]string{"b"}, leaders); got != x.want {
			t.Errorf("%+v needs broker b: %t, want %t", x.need, got, x.want)
		}
	}
}
