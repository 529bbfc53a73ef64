package node_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/node"
	"sluice.io/sluice/internal/testkit/broker"
)

func heartbeat(topic string, age time.Duration) *kgo.Record {
	at := time.Now().Add(-age)
	r := broker.Rec(topic, 0, `{"serverName":"shop"}`, fmt.Sprintf(`{"ts_ms":%d}`, at.UnixMilli()))
	r.Timestamp = at
	return r
}

// Heartbeats count under any name of their topic, unless they are an old recording.
func TestHeartbeatsStop(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{options: node.Options{StallAfter: 2 * time.Second}})
	for topic, age := range map[string]time.Duration{"pulse": 0, "__debezium-heartbeat.old": 48 * time.Hour} {
		s.broker.Topic(topic, 1)
		s.broker.Put(heartbeat(topic, age+2*time.Second), heartbeat(topic, age+time.Second), heartbeat(topic, age))
	}

	s.run(0, "connector", "put", "shop", "--patch", "topics=orders,pulse,__debezium-heartbeat.old")
	s.awaitReportOf("shop", "heartbeats-stopped", s.table, "gold/total")
	s.await("the notice is cleared", func() (bool, string) {
		s.broker.Put(heartbeat("pulse", 0))
		keys := s.Coordinator().Reporter("shop", 0).Keys("heartbeats-stopped")
		return len(keys) == 0, fmt.Sprint(keys)
	})
}

// Changes are missing from several topics at once, so that the test waits only once. Only those without a known reason are reported.
func TestChangesMissingFromKafka(t *testing.T) {
	t.Parallel()
	s := startScene(t, incident{})
	event := func(topic, op, marker string, id int, before, after string) *kgo.Record {
		s.lsn += 10
		row := func(v string) string { return fmt.Sprintf(`{"id":%d,"v":%q}`, id, v) }
		source := fmt.Sprintf(`{"connector":"mysql","name":"db","db":"d","table":%q,"ts_ms":%d,"snapshot":%q,"file":"b.000001","pos":%d}`,
			topic, time.Now().UnixMilli(), marker, s.lsn)
		return broker.Rec(topic, 0, fmt.Sprintf(`{"id":%d}`, id),
			fmt.Sprintf(`{"before":%s,"after":%s,"source":%s,"op":%q}`, row(before), row(after), source, op))
	}

	update := func(topic string, id int, before string) *kgo.Record {
		return event(topic, "u", "false", id, before, "new")
	}
	awaitRow := func(topic string, id int) {
		s.Until("/sluice/v1/sql?sql="+url.QueryEscape("SELECT id FROM silver."+topic), fmt.Sprintf(`{"id":%d}`, id))
	}
	s.must(s.broker.CreateTopic("compacted", 1, map[string]string{"cleanup.policy": "compact"}))

	for _, topic := range []string{"erased", "letter", "latest", "gap", "added", "skipped"} {
		s.broker.Topic(topic, 1)
		s.broker.Put(event(topic, "c", "false", 1, "", "old"), event(topic, "c", "false", 2, "", "old"))
	}

	s.must(s.broker.DeleteRecords("gap", 0, 1))
	s.broker.Put(broker.Rec("letter", 0, `{"id":3}`, "no event"), broker.Rec("added", 0, `{"id":4}`, "no event"))
	s.run(0, "connector", "create", "db", "topics=erased", "commit.interval.ms=50")
	awaitRow("erased", 2)
	s.run(0, "table", "erase", "silver/erased", "--key", "id=1", "--yes") // before the others exist, which look like it under another name
	s.run(0, "connector", "put", "db", "--patch", "topics=compacted,erased,letter,gap,added,skipped")
	s.run(0, "connector", "create", "late", "topics=latest", "commit.interval.ms=50", "consumer.override.auto.offset.reset=latest")
	s.Until("/sluice/v1/connectors/db/notices", "bronze-gap")
	s.run(0, "connector", "notices", "db", "--dismiss", "bronze-gap", "--table", "gap")

	for topic, id := range map[string]int{"compacted": 1, "erased": 1, "letter": 3, "latest": 1, "gap": 1} {
		s.await("the update of "+topic+" is merged", func() (bool, string) {
			s.broker.Put(update(topic, id, "new"))
			_, text := s.Try("GET", "/sluice/v1/sql?sql="+url.QueryEscape("SELECT v FROM silver."+topic), "")
			return strings.Contains(text, `"new"`), text
		})
	}

	s.broker.Put(update("added", 3, "old"), update("skipped", 1, "old"), update("skipped", 2, "lost"))

	awaitNotices := func(want ...string) {
		s.await(fmt.Sprint("the incomplete tables are ", want), func() (bool, string) {
			var got []string
			for _, connector := range []string{"db", "late"} {
				for _, k := range s.Coordinator().Reporter(connector, 0).Keys("source-table-incomplete") {
					got = append(got, k.Table)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, want), fmt.Sprint(got)
		})
	}

	awaitNotices("silver/added", "silver/skipped")
	s.broker.Put(event("added", "r", "last", 1, "", "read"), event("skipped", "r", "last", 1, "", "read"))
	awaitNotices()
}
