package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestStoppedInputsNeedAttention checks that gold tables are not healthy while their source stands still, and that a sink
// is not when a topic of its pattern disappears.
func TestStoppedInputsNeedAttention(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	n := startNode(t, br.Servers(), nil)
	of := func(name string) faultCase { return faultCase{testNode: n, broker: br, kind: taskKinds[0], name: name} }
	for _, topic := range []string{"r1", "r2", "r3"} {
		br.Topic(topic, 1)
		of(topic).feed(1)
	}
	n.call("PUT", "/connectors/sink/config", object("connector.class", "LakehouseSink", "topics.regex", "r[123]"), 201)

	for name, from := range map[string]string{"first": "silver.r1", "second": "gold.first"} {
		query := "SELECT count(*) AS n FROM " + from
		n.call("PUT", "/connectors/"+name+"/config", object("connector.class", "LakehouseGold", "gold.query", query), 201)
	}

	n.until("/sluice/v1/tables", `"path":"silver/r3"`) // Removing a topic before its first merge would leave a notice.
	of("second").awaitHealth("ok")
	n.call("PUT", "/connectors/sink/pause", "", 202)
	n.until("/sluice/v1/connectors/first/health", "connector sink, which writes silver/r1, is paused")
	n.until("/sluice/v1/connectors/second/health", "connector sink, which writes silver/r1, is paused")
	n.call("PATCH", "/connectors/sink/config", object("topics.regex", "r[12]"), 200) // r3 goes on purpose
	n.call("PUT", "/connectors/sink/resume", "", 202)
	of("second").awaitHealth("ok")
	of("sink").awaitHealth("ok")

	gone := kmsg.NewPtrDeleteTopicsRequest()
	gone.TopicNames, gone.Topics = []string{"r2"}, []kmsg.DeleteTopicsRequestTopic{{Topic: new("r2")}}
	if _, err := gone.RequestWith(t.Context(), br.Client()); err != nil {
		t.Fatal(err)
	}
	n.until("/sluice/v1/connectors/sink/notices", `[{"kind":"topic-gone","table":"r2"`)
	n.until("/sluice/v1/connectors/sink/health", `"notices":1`)
	br.Topic("r2", 1)
	n.until("/sluice/v1/connectors/sink/notices", `[]`)
}
