package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/internal/demo/devbroker"
)

// newBroker returns the embedded broker, which is not running yet.
func (m *Mirror) newBroker() *devbroker.OnDemand {
	listen := cmp.Or(m.BrokerListen, "127.0.0.1:0")
	o := devbroker.Options{Dir: filepath.Join(m.Data, "broker"), Listen: listen, Durable: true, Log: m.Log}
	o.ChecksUsers = m.Settings.AccessRequired
	return &devbroker.OnDemand{Options: o}
}

// brokerOnDemand returns node.Options.EmbeddedBroker for a mirror with direct sources. It starts the broker at once only if the user has
// given it an address, or an earlier run has needed it.
func (m *Mirror) brokerOnDemand(broker *devbroker.OnDemand) (func(start bool) (string, error), error) {
	address := func(start bool) (string, error) {
		b := broker.Running()
		if b == nil && start {
			var err error
			b, err = broker.Start()
			if _, corrupt := errors.AsType[*devbroker.CorruptError](err); corrupt {
				return "", fmt.Errorf("%w. Delete %s to start without its topics; the mirrored tables do not need it", err, broker.Options.Dir)
			}
			if err != nil {
				return "", explainPort(err)
			}
		}

		if b == nil {
			return "", nil
		}
		return b.Addr(), nil
	}

	_, err := os.Stat(broker.Options.Dir)
	_, err = address(m.BrokerListen != "" || err == nil)
	return address, err
}

// brokerLine returns what the mirror says about its broker, or "" if it has none.
func (m *Mirror) brokerLine(broker *devbroker.OnDemand) string {
	if !m.folder.Embedded {
		return "Kafka " + m.Settings.Kafka["bootstrap.servers"]
	}
	if b := broker.Running(); b != nil {
		return "embedded Kafka " + b.Addr() + " (for trials only: no authentication, no backup)"
	}
	return ""
}

// drain waits until silver shows what the sources had sent when it was called, or Settle has passed.
func (m *Mirror) drain(n *node.Node) {
	type partition struct {
		topic  string
		number int32
	}

	ends := map[partition]int64{}
	for deadline := time.Now().Add(m.Settle); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		behind := false
		for _, t := range n.Stats().Topics {
			for _, p := range t.Partitions {
				key := partition{t.Topic, p.Partition}
				if _, known := ends[key]; !known {
					ends[key] = p.End
				}
				behind = behind || (m.isSink(t.Connector) && max(p.Merged, 0) < ends[key])
			}
		}

		if !behind {
			return
		}
	}
}

// explainPort adds the fix to the error of a broker whose port is taken.
func explainPort(err error) error {
	if errors.Is(err, devbroker.ErrPortTaken) {
		return fmt.Errorf("%w; choose another with --broker-listen", err)
	}
	return err
}
