package broker

import (
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice.io/sluice/internal/testkit/faultproxy"
)

// StartProxied runs n brokers, each behind its own fault proxy. The proxies are in the order of the brokers' ids.
func StartProxied(tb testing.TB, n int) (*Broker, []*faultproxy.Proxy) {
	tb.Helper()
	var proxies []*faultproxy.Proxy
	b := Start(tb, kfake.NumBrokers(n), Listen(func(network, address string) (net.Listener, error) {
		ln, err := faultproxy.Before(network, address, nil)
		if err != nil {
			return nil, err
		}
		proxies = append(proxies, ln.Proxy)
		return ln, nil
	}))
	return b, proxies
}

// Lead makes a broker the leader of a partition, with a new epoch.
func (b *Broker) Lead(topic string, partition, id int32) {
	b.tb.Helper()
	if err := b.MoveTopicPartition(topic, partition, id); err != nil {
		b.tb.Fatalf("move %s-%d to broker %d: %v", topic, partition, id, err)
	}
}
