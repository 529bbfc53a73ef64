package node

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/proc"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/tableio"
)

// letterCase is a connector that reads the topic of its name.
type letterCase struct {
	*testNode
	name, own string
	lsn       int
}

func newLetterCase(n *testNode, b *broker.Broker, name string, config ...string) *letterCase {
	b.Topic(name, 1)
	n.call("PUT", "/connectors/"+name+"/config",
		object(append([]string{"connector.class", "LakehouseSink", "topics", name, "commit.interval.ms", "50"}, config...)...), 201)
	return &letterCase{testNode: n, name: name, own: "/sluice/v1/connectors/" + name}
}

// event returns the next change of a row. Its record has a key if keyed is set.
func (c *letterCase) event(op string, id int, v string, keyed bool) *kgo.Record {
	c.lsn += 10
	key := ""
	before := "null"
	after := fmt.Sprintf(`{"id":%d,"v":%q}`, id, v)
	if keyed {
		key = fmt.Sprintf(`{"id":%d}`, id)
	}

	switch op {
	case "d":
		before, after = after, "null"
	case "t":
		after = "null"
	}

	return broker.Rec(c.name, 0, key, cdctest.Event{Op: op, Before: before, After: after, LSN: c.lsn}.String())
}

func (c *letterCase) awaitRows(table, want string) {
	c.tb.Helper()
	c.until("/sluice/v1/sql?sql="+url.QueryEscape(`SELECT v FROM "`+table+`" ORDER BY id`), strings.ReplaceAll(want, "},", "},\n"))
}

// retry retries all open letters, and checks the outcome.
func (c *letterCase) retry(want ...string) {
	c.tb.Helper()
	status, text := c.try("POST", c.own+"/letters/retry", "")
	for i := 0; status == 202 && i < 12; i++ {
		status, text = c.try("POST", c.own+"/letters/retry?id="+strings.Split(text, `"`)[3], "")
	}

	for _, part := range want {
		if status != 200 || !strings.Contains(text, part) {
			c.tb.Fatalf("the retry has %d %s, want %s", status, text, part)
		}
	}
}

// A retry applies letters as late events: newer changes of their rows stay. The count is that of the open letters throughout.
func TestRetryOfDeadLetters(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	for name, table := range map[string]string{"one": "silver/one", "many": "silver/many.t"} {
		c := newLetterCase(n, b, name, "silver.path", strings.Replace(table, ".t", ".${table}", 1))
		b.Put(c.event("c", 1, "a", true), c.event("c", 2, "b", true), c.event("c", 3, "c", true),
			c.event("u", 1, "late", false), c.event("u", 2, "late", false), c.event("u", 3, "late", false), broker.Rec(name, 0, "", "no JSON"),
			c.event("u", 1, "newer", true), c.event("d", 3, "late", true))
		c.awaitRows(table, `[{"v":"newer"},{"v":"b"}]`)
		n.until(c.own+"/letters", `"stage":"apply","reason":"the event has no key`)
		c.retry(`"resolved":0,"refused":4`)

		n.call("PATCH", "/connectors/"+name+"/config", object("silver.keys", "id"), 200)
		n.until(c.own+"/tasks", `"dead_letters":3,"dead_letter_reason":"the event has no key`)
		c.retry(`"resolved":3,"refused":1`)
		c.awaitRows(table, `[{"v":"newer"},{"v":"late"}]`)
		n.until(c.own+"/letters?state=all", `{"open":1,"resolved":3,"dismissed":0,`)
		n.until(c.own+"/health", `"notices":1`)

		n.call("PUT", "/connectors/"+name+"/stop", "", 204)
		stopped := regexp.MustCompile(`"tasks":0,"running":0,"failed":0,"lag":(null|0),"dead_letters":1,`) // The lag is measured a little later.
		proc.Eventually(t, time.Minute, "the stopped sink shows its letter", func() (bool, string) {
			_, text := n.try("GET", "/sluice/v1/connectors", "")
			return stopped.MatchString(text), text
		})

		n.call("POST", c.own+"/letters/retry", "", 400)
		for _, wrong := range []string{"topics=" + name, "topic=other", "record=" + name + "/0@0", "record=6", "state=closed"} {
			n.call("POST", c.own+"/letters/dismiss?"+wrong, "", 400)
		}

		if text := n.call("POST", c.own+"/letters/dismiss?record="+name+"/0@6", "", 200); text != `{"dismissed":1}` {
			t.Error(text)
		}
		n.until(c.own+"/activity", "Dead letters were dismissed.")
		n.call("PUT", "/connectors/"+name+"/resume", "", 202)
		n.until(c.own+"/health", `"health":"ok"`)
		n.until(c.own+"/letters", `{"open":0,"resolved":3,"dismissed":1,"groups":[]`)
	}
}

// What cannot be applied late is left to a rebuild, which resolves it. A rebuild that refuses it again opens it again.
func TestRebuildResolvesDeadLetters(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	c := newLetterCase(n, b, "t", "silver.truncate.mode", "dead-letter")
	b.Put(c.event("c", 1, "a", true), c.event("t", 0, "", false), c.event("c", 2, "b", true))
	c.awaitRows("silver/t", `[{"v":"a"},{"v":"b"}]`)
	n.call("PATCH", "/connectors/t/config", `{"silver.truncate.mode": null}`, 200)
	c.retry(`"resolved":0`, `"count":1,"why":"a truncate`, "sluice table rebuild file://"+n.lake+"/silver/t --connector t --yes")
	n.call("POST", c.own+"/rebuild?table=silver/t", "", 202)
	c.awaitRows("silver/t", `[{"v":"b"}]`)
	n.until(c.own+"/letters", `{"open":0,"resolved":1,`)
	n.until(c.own+"/health", `"health":"ok"`)

	n.call("PATCH", "/connectors/t/config", object("silver.truncate.mode", "dead-letter"), 200)
	n.call("POST", c.own+"/rebuild?table=silver/t", "", 202)
	n.until(c.own+"/letters", `{"open":1,"resolved":0,`)
	n.until(c.own+"/health", `"health":"attention"`)
}

// With errors.tolerance=none the task stops at its letter. Once it gets past it, the letter is resolved without a retry.
func TestLetterThatStoppedItsTaskIsResolved(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	c := newLetterCase(n, b, "t", "errors.tolerance", "none")
	b.Put(c.event("c", 1, "a", true))
	c.awaitRows("silver/t", `[{"v":"a"}]`)
	b.Put(c.event("u", 1, "b", false))
	n.until("/connectors/t/status", "FAILED")
	n.call("PATCH", "/connectors/t/config", object("silver.keys", "id"), 200)
	n.until(c.own+"/letters", `{"open":0,"resolved":1,`)
	n.until(c.own+"/health", `"health":"ok"`)
}

// Letters without a state and without a notice, as earlier releases left them, are open.
func TestEarlierLettersAreOpen(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	lake, err := stores.Open(t.Context(), n.lake)
	if err != nil {
		t.Fatal(err)
	}
	defer lake.Close()

	box := deadletter.New(deadletter.Options{Connector: "t", Bucket: lake, Tables: tableio.NewTables(nil)})
	if err := box.Write(t.Context(), []connectors.DeadLetter{{
		Record:    &connectors.Record{Topic: "t", Offset: 7},
		Connector: "t",
		Stage:     connectors.StageDecode,
		Reason:    "unreadable",
	}}, nil); err != nil {
		t.Fatal(err)
	}

	c := newLetterCase(n, b, "t")
	n.until(c.own+"/notices", "sluice connector letters t --topic t --retry")
	n.until("/sluice/v1/connectors", `"dead_letters":1,"dead_letter_reason":"unreadable"`)
	n.until(c.own+"/tasks", `"kind":"table"`)
	c.retry(`"missing":1`)
}

// The deletes arrive while db.us has only dead letters, and so does not exist.
func TestRetryRestoresNoRowThatWasDeletedWithoutARoute(t *testing.T) {
	t.Parallel()
	lsn := 0
	event := func(op string, id int, region string) string {
		lsn += 10
		e := cdctest.Event{Op: op, After: fmt.Sprintf(`{"id":%d,"region":%q}`, id, region), LSN: lsn}
		if op == "d" {
			e.Before, e.After = e.After, ""
		}
		return idKey(id) + "|" + e.String()
	}

	_, n := icebergExample{
		name: "ord",
		props: ".tables=db.eu,db.us .tables.route-field=region .table.db.eu.route-regex=eu .table.db.us.route-regex=us " +
			".table.db.eu.id-columns=id .table.db.us.id-columns=idd errors.tolerance=all" + icebergTransform + "DebeziumTransform",
		records: []string{
			event("c", 1, "us"), idKey(1) + "|",
			event("c", 2, "us"), event("d", 2, ""),
			event("c", 3, "us"), event("d", 3, ""), idKey(3) + "|", event("c", 3, "eu"),
			event("c", 4, "us"), event("c", 4, "eu"), event("d", 4, "eu"), idKey(4) + "|", // This tombstone is only for db.eu.
			event("c", 5, "us"), idKey(5) + "|", event("c", 5, "us"),
			event("c", 6, "us"), event("d", 6, ""), event("c", 6, "us"),
			event("c", 7, "eu"),
		},
	}.startAlone(t)
	n.awaitSelected(t, "ord/db.eu", selectedIDs("[[3],[7]]"))

	c := &letterCase{testNode: n, own: "/sluice/v1/connectors/ord"}
	n.until(c.own+"/letters", `{"open":8,`)
	n.call("PATCH", "/connectors/ord/config", object("iceberg.table.db.us.id-columns", "id"), 200)
	c.retry(`"resolved":8`)
	n.awaitSelected(t, "ord/db.us", selectedIDs("[[4],[5],[6]]"))
	n.awaitSelected(t, "ord/db.eu", selectedIDs("[[3],[7]]"))
	n.until(c.own+"/letters", `{"open":0,`)
}

func TestRetryRestoresNoRowWhoseTombstonePrecededTheFirstRow(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	n := startNode(t, b.Servers(), nil)
	c := newLetterCase(n, b, "t", "silver.filter", "int(after.v) > 0", "silver.rebuild.automatic", "false") // It could overtake the retry.
	b.Put(c.event("c", 1, "a", true), c.event("c", 2, "b", true), broker.Rec("t", 0, idKey(1), ""), c.event("c", 3, "3", true))
	c.awaitRows("silver/t", `[{"v":"3"}]`)
	n.until(c.own+"/letters", `{"open":2,`)

	n.call("PATCH", "/connectors/t/config?reveal=true", `{"silver.filter": null}`, 200)
	c.retry(`"resolved":2`)
	c.awaitRows("silver/t", `[{"v":"b"},{"v":"3"}]`)
}
