package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
)

// faultyLake makes the writes below some prefixes fail or hang, and also the listings of the saved aggregates of event stores. faults has a
// func() error for each prefix.
func faultyLake(b objstore.Bucket, faults *sync.Map) objstore.Bucket {
	return storetest.Wrap(b).Before(storetest.Write|storetest.List, func(_ context.Context, r storetest.Request) error {
		if r.Is(storetest.List) && !strings.Contains(r.Key, "/aggregates") {
			return nil
		}
		for prefix, fault := range faults.Range {
			if strings.HasPrefix(r.Key, prefix.(string)) {
				return fault.(func() error)()
			}
		}
		return nil
	})
}

// taskKind is a kind of task, in a connector whose name replaces NAME.
type taskKind struct {
	name   string
	class  string // "sink", "gold" or "store"
	task   string // the end of its name
	prefix string // of the keys in the lake that it needs
	table  string // that shows whether it works
	// retries reports that no error of the lake fails it, since it must take commands again as soon as it can.
	retries bool
}

var taskKinds = []taskKind{
	{name: "reader", class: "sink", task: "/p/NAME/0", prefix: "bronze/NAME/", table: "silver/NAME"},
	{name: "silver", class: "sink", task: "/t/silver/NAME", prefix: "silver/NAME/", table: "silver/NAME"},
	{name: "gold", class: "gold", task: "/t/gold/NAME", prefix: "gold/NAME/", table: "gold/NAME"},
	{name: "eventreader", class: "store", task: "/p/events.NAME/1", prefix: "bronze/events.NAME/", table: "silver/NAME.item"},
	{name: "eventtable", class: "store", task: "/t/events/NAME", prefix: "events/NAME/", table: "events/NAME"},
	{name: "readmodel", class: "store", task: "/t/silver/NAME.${table}", prefix: "silver/NAME.item/", table: "silver/NAME.item"},
	{
		name:    "commands",
		class:   "store",
		task:    "/p/events.NAME/0",
		prefix:  "events/NAME/_sluice/aggregates",
		table:   "silver/NAME.item",
		retries: true,
	},
	{
		name:    "outbox",
		class:   "store",
		task:    "/p/NAME.event.item/0",
		prefix:  "events/NAME/_sluice/aggregates",
		table:   "silver/NAME.item",
		retries: true,
	},
}

// shortStall is the time after which a task is stalled in the tests that wait for that. A loaded machine can cause further stalls, so
// these tests only wait for conditions that last.
const shortStall = 2 * time.Second

// healthWith returns the health of a task that meets a fault.
func (k taskKind) healthWith(fault string) string {
	switch {
	case fault == "hanging", fault == "lasting" && k.retries:
		return "stalled"
	case k.name == "outbox": // it waits for the store, which does not answer
		return "stalled"
	case fault == "lasting":
		return "failed"
	}
	return "attention"
}

// TestEveryTaskSaysWhenItStands gives every kind of task a lasting error, a passing error, and a request that never
// returns, whatever its context says. Each must say so, and recover.
func TestEveryTaskSaysWhenItStands(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Client() // the cases share it
	var faults sync.Map
	var log lines
	never := make(chan struct{})
	o := Options{
		Log: slog.NewTextHandler(&log, nil),
		OpenLake: func(ctx context.Context, url string) (objstore.Bucket, error) {
			b, err := stores.Open(ctx, url)
			return faultyLake(b, &faults), err
		},
	}

	o.StallAfter = time.Hour
	neverStalls := startNodeWith(t, o, br.Servers())
	o.StallAfter = shortStall
	stallsSoon := startNodeWith(t, o, br.Servers())
	t.Cleanup(func() { close(never) })

	var all sync.WaitGroup
	for _, kind := range taskKinds {
		for _, fault := range []string{"lasting", "passing", "hanging"} {
			name := kind.name + "_" + fault
			br.Topic(name, 1)
			br.Topic(name+".event.item", 1)
			n := neverStalls
			if kind.healthWith(fault) == "stalled" {
				n = stallsSoon
			}

			all.Go(func() { // not t.Parallel, which would run only as many at a time as there are processors
				t.Run(name, func(t *testing.T) {
					c := faultCase{testNode: &testNode{Node: n.Node, tb: t, lake: n.lake}, broker: br, kind: kind, name: name}
					c.play(fault, &faults, never, &log)
				})
			})
		}
	}

	all.Wait()
}

// faultCase is one kind of task with one fault.
type faultCase struct {
	*testNode
	broker *broker.Broker
	kind   taskKind
	name   string
}

func (c faultCase) named(text string) string { return strings.ReplaceAll(text, "NAME", c.name) }

func (c faultCase) play(fault string, faults *sync.Map, never <-chan struct{}, log *lines) {
	c.feed(1)
	c.create()
	c.awaitRows(1)
	c.awaitHealth("ok")

	prefix := c.named(c.kind.prefix)
	reason := "slow down"
	health := c.kind.healthWith(fault)

	switch fault {
	case "passing":
		faults.Store(prefix, func() error { return errors.New("slow down") })
	case "lasting":
		reason = objstore.ErrPermission.Error()
		faults.Store(prefix, func() error { return objstore.ErrPermission })
	case "hanging":
		reason = "the lake does not answer the request to "
		faults.Store(prefix, func() error {
			<-never
			return context.Canceled
		})
	}

	if c.kind.retries { // the owner of a partition needs the lake when it starts
		c.call("POST", "/connectors/"+c.name+"/restart?includeTasks=true", "", 202)
		c.await("the commands stop", func() bool { return c.task("/p/events.NAME/0").Trace != "" })
	}
	if c.kind.name == "outbox" {
		reason = "" // it does not learn why the store does not answer
	}

	c.feed(2)
	c.await("the task is "+health, func() bool {
		t := c.task(c.kind.task)
		return t.Health == health && strings.Contains(t.Trace, reason)
	})

	c.awaitHealth(health)
	c.until("/metrics", fmt.Sprintf(`sluice_connector_health{connector=%q,health=%q} 1`, c.name, health))
	if health == "stalled" && c.task(c.kind.task).State != "RUNNING" {
		c.tb.Error("the state of Kafka Connect has changed")
	}

	if health == "stalled" { // The observer may report the stall before the task's watchdog does, and only the latter logs the stack.
		c.await("the log has the stack of the task", func() bool {
			return log.lines("stalled: ", "task="+c.name+c.named(c.kind.task)+" ", "sluice.io/sluice/worker") > 0
		})
	}

	faults.Delete(prefix) // a request that hangs still does not return
	if health == "failed" {
		if trace := c.task(c.kind.task).Trace; !strings.Contains(trace, "sluice connector restart "+c.name+" --tasks --failed") {
			c.tb.Errorf("the trace does not say how to go on: %s", trace)
		}
		c.call("POST", "/connectors/"+c.name+"/restart?includeTasks=true&onlyFailed=true", "", 202)
	}

	c.awaitRows(2)
	c.awaitHealth("ok")
}

// lines returns the number of lines that have all texts.
func (l *lines) lines(texts ...string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()

next:
	for line := range strings.Lines(l.b.String()) {
		for _, text := range texts {
			if !strings.Contains(line, text) {
				continue next
			}
		}
		n++
	}

	return n
}

func (c faultCase) create() {
	put := func(name string, config ...string) {
		c.call("PUT", "/connectors/"+name+"/config", object(config...), 201)
	}

	switch c.kind.class {
	case "sink":
		put(c.name, "connector.class", "LakehouseSink", "topics", c.name)
	case "gold":
		put(c.name+"_source", "connector.class", "LakehouseSink", "topics", c.name)
		put(c.name, "connector.class", "LakehouseGold", "gold.query", c.named("SELECT id, count(*) AS n FROM silver.NAME GROUP BY id"))
	case "store":
		put(c.name, "connector.class", "EventStore", "events.partitions", "1", "events.outbox.topics", c.name+`\.event\..*`,
			"events.model", `item: {events: {Made: {set: "{'n': data.n}"}}}`)
	}
}

// feed sends the record that becomes the row with an id.
func (c faultCase) feed(id int) {
	r := broker.Rec(c.name, 0, cdctest.ID(id), cdctest.Event{After: cdctest.ID(id), LSN: id}.String())
	if c.kind.class == "store" {
		r = broker.Rec(c.name+".event.item", 0, fmt.Sprint(id), `{"n":1}`)
		r.Headers = []kgo.RecordHeader{{Key: "id", Value: fmt.Append(nil, "row", id)}, {Key: "eventType", Value: []byte("Made")}}
	}
	c.broker.Put(r)
}

type shownTask struct{ Name, State, Health, Trace string }

func (c faultCase) task(end string) shownTask {
	var tasks []shownTask
	if err := json.Unmarshal([]byte(c.call("GET", "/sluice/v1/connectors/"+c.name+"/tasks", "", 200)), &tasks); err != nil {
		c.tb.Fatal(err)
	}
	for _, t := range tasks {
		if t.Name == c.name+c.named(end) {
			return t
		}
	}

	c.tb.Fatalf("no task %s in %+v", c.named(end), tasks)
	return shownTask{}
}

func (c faultCase) await(what string, holds func() bool) {
	c.tb.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !holds(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.tb.Fatalf("it never holds that %s: %s", what, c.call("GET", "/connectors/"+c.name+"/status", "", 200)+
				c.call("GET", "/sluice/v1/connectors/"+c.name+"/notices", "", 200))
		}
	}
}

func (c faultCase) awaitHealth(want string) {
	c.tb.Helper()
	c.await("the connector is "+want, func() bool {
		return strings.Contains(c.call("GET", "/sluice/v1/connectors/"+c.name+"/health", "", 200), `"health":"`+want+`"`)
	})
}

func (c faultCase) awaitRows(want int) {
	c.tb.Helper()
	c.await(fmt.Sprint("the table has ", want, " rows"), func() bool {
		_, text := c.try("GET", "/sluice/v1/sql?sql="+url.QueryEscape(`SELECT count(*) AS n FROM "`+c.named(c.kind.table)+`"`), "")
		return strings.Contains(text, fmt.Sprintf(`[{"n":%d}]`, want))
	})
}

// TestIdleTasksAreHealthy checks that neither a topic without records nor a long interval looks like a stall.
func TestIdleTasksAreHealthy(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	var log lines
	n := startNodeWith(t, Options{Log: slog.NewTextHandler(&log, nil), StallAfter: shortStall}, br.Servers())
	for _, kind := range []taskKind{taskKinds[0], taskKinds[2], taskKinds[3]} {
		c := faultCase{testNode: n, broker: br, kind: kind, name: kind.name}
		br.Topic(c.name, 2)
		br.Topic(c.name+".event.item", 2)
		c.feed(1)
		c.create()
		c.awaitRows(1)
	}

	br.Topic("empty", 1)
	br.Transaction("aborted", false, broker.Rec("reader", 1, "k", "v"))
	n.call("PUT", "/connectors/empty/config", object("connector.class", "LakehouseSink", "topics", "empty"), 201)
	n.call("PUT", "/connectors/hourly/config", object("connector.class", "LakehouseSink", "topics", "reader", "commit.interval.ms", "3600000",
		"bronze.path", "hourly/bronze", "silver.path", "hourly/silver"), 201)

	// A task that does not report that it is idle stalls again and again. A stall that the load of the machine has caused passes.
	var text string
	healthySince, stalls := time.Now(), 0
	for deadline := time.Now().Add(time.Minute); time.Since(healthySince) < 2*shortStall; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the log has %d stalls; %s", stalls, text)
		}
		text = n.call("GET", "/sluice/v1/connectors", "", 200)
		if logged := log.count("stalled"); logged > stalls || strings.Count(text, `"health":"ok"`) != 6 {
			healthySince, stalls = time.Now(), logged
		}
	}
}

// TestDeadLettersNeedAttention follows a notice through REST: it outlasts a new configuration, and a dismissal ends it
// until there is another letter.
func TestDeadLettersNeedAttention(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("orders", 1)
	n := startNode(t, br.Servers(), nil)
	c := faultCase{testNode: n, broker: br, kind: taskKinds[0], name: "orders"}
	for id := range 10 {
		c.feed(id + 1)
	}

	br.Put(broker.Rec("orders", 0, "", "no JSON"))
	c.create()
	const own = "/sluice/v1/connectors/orders"
	n.until(own+"/notices", `"kind":"dead-letters","table":"orders"`)
	n.call("PATCH", "/connectors/orders/config", object("commit.interval.ms", "100"), 200)
	n.until(own+"/health", `"health":"attention","health_reason":"Records for orders became dead letters`)
	n.until("/metrics", `sluice_connector_notices{connector="orders",kind="dead-letters"} 1`)
	n.call("POST", own+"/notices/dead-letters/dismiss?table=other", "", 404)
	n.call("POST", own+"/notices/dead-letters/dismiss?table=orders", "", 200)
	n.until(own+"/activity", "(dead-letters) was dismissed for orders.")
	c.awaitHealth("ok")
	n.until(own+"/notices?all=true", `"dismissed":true`)
	br.Put(broker.Rec("orders", 0, "", "no JSON either"))
	n.until(own+"/notices", `"count":1,`)
}
