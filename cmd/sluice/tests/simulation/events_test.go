package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/ports"
)

const (
	eventsName = "events"
	// The records of clicksTopic are arrays of events, and its table has no key. paymentsTopic has a key, and gets some events twice.
	clicksTopic, paymentsTopic = "clicks", "payments"
	// eventsPerSend is the number of new events that each topic gets at a time.
	eventsPerSend = 2
	sendEvery     = 1300 * time.Millisecond
)

// bronzeTopics are those of the sink eventsName.
var (
	bronzeTopics = []string{clicksTopic, paymentsTopic}
	eventTopics  = []string{clicksTopic, paymentsTopic, viewsTopic}
)

func eventsPath(topic string) string { return "silver/events/" + topic }

// application sends numbered events to topics that a sink appends. Each of them must become exactly one row.
type application struct {
	*simCluster
	producer *kgo.Client
	// choices is separate from the world's generator, so that a seed takes the same steps with and without an application.
	choices *rand.Rand
	// sent is the number of events that Kafka has acknowledged in each topic.
	sent atomic.Int64
	// rebuilding has, for each table that must be replaced, its version before the request.
	rebuilding map[string]int64
}

// withEvents calls steps while an application sends events, and then waits until their tables are complete.
func (c *simCluster) withEvents(seed uint64, steps func(*application)) {
	a := &application{simCluster: c, choices: rand.New(rand.NewPCG(seed, 4)), rebuilding: map[string]int64{}}
	a.producer = c.newProducer()
	defer a.producer.Close()

	for _, topic := range bronzeTopics {
		c.must(c.broker.CreateTopic(topic, 2, nil))
	}
	c.must(c.broker.CreateTopic(viewsTopic, viewsPartitions, nil))

	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	c.running.Go(func() { a.send(ctx, rand.New(rand.NewPCG(seed, 5))) })

	a.createSink()
	a.createViewsSink()
	a.awaitEvents()
	steps(a)
	c.awaitNodes()
	a.awaitEvents()
	a.awaitSorted(1)
}

func (c *simCluster) newProducer() *kgo.Client {
	link := &endpoint{network: c.links, machine: "application"}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			return link.dial(ctx, c.names[address], address)
		}))
	c.must(err)
	return client
}

func (a *application) createSink() {
	path := eventsPath("${topic}")
	if a.variablePath {
		path = eventsPath("${table}")
	}

	a.call("PUT", "/connectors/"+eventsName+"/config", map[string]string{
		"connector.class":     "LakehouseSink",
		"cdc.format":          "append",
		"topics":              strings.Join(bronzeTopics, ","),
		"silver.path":         path,
		"commit.interval.ms":  "4000",
		"format.append.split": "array",
		"silver.partition.by": "day(at)",
		"topic.override." + paymentsTopic + ".silver.keys":  "id",
		"topic.override." + clicksTopic + ".silver.sort.by": sortedBy,
	}, nil)
	a.moreConnectors = append(a.moreConnectors, eventsName)
}

// send produces events until ctx ends.
func (a *application) send(ctx context.Context, r *rand.Rand) {
	event := func(id int64) string { return fmt.Sprintf(`{"id":%d,"at":%q}`, id, eventTime(id)) }
	record := func(topic, value string) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: r.Int32N(2), Value: []byte(value)}
	}

	for sleep(ctx, sendEvery) == nil {
		first := a.sent.Load()
		var clicks []string
		var records []*kgo.Record
		for id := first; id < first+eventsPerSend; id++ {
			clicks = append(clicks, event(id))
			records = append(records, record(paymentsTopic, event(id)), viewRecord(id))
		}

		retried := r.Int64N(first + eventsPerSend)
		records = append(records, record(paymentsTopic, event(retried)), record(clicksTopic, "["+strings.Join(clicks, ",")+"]"))
		if err := a.producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
			if ctx.Err() == nil {
				a.fail("the application cannot send its events: %v", err)
			}
			return
		}

		a.sent.Add(eventsPerSend)
		a.promises.noteSent(eventsPerSend)
	}
}

// readEvents returns the newest version of a topic's table, and its events. It fails the run if one of them has two rows.
func (a *application) readEvents(topic string) (*content, map[string]bool, error) {
	table, err := a.readNewest(eventsPath(topic))
	if err != nil {
		return nil, nil, err
	}

	ids := map[string]bool{}
	for _, r := range table.rows {
		if ids[r["id"]] {
			a.fatal("version %d of %s has event %s twice", table.Version, eventsPath(topic), r["id"])
		}
		ids[r["id"]] = true
	}

	if topic == viewsTopic {
		a.checkViews(table)
	}
	return table, ids, nil
}

// awaitEvents waits until the requested rebuilds are done, the tables have all events that were sent so far, and their sinks are ok.
func (a *application) awaitEvents() {
	for _, topic := range eventTopics {
		a.await(func() error { return a.isRebuilt(topic) })
	}
	sent := max(a.sent.Load(), 1)
	for _, topic := range eventTopics {
		a.await(func() error { return a.hasEvents(topic, sent) })
	}

	for _, sink := range []string{eventsName, viewsTopic} {
		a.await(func() error { return a.isHealthy(sink) })
	}
	for _, topic := range eventTopics {
		a.promises.setJudged(true, eventsPath(topic))
	}
	a.note("the tables have the first %d events", sent)
}

func (a *application) isHealthy(sink string) error {
	var h health
	if err := a.try("GET", "/sluice/v1/connectors/"+sink+"/health", nil, &h); err != nil {
		return err
	}
	if h.Health != "ok" {
		return fmt.Errorf("%s is %s: %s", sink, h.Health, h.Reason)
	}
	return nil
}

// hasEvents returns an error unless a topic's table has the first count events.
func (a *application) hasEvents(topic string, count int64) error {
	table, ids, err := a.readEvents(topic)
	if err != nil {
		return err
	}
	for id := range count {
		if !ids[strconv.FormatInt(id, 10)] {
			return fmt.Errorf("version %d of %s lacks event %d of %d", table.Version, eventsPath(topic), id, count)
		}
	}

	return nil
}

// rebuildEvents requests the rebuild of a topic's table.
func (a *application) rebuildEvents(topic string) {
	a.note("REBUILD (%s)", topic)
	for _, sibling := range eventTopics { // one task may write them all
		a.promises.setJudged(false, eventsPath(sibling))
	}

	table, _, err := a.readEvents(topic) // the rebuild would hide a doubled row
	a.must(err)
	if _, requested := a.rebuilding[topic]; !requested {
		a.rebuilding[topic] = table.Version
	}
	a.call("POST", tableRoute(eventsPath(topic), "rebuild"), nil, nil)
}

// perhapsRebuild rebuilds one of the tables, or none.
func (a *application) perhapsRebuild() {
	if a.choices.IntN(2) == 0 {
		a.rebuildEvents(pick(a.choices, bronzeTopics...))
	}
}

// isRebuilt returns an error while a topic's table waits for its rebuild.
func (a *application) isRebuilt(topic string) error {
	before, requested := a.rebuilding[topic]
	if !requested {
		return nil
	}
	table, _, err := a.readEvents(topic)
	if err != nil {
		return err
	}

	for commit, err := range table.Table().Commits(a.t.Context(), before+1, table.Version) {
		if err != nil {
			return err
		}
		if commit.CommitInfo.Operation == "REBUILD" {
			delete(a.rebuilding, topic)
			return nil
		}
	}

	return fmt.Errorf("%s has not been rebuilt", eventsPath(topic))
}

// eventsOwner returns the machine that merges a topic's table.
func (a *application) eventsOwner(topic string) *machine { return a.ownerIn(eventsName, topic) }

// ownerIn is eventsOwner for any sink.
func (a *application) ownerIn(sink, topic string) (m *machine) {
	a.await(func() error {
		tasks, err := a.assignments(sink)
		i := slices.IndexFunc(tasks, func(t assignment) bool { return t.Table == eventsPath(topic) })
		if i < 0 || tasks[i].Node == "" {
			return fmt.Errorf("%s has no owner among %v (%v)", eventsPath(topic), tasks, err)
		}
		m = a.machine(tasks[i].Node)
		return nil
	})
	return m
}

func TestEventsAreAppendedOnceWhileTheirOwnersFail(t *testing.T) {
	s := clusterSetup{kinds: []kind{plain}, uploadTime: 1100 * time.Millisecond, founders: 3, latency: 2 * time.Millisecond}
	simulateCluster(t, ports.Consecutive(t, clusterPorts), 1, s, func(c *simCluster) {
		c.withEvents(1, func(a *application) {
			for _, topic := range bronzeTopics {
				c.cutOffFor(a.eventsOwner(topic), 13*time.Second) // it goes on writing until its lease ends
				c.awaitNodes()
				a.awaitEvents()
				owner := a.eventsOwner(topic)
				a.rebuildEvents(topic)
				c.wait(time.Second)
				c.kill(owner, 2*time.Second)
				c.awaitNodes()
				a.awaitEvents()
			}
		})
	})
}
