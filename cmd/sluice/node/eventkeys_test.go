package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/cmd/sluice/cli/restorenote"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/proc"
)

// copyOfTopic returns the records of a topic with one partition.
func copyOfTopic(t *testing.T, b *broker.Broker, topic string) (records []*kgo.Record) {
	client := expect.Must(kgo.NewClient(kgo.SeedBrokers(b.ListenAddrs()...), kgo.ConsumeTopics(topic)))
	defer client.Close()

	end, _ := expect.Must(kadm.NewClient(client).ListEndOffsets(t.Context(), topic)).Lookup(topic, 0)
	for int64(len(records)) < end.Offset {
		for r := range client.PollFetches(t.Context()).RecordsAll() {
			records = append(records, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value})
		}
	}
	return records
}

func TestARestoreWithoutKeysAffectsOnlyTheirAggregates(t *testing.T) {
	t.Parallel()
	b, lake := broker.Start(t), t.TempDir()
	n := startNode(t, b.Servers(), nil, "lake.url", "file://"+lake)
	put := func(more string, status int) {
		n.call("PUT", "/connectors/crm/config", object("connector.class", "EventStore", "events.partitions", "2", "events.route", "'one'",
			"events.personal.secret", strings.Repeat("k", 32), "events.model",
			`{person: {personal: [name], events: {Named: {set: "{'name': data.name`+more+`}"}}}, item: {events: {Made: }}}`), status)
	}

	name := func(id string, status int) string {
		return n.post("crm/person/"+id+"/events", fmt.Sprintf(`{"event_type": "Named", "event_data": {"name": %q}}`, id), status)
	}

	put("", 201)
	first := n.post("crm/item/1/events", `{"event_type": "Made"}`, 200)
	name("Ana", 200)
	name("Bo", 200)
	keys := copyOfTopic(t, b, "events.crm.keys")
	name("Di", 200) // No backup has this key.
	n.call("DELETE", "/sluice/v1/events/crm/person/Bo/personal", "", 200)
	n.until("/rest/v1/crm.person?select=version", `"version":2`)
	n.until("/rest/v1/crm.item?select=version", `"version":1`)
	n.until("/rest/v1/crm.person?select=name", `"name":"Di"`)
	proc.Eventually(t, time.Minute, "the warning of a backup", func() (bool, string) {
		text := fmt.Sprint(restorenote.MissingKeys(t.Context(), expect.Must(file.Open(lake))))
		return strings.Contains(text, "events.crm.keys"), text
	})

	n.call("PUT", "/connectors/crm/stop", "", 204)
	n.until("/connectors/crm/status", `"tasks":[]`)
	expect.Must(kadm.NewClient(b.Client()).DeleteTopics(t.Context(), "events.crm", "events.crm.keys"))
	b.Forget()
	proc.Eventually(t, time.Minute, "the restore", func() (bool, string) {
		status, text := n.try("POST", "/sluice/v1/connectors/crm/events/restore?replace=true", "")
		return status == 200 && strings.Contains(text, "The lake has no copy of the keys"), text
	})
	n.call("PUT", "/connectors/crm/resume", "", 202)

	// The first owner may still have had the keys in memory.
	n.until("/sluice/v1/events/crm/item/1", `"version":1`)
	n.call("POST", "/connectors/crm/restart?includeTasks=true", "", 202)
	n.until("/sluice/v1/events/crm/person/Ana", "no longer has key")

	n.post("crm/item/1/events", `{"event_type": "Made"}`, 200)
	name("Cy", 200)
	name("Ana", 503)
	n.call("GET", "/sluice/v1/events/crm/person/Ana", "", 503)
	n.until("/sluice/v1/events/crm/person/Bo", `"name":null`)
	proc.Eventually(t, time.Minute, "the new row, or the reason why the tables wait", func() (bool, string) {
		text := n.call("GET", "/rest/v1/crm.item?select=version", "", 200) + n.call("GET", "/connectors/crm/status", "", 200)
		return strings.HasPrefix(text, `[{"version":2}]`) || strings.Contains(text, "no longer has key"), text
	})

	lines, _, _ := n.listen("after=" + first)
	expect.Equal(t, lines.Scan(), true)
	expect.Contains(t, lines.Text(), "error: the event at", "no longer has key")
	expect.Equal(t, lines.Scan(), false)
	expect.Error(t, lines.Err(), "unexpected EOF")

	put(", 'n': version", 200)
	n.until("/connectors/crm/status", "no longer has key")
	b.Put(keys...)
	n.until("/sluice/v1/events/crm/person/Di", "`sluice events erase` if no backup has the key")
	n.call("DELETE", "/sluice/v1/events/crm/person/Di/personal", "", 200)
	n.until("/rest/v1/crm.item?select=version", `"version":2`)
	n.until("/sluice/v1/events/crm/person/Ana", `"name":"Ana"`)

	for id, want := range map[string]string{"Ana": `"Ana"`, "Bo": "null", "Cy": `"Cy"`} {
		n.until("/rest/v1/crm.person?select=name,n&aggregate_id=eq."+id, `{"name":`+want+`,"n":1}`)
	}
	n.until("/rest/v1/crm.person?select=name,version&aggregate_id=eq.Di", `{"name":null,"version":2}`)
	expect.Equal(t, strings.Count(n.call("GET", "/sluice/v1/events/crm/events", "", 200), "\n"), 8)
	n.until("/sluice/v1/sql?sql=SELECT+count(*)+AS+n+FROM+events.crm", `{"n":8}`)
}

func TestAStoreWithoutItsKeysNeedsAttention(t *testing.T) {
	t.Parallel()
	const health, notices = "/sluice/v1/connectors/crm/health", "/sluice/v1/connectors/crm/notices"
	h := newHosts(t, "n1")
	n := h.start("n1")
	n.call("PUT", "/connectors/crm/config", object("connector.class", "EventStore", "events.partitions", "2", "events.route", "'one'",
		"events.personal.secret", strings.Repeat("k", 32), "events.model", `{person: {personal: [name], events: {Named: }}}`), 201)
	name := func(id string) {
		n.post("crm/person/"+id+"/events", `{"event_type": "Named", "event_data": {"name": "x"}}`, 200)
	}
	loseKeys := func() {
		expect.Must(kadm.NewClient(h.broker.Client()).DeleteTopics(t.Context(), "events.crm.keys"))
		h.broker.Forget()
	}

	name("Ana")
	backup := copyOfTopic(t, h.broker, "events.crm.keys")
	name("Di")
	n.until("/rest/v1/crm.person?select=aggregate_id", "Di")
	n.until(health, `"health":"ok"`)

	// No request meets the loss.
	h.stops["n1"]()
	loseKeys()
	n = h.start("n1")
	n.until(notices, "event-keys-missing")
	expect.Equal(t, strings.Contains(n.call("GET", health, "", 200), `"health":"ok"`), false)

	// Another process has missed no key, and must still end the notice.
	h.broker.Put(backup...)
	n.call("DELETE", "/sluice/v1/events/crm/person/Di/personal", "", 200)
	n = h.start("n1")
	n.until(health, `"health":"ok"`)

	// The running node still has the keys in memory.
	loseKeys()
	n.until(notices, "event-keys-missing")
}
