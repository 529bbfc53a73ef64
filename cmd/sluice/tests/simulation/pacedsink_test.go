package simulation

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/ports"
)

const (
	// These are the figures of docs/sizing.md.
	defaultCostLimit   = 200_000
	intervalOfOneTable = 2 * time.Second
	longestInterval    = time.Minute
	longestWait        = 75 * time.Second
	// never is the interval of a topic without further records.
	never = 1000 * time.Hour
)

// pacedSink is a cluster on a billed lake, with one sink that has default settings and reads Debezium's topics.
type pacedSink struct {
	*simCluster
	producer *kgo.Client
	topics   []*pacedTopic
	position int

	billMu sync.Mutex
	bill   map[string]int // the writes and listings, by their keys
}

// pacedTopic gets a record for a new key at regular times.
type pacedTopic struct {
	table, column string
	partitions    int
	every         time.Duration
	op            string
	firstKey      int
	// updates adds an update of an earlier row to each new one.
	updates bool
	// event makes the records of a table that shares its topic with others. It is nil for Debezium's topics.
	event func(table string, id int) *kgo.Record

	next   time.Time
	sent   []time.Time
	silver *delta.Table
	shown  int // the number of rows in silver
	// foundAt is when the topic has got its tasks. The time until a new topic is found does not depend on the cost limit.
	foundAt time.Time
}

func (t *pacedTopic) name() string { return "s.p." + t.table }
func (t *pacedTopic) path() string { return "silver/" + t.name() }

func withPacedSink(t *testing.T, seed uint64, nodes int, run func(*pacedSink)) {
	s := clusterSetup{
		kinds:             []kind{plain},
		billed:            true,
		unchecked:         true,
		uploadTime:        70 * time.Millisecond,
		founders:          nodes,
		latency:           2 * time.Millisecond,
		withoutConnectors: true,
	}

	inCluster(t, ports.Consecutive(t, clusterPorts), seed, s, func(c *simCluster) {
		c.stopWriting()
		c.awaitNodes()
		p := &pacedSink{simCluster: c, producer: c.newProducer(), bill: map[string]int{}}
		defer p.producer.Close()

		c.onBilled.Store(new(p.charge))
		c.everyTick = func() {
			c.supervise()
			p.send()
		}
		run(p)
	})
}

func (p *pacedSink) create() {
	p.call("PUT", "/connectors/"+sinkName+"/config", pacedConfig(), nil)
}

// startWithEmptyBill creates the sink, and leaves the requests of its validation out of the bill. Its tasks could start before the answer
// arrives, so it is created stopped.
func (p *pacedSink) startWithEmptyBill() {
	p.call("POST", "/connectors", map[string]any{"name": sinkName, "config": pacedConfig(), "initial_state": "STOPPED"}, nil)
	p.takeBill("")
	p.call("PUT", "/connectors/"+sinkName+"/resume", nil, nil)
}

func pacedConfig() map[string]string {
	return map[string]string{
		"connector.class":                "LakehouseSink",
		"cdc.format":                     "debezium",
		"topics.regex":                   `s\.p\..+`,
		"value.converter.schemas.enable": "false",
	}
}

// addTopics creates topics with different columns. Their names have no numbers, which would make them a series.
func (p *pacedSink) addTopics(prefix string, count int, every time.Duration) (added []*pacedTopic) {
	for i := range count {
		table := fmt.Sprintf("%s_%c%c", prefix, 'a'+i/26, 'a'+i%26)
		topic := &pacedTopic{table: table, column: "of_" + table, partitions: 1 + i%2, every: every, firstKey: 1}
		p.must(p.broker.CreateTopic(topic.name(), int32(topic.partitions), nil))
		added = append(added, topic)
	}
	p.topics = append(p.topics, added...)
	return added
}

func (p *pacedSink) addEmptyTopics(count int) []*pacedTopic {
	added := p.addTopics("empty", count, never)
	for _, topic := range added {
		topic.next = time.Now().Add(never)
	}
	return added
}

// send sends the records that are due.
func (p *pacedSink) send() {
	var records []*kgo.Record
	now := time.Now()
	for _, topic := range p.topics {
		if now.Before(topic.next) {
			continue
		}

		key := topic.firstKey + len(topic.sent)
		records = append(records, p.record(topic, topic.op, key))
		if topic.updates {
			records = append(records, p.record(topic, "u", topic.firstKey+len(topic.sent)/2))
		}

		topic.sent = append(topic.sent, now)
		topic.next = now.Add(topic.every)
	}

	p.must(p.producer.ProduceSync(p.t.Context(), records...).FirstErr())
}

func (p *pacedSink) record(topic *pacedTopic, op string, key int) *kgo.Record {
	if topic.event != nil {
		return topic.event(topic.table, key)
	}

	p.position++
	row := fmt.Sprintf(`{"id":%d,%q:"text %d"}`, key, topic.column, p.position)
	event := cdctest.Event{Op: op, Table: topic.table, After: row, LSN: p.position, TsMs: time.Now().UnixMilli()}
	return &kgo.Record{
		Topic:     topic.name(),
		Partition: int32(key % topic.partitions),
		Key:       []byte(cdctest.ID(key)),
		Value:     []byte(event.String()),
	}
}

// manualInterval returns the commit interval by docs/node-reference.md, where a topic with records in only some commit intervals counts as
// that part of a busy one.
func (p *pacedSink) manualInterval() time.Duration {
	interval := intervalOfOneTable
	for range 100 {
		busy := 0.0
		for _, topic := range p.topics {
			busy += min(1, float64(interval)/float64(topic.every))
		}
		interval = min(time.Duration(max(busy, 1)*float64(intervalOfOneTable)), longestInterval)
	}
	return interval.Round(time.Second)
}

// keepPace lets time pass, and fails if a record waits for more than two commit intervals, or much more than a minute.
func (p *pacedSink) keepPace(d time.Duration) {
	p.t.Helper()
	p.waitWithin(d, min(2*p.manualInterval(), longestWait))
}

// waitWithin lets time pass, and fails if a record waits for longer than a limit.
func (p *pacedSink) waitWithin(d, limit time.Duration) {
	p.t.Helper()

	var longest time.Duration
	for end := time.Now().Add(d); time.Now().Before(end); p.wait(tick) {
		p.noteFoundTopics()
		for _, topic := range p.topics {
			wait := p.oldestWait(topic)
			if wait > limit {
				p.fatal("record %d of %s has waited for %v, with a commit interval of %v", topic.shown, topic.name(), wait, p.manualInterval())
			}
			longest = max(longest, wait)
		}
	}

	p.t.Logf("the longest wait in %v was %v, with a commit interval of %v", d, longest, p.manualInterval())
}

// findWithin is the time that the cluster gets to find a new topic.
const findWithin = 35 * time.Second

func (p *pacedSink) noteFoundTopics() {
	missing := map[string]*pacedTopic{}
	for _, topic := range p.topics {
		if topic.foundAt.IsZero() {
			missing[topic.path()] = topic
		}
	}
	if len(missing) == 0 {
		return
	}

	tasks, err := p.assignments(sinkName)
	p.must(err)
	for _, task := range tasks {
		if topic := missing[task.Table]; topic != nil && task.Node != "" {
			topic.foundAt = time.Now()
		}
	}
}

// oldestWait returns the age of the oldest record that silver lacks, or 0.
func (p *pacedSink) oldestWait(topic *pacedTopic) time.Duration {
	if topic.shown < len(topic.sent) {
		topic.shown = p.countRows(topic)
	}

	switch {
	case topic.shown >= len(topic.sent):
		return 0
	case topic.foundAt.IsZero():
		return max(time.Since(topic.sent[0])-findWithin, 0)
	}
	return time.Since(later(topic.sent[topic.shown], topic.foundAt))
}

func (p *pacedSink) countRows(topic *pacedTopic) int {
	var err error
	if topic.silver == nil {
		topic.silver, err = delta.Open(p.t.Context(), p.lake, topic.path())
	} else {
		_, err = topic.silver.Snapshot(p.t.Context())
	}

	if errors.Is(err, delta.ErrNotTable) {
		return 0
	}
	p.must(err)

	rows, _ := topic.silver.Cached().NumRecords()
	return int(rows)
}

func (p *pacedSink) charge(key string) {
	p.billMu.Lock()
	defer p.billMu.Unlock()
	p.bill[key]++
}

// takeBill returns and forgets the writes and listings whose keys contain a text.
func (p *pacedSink) takeBill(text string) (byKey map[string]int, sum int) {
	p.billMu.Lock()
	defer p.billMu.Unlock()

	byKey = maps.Clone(p.bill)
	maps.DeleteFunc(byKey, func(key string, _ int) bool { return !strings.Contains(key, text) })
	for key, count := range byKey {
		sum += count
		delete(p.bill, key)
	}
	return byKey, sum
}
