package scenarios

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
)

// This file has the commands that talk to Kafka.

var partitionCounts = map[string]int32{"web": 3, "app": 1}

type partition struct {
	topic  string
	number int32
}

// rotation has the partitions that the events of a table go to in turn. One is there twice, so that their offsets differ.
var rotation = []partition{{"web", 0}, {"app", 0}, {"web", 1}, {"web", 2}, {"web", 1}}

// arrivalTime is enough for a record to become a row.
const arrivalTime = 2500 * time.Millisecond

// event has the members of an event, or the columns of a row.
type event map[string]json.RawMessage

func (f *fixture) produce(args []string) {
	f.putEvents(args)
	pass(arrivalTime)
}

// putEvents produces a number of events for each table. A further argument has members that replace the usual ones.
func (f *fixture) putEvents(args []string) {
	options, args := cutOptions(args)
	partitions := slices.DeleteFunc(slices.Clone(rotation), func(p partition) bool { return !strings.HasPrefix(p.topic, options["topic"]) })
	age := numberIn(options, "days-ago")

	var records []*kgo.Record
	for range expect.Must(strconv.Atoi(args[0])) {
		for _, table := range f.chosenTables(options) {
			key, value := f.nextEvent(table, args[1:])
			to := partitions[len(f.sent[table])%len(partitions)]
			record := broker.Rec(to.topic, to.number, key, value)
			record.Timestamp = time.Now().AddDate(0, 0, -age)
			records = append(records, record)
		}

		if interval := options["every"]; interval != "" {
			f.broker.Put(records...)
			records = nil
			pass(expect.Must(time.ParseDuration(interval)))
		}
	}

	if options["transaction"] != "" {
		producer := f.broker.NewClient(kgo.TransactionalID("app"))
		expect.NoError(f.t, producer.BeginTransaction())
		expect.NoError(f.t, producer.ProduceSync(f.t.Context(), records...).FirstErr())
		expect.NoError(f.t, producer.EndTransaction(f.t.Context(), kgo.TryCommit))
		return
	}
	f.broker.Put(records...)
}

func (f *fixture) chosenTables(options map[string]string) []string {
	if table := options["table"]; table != "" {
		return []string{table}
	}

	tables := f.tables()
	for len(tables) < numberIn(options, "tables") {
		tables = append(tables, fmt.Sprint("more", len(tables)))
	}
	return tables
}

// nextEvent adds an event to f.sent, and returns its record. Simulated time begins on the day in its member at.
func (f *fixture) nextEvent(table string, changes []string) (key, value string) {
	id := len(f.sent[table]) + 1
	usual := fmt.Sprintf(`{"id":%d,"kind":%q,"zip":"01545","email":"user%[1]d@example.org","at":"2000-01-01T00:00:00Z"}`, id, table)

	var e event
	for _, members := range append([]string{usual}, changes...) {
		f.must(json.Unmarshal([]byte(members), &e))
	}
	f.sent[table] = append(f.sent[table], e)

	key = fmt.Sprintf(`{"id":%d}`, id)
	if f.initial["cdc.format"] == "debezium" {
		return key, cdctest.Event{Table: table, After: toJSON(e), LSN: id, TsMs: time.Now().UnixMilli()}.String()
	}
	return key, toJSON(e)
}

// send produces records with exactly these values.
func (f *fixture) send(args []string) {
	options, values := cutOptions(args)
	key := expect.Must(url.PathUnescape(options["key"]))

	for _, value := range values {
		f.broker.Put(broker.Rec(cmp.Or(options["topic"], "web"), 0, key, value))
	}
	pass(arrivalTime)
}

// alterKafka takes a verb, a topic and, for expire, optionally a partition and the first offset that stays. create may take the number
// of partitions.
func (f *fixture) alterKafka(args []string) {
	admin, verb, topic := kadm.NewClient(f.broker.Client()), args[0], args[1]
	switch {
	case verb == "expire" && len(args) > 2:
		number, offset := expect.Must(strconv.Atoi(args[2])), expect.Must(strconv.Atoi(args[3]))
		f.must(f.broker.DeleteRecords(topic, int32(number), int64(offset)))
	case verb == "expire":
		for number, end := range expect.Must(admin.ListEndOffsets(f.ctx, topic))[topic] {
			f.must(f.broker.DeleteRecords(topic, number, end.Offset))
		}
	case verb == "compact":
		expect.Must(admin.AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, topic))
	case verb == "delete":
		expect.Must(admin.DeleteTopic(f.ctx, topic))
	case verb == "create" && len(args) > 2:
		f.broker.Topic(topic, int32(expect.Must(strconv.Atoi(args[2]))))
	case verb == "create":
		f.broker.Topic(topic, partitionCounts[topic])
		f.broker.Forget()
	default:
		f.t.Fatalf("there is no command kafka %s", verb)
	}
}
