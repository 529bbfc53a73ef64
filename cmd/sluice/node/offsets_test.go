package node

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/broker"
)

// A connector that was created again in the state STOPPED has the progress of its tables. Its offsets are listed, and
// can be reset. That is the same for topics and for
// topics.regex, and right after the stop and right after the creation.
func TestOffsetsOfAConnectorThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("orders", 1)
	n := startNode(t, br.Servers(), nil)

	for i := range 3 {
		br.Put(broker.Rec("orders", 0, fmt.Sprintf(`{"id":%d}`, i),
			fmt.Sprintf(`{"op":"c","before":null,"after":{"id":%d},"source":{"ts_ms":%d}}`, i, i)))
	}
	offsets := func(next int) string {
		return fmt.Sprintf(`{"offsets":[{"partition":{"kafka_partition":0,"kafka_topic":"orders"},"offset":{"kafka_offset":%d}}]}`, next)
	}

	for _, c := range []struct{ key, value string }{{"topics", "orders"}, {"topics.regex", "ord.*"}} {
		config := object("connector.class", "LakehouseSink", c.key, c.value, "commit.interval.ms", "50")
		n.call("PUT", "/connectors/a/config", config, 201)
		n.until("/connectors/a/offsets", `"kafka_offset":3`)
		n.call("PUT", "/connectors/a/stop", "", 204)
		n.call("PATCH", "/connectors/a/offsets", offsets(1), 200)
		n.call("DELETE", "/connectors/a", "", 204)

		n.call("POST", "/connectors", `{"name":"a","initial_state":"STOPPED","config":`+config+`}`, 201)
		if text := n.call("GET", "/connectors/a/offsets", "", 200); text != offsets(1) {
			t.Errorf("%s: offsets are %s", c.key, text)
		}

		n.call("DELETE", "/connectors/a/offsets", "", 200)
		n.wantOffsets(`{"offsets":[]}`)
		if text := n.call("GET", "/connectors/a/status", "", 200); !strings.Contains(text, `"state":"STOPPED","worker_id":"127.0.0.1:`) {
			t.Errorf("%s: %s", c.key, text)
		}
		n.call("DELETE", "/connectors/a", "", 204)
	}
}
