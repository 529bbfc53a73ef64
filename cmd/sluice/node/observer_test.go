package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/broker"
)

func TestLagOfASinkThatDoesNotRun(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Client() // the cases share it

	shared := startNodeWith(t, Options{StallAfter: shortStall}, br.Servers())
	for _, state := range []string{"pause", "stop", "fail"} {
		t.Run(state, func(t *testing.T) {
			br.Topic(state, 1)
			c := faultCase{testNode: &testNode{Node: shared.Node, tb: t, lake: shared.lake}, broker: br, kind: taskKinds[0], name: state}
			c.feed(1)
			config := object("connector.class", "LakehouseSink", "topics", state, "errors.tolerance", "none")
			c.call("PUT", "/connectors/"+state+"/config", config, 201)
			c.awaitRows(1)
			waiting := 5

			if state == "fail" {
				br.Put(broker.Rec(state, 0, "", "not JSON"))
				waiting++
				c.awaitHealth("failed")
			} else {
				c.try("PUT", "/connectors/"+state+"/"+state, "")
				c.await("the runs end", func() bool { return len(c.worker.Progress().Runs) == 0 })
			}

			for id := range 5 {
				c.feed(2 + id)
			}
			c.until("/sluice/v1/connectors", fmt.Sprintf(`"lag":%d,`, waiting))
			if state != "stop" {
				c.until("/metrics", fmt.Sprintf(`sluice_silver_lag_records{connector=%q,table="silver/%[1]s"} %d`, state, waiting))
			}
			c.call("DELETE", "/connectors/"+state, "", 204)
		})
	}
}

func TestTheTablesOfAnEventStoreAreObserved(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("crm.event.item", 1)
	n := startNodeWith(t, Options{StallAfter: shortStall}, br.Servers())
	c := faultCase{testNode: n, broker: br, kind: taskKind{class: "store", table: "events/NAME"}, name: "crm"}
	c.feed(1)
	c.create()
	c.awaitRows(1)
	c.await("every table has reached the last version of bronze", func() bool {
		report, tables := n.worker.Progress(), 0
		for _, versions := range report.Versions {
			for _, run := range report.Runs {
				if reached, ok := run.Reached["bronze/events.crm"]; ok && reached == versions["bronze/events.crm"] {
					tables++
				}
			}
		}
		return tables == 2
	})
	c.awaitHealth("ok")

	c.call("PUT", "/connectors/crm/pause", "", 202)
	c.await("the runs end", func() bool { return len(n.worker.Progress().Runs) == 0 })
	c.await("the lag of bronze, the event table and the read models is 0", func() bool {
		return strings.Count(c.call("GET", "/sluice/v1/connectors/crm/tasks", "", 200), `"lag":0`) == 3
	})
}

// The task believes that it has read everything, but the broker tells the observer of more records.
func TestAStallThatTheTaskDoesNotSeeShowsEverywhere(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("orders", 1)
	c := faultCase{testNode: startNodeWith(t, Options{StallAfter: shortStall}, br.Servers()), broker: br, kind: taskKinds[0], name: "orders"}
	c.feed(1)
	c.call("PUT", "/connectors/orders/config", object("connector.class", "LakehouseSink", "topics", "orders", "commit.interval.ms", "50"), 201)
	c.awaitRows(1)
	br.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		br.KeepControl()
		if req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp != -1 { // it does not ask for the end
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: 3}}}}
		return resp, nil, true
	})

	for path, want := range map[string]string{
		"/sluice/v1/connectors/orders/health": `"health":"stalled"`,
		"/sluice/v1/connectors/orders/tasks":  `records are waiting, but the task on node n1 does not process its input`,
		"/sluice/v1/connectors":               `"lag":2,`,
		"/sluice/v1/tables/silver%2Forders":   `"health":"stalled"`,
		"/connectors/orders/status":           cluster.TraceStalled,
		"/metrics":                            `sluice_connector_health{connector="orders",health="stalled"} 1`,
	} {
		c.until(path, want)
	}

	c.feed(2)
	c.feed(3)
	c.awaitHealth("ok")
}
