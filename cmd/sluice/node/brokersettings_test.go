package node

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/internal/testkit/broker"
)

// TestStoreWithoutTransactionLog has a single broker with Kafka's defaults, which cannot create the topic of its transactions.
func TestStoreWithoutTransactionLog(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	var fixed atomic.Bool
	b.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
		resp.ErrorCode = kerr.CoordinatorNotAvailable.Code
		return resp, nil, r.(*kmsg.FindCoordinatorRequest).CoordinatorType == 1 && !fixed.Load()
	})

	n := startNode(t, b.Servers(), nil)
	n.call("PUT", "/connectors/crm/config", object("name", "crm", "connector.class", "EventStore", "events.partitions", "1"), 201)
	const settings = "transaction.state.log.replication.factor=1 and transaction.state.log.min.isr=1"
	n.until("/connectors/crm/status", settings)
	s := n.worker.EventStores().Get("crm", 0) // a request to the node would wait for an owner first
	if _, err := s.Do(t.Context(), &ask.Request{Store: "crm", Type: "a", ID: "1"}); err == nil || !strings.Contains(err.Error(), settings) {
		t.Errorf("the answer does not name the settings: %v", err)
	}

	fixed.Store(true)
	n.call("POST", "/sluice/v1/events/crm/a/1/events", `[{"event_type": "Made"}]`, 200)
}
