package dbcheck_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/checks/dbcheck"
	"sluice.io/sluice/worker/sink/partitiontask"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
	"sluice.io/sluice/worker/sink/tabletask"
)

// These tests decide when each change reaches Kafka, so they have a model of the database and of Debezium, in simulated time.
// TestSinkChecksItself in cmd/sluice/tests/e2e has the real ones.

const settings = "topics= topics.regex=s.p.* silver.path=silver/${topic} value.converter.schemas.enable= schema.follow=true " +
	"debezium.connector.class=io.debezium.connector.postgresql.PostgresConnector debezium.topic.prefix=s " +
	"debezium.signal.kafka.topic=signals debezium.notification.sink.topic.name=notifications debezium.database.hostname=127.0.0.1 " +
	"debezium.database.user=reader debezium.database.dbname=d consumer.override.fetch.max.wait.ms=20000 "

// world is a sink that reads the tables a and b, and the table log, which has no key. Each begins with the ids 1 to 4.
type world struct {
	*sinktest.Cluster
	node     *sinktest.Node
	checker  *dbcheck.Checker
	stop     func()
	reporter notice.List
	requests *storetest.Bucket

	mu     sync.Mutex
	tables map[string]*modelTable
	// others has the tables that a survey does not return.
	others map[string]capture.Presence
	// unsent has the events that Debezium has not sent yet.
	unsent []*kgo.Record
	lsn    int
	// isConfirmed lets the slot follow the events that were sent.
	isConfirmed      bool
	hasGTIDs, isDown bool
	isRegistryDown   bool
	readTime         time.Duration
	// beforeRead is called whenever a table is about to be read.
	beforeRead func()
}

// modelTable has the column id, and further ones that all have the same value in a row.
type modelTable struct {
	capture.Observed
	columns []string
	rows    map[int]int
	reads   int
	// special has the columns that have other values.
	special map[string]specialColumn
}

// specialColumn returns the JSON that a row has in the database and in events.
type specialColumn struct {
	kind         capture.Type
	stored, sent func(id int) string
}

func simulate(t *testing.T, more string, test func(*world)) {
	sinktest.Simulate(t, settings+more, func(c *sinktest.Cluster) {
		c.StartBroker()
		w := &world{Cluster: c, node: c.NewNode("n"), requests: storetest.Wrap(c.Lake), tables: map[string]*modelTable{}, isConfirmed: true}
		w.node.Crowd()

		for _, name := range []string{"a", "b", "log"} {
			w.create(name)
			w.consume(name)
			for id := 1; id <= 4; id++ {
				w.write(name, id, 10)
			}
		}

		w.send()
		sinktest.Pass(5 * time.Second)
		w.start()
		sinktest.Pass(30 * time.Second)
		test(w)
	})
}

func (w *world) create(name string) {
	t := &modelTable{columns: []string{"id", "n"}, rows: map[int]int{}}
	t.ID = capture.TableID{Schema: "p", Name: name}
	if name != "log" {
		t.Key = []string{"id"}
	}
	w.edit(func() { w.tables[name] = t })
}

// consume creates the topic of a table, and starts its tasks.
func (w *world) consume(name string) {
	topic := w.Config.Debezium.Topic("p." + name)
	w.Broker.Topic(topic, 2)
	w.node.Start(sinktest.PartitionTask(topic, 0, 1), partitiontask.Run)

	id := cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: w.Config.SilverTable(topic)}
	w.node.Start(cluster.Task{ID: id, Topics: []string{topic}}, func(run *sinktask.TaskRun, cfg *config.Sink) error {
		return tabletask.Run(run, cfg, lifecycle.Supervised)
	})
}

func (w *world) context() context.Context {
	return testhook.With[capture.Opener](w.T.Context(), func(_ context.Context, o *capture.Options) (db capture.Database, err error) {
		w.edit(func() {
			if w.isDown {
				err = errors.New("connection refused: correct database.hostname")
			}
		})
		return database{w: w, options: o}, err
	})
}

func (w *world) start() {
	ctx, cancel := context.WithCancel(w.context())
	client, release, err := w.node.Host.Kafka(ctx, nil)
	w.Must(err)
	w.checker = dbcheck.New(dbcheck.Options{
		Sink:       w.Config,
		Lake:       w.requests,
		Kafka:      client,
		Formats:    formats.Default(),
		NewDecoder: w.newDecoder,
		Notices:    &w.reporter,
		Log:        slog.New(slog.DiscardHandler),
	})

	ended := make(chan error)
	go func() { ended <- w.checker.Run(ctx) }()
	w.stop = sync.OnceFunc(func() {
		cancel()
		expect.Nil(w.T, <-ended)
		release()
	})
	w.T.Cleanup(w.stop)
}

// registryDecoder must wait for a schema before its first record from Kafka, like a decoder of Avro. It is also the error that says so.
type registryDecoder struct {
	connectors.Decoder
	w         *world
	hasSchema bool
}

func (w *world) newDecoder(cfg *config.Sink) (connectors.Decoder, error) {
	d, err := sink.Decoder(formats.Default(), cfg)
	return &registryDecoder{Decoder: d, w: w}, err
}

func (d *registryDecoder) Decode(dst []connectors.Change, r *connectors.Record) ([]connectors.Change, error) {
	if isFromKafka := r.TimestampMs != 0; isFromKafka && !d.hasSchema {
		return dst, d
	}
	return d.Decoder.Decode(dst, r)
}

func (*registryDecoder) Error() string { return "the schema has not been requested yet" }

func (d *registryDecoder) Await(ctx context.Context, say func(string)) error {
	defer say("")

	d.w.edit(func() { d.hasSchema = !d.w.isRegistryDown })
	if !d.hasSchema {
		say("the registry is down")
		<-ctx.Done()
	}
	return ctx.Err()
}

// edit changes the database without events.
func (w *world) edit(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// write changes a row, and queues its event. The value 0 deletes it, and the one that it has sends it as a snapshot does.
func (w *world) write(name string, id, value int) {
	w.mu.Lock()
	defer w.mu.Unlock()

	t := w.tables[name]
	w.lsn++
	event := cdctest.Event{Table: name, LSN: w.lsn, TsMs: time.Now().UnixMilli(), Before: t.image(id)}
	t.rows[id] = value

	switch {
	case value == 0:
		event.Op = "d"
		delete(t.rows, id)
	case event.Before == t.image(id):
		event.Op = "r"
		event.Before = ""
	case event.Before != "":
		event.Op = "u"
	}

	event.After = t.image(id)

	var fields []string
	for _, column := range t.columns {
		fields = append(fields, fmt.Sprintf(`{"type":"int32","optional":true,"field":%q}`, column))
	}
	event.Fields = strings.Join(fields, ",")

	key := ""
	if t.Key != nil {
		key = cdctest.ID(id)
	}
	text := strings.Replace(event.String(), `"lsn"`, fmt.Sprintf(`"gtid":"0-1-%d","lsn"`, w.lsn), 1)
	if w.Config.Format == "debezium-flat" {
		text = strings.Replace(event.After, "}", `,"__source_name":"s"}`, 1)
	}
	w.unsent = append(w.unsent, broker.Rec(w.Config.Debezium.Topic("p."+name), int32(id%2), key, text))
}

func (t *modelTable) image(id int) string {
	if t.rows[id] == 0 {
		return ""
	}

	image := fmt.Sprintf(`{"id":%d`, id)
	for _, column := range t.columns[1:] {
		value := strconv.Itoa(t.rows[id])
		if special, ok := t.special[column]; ok {
			value = special.sent(id)
		}
		image += fmt.Sprintf(",%q:%s", column, value)
	}

	return image + "}"
}

// send lets Debezium catch up.
func (w *world) send() { w.sendSome(1 << 30) }

func (w *world) sendSome(n int) {
	var records []*kgo.Record
	w.edit(func() {
		records = w.unsent[:min(n, len(w.unsent))]
		w.unsent = w.unsent[len(records):]
	})
	w.Broker.Put(records...)
}

// verify compares a table for a user, and calls a function every second meanwhile.
func (w *world) verify(name string, meanwhile func()) capture.Verdict {
	c := expect.Must(w.checker.Verify(w.context(), []string{"p." + name}))
	for !c.Done {
		sinktest.Pass(time.Second)
		meanwhile()
		c = expect.Must(w.checker.Verified(c.ID))
	}
	return c.Verdicts[0]
}

// want checks the open notices, as KIND:TABLE, and the tables that are due for a snapshot.
func (w *world) want(notices, due string) {
	w.T.Helper()

	var kinds, tables []string
	for _, n := range w.reporter.All() {
		kinds = append(kinds, strings.TrimPrefix(n.Kind, "source-table-")+":"+strings.TrimPrefix(n.Table, "s.p."))
	}
	for _, d := range w.checker.Due() {
		tables = append(tables, strings.TrimPrefix(d.Table, "p."))
	}
	expect.Equal(w.T, []string{strings.Join(kinds, " "), strings.Join(tables, " ")}, []string{notices, due}, w.reporter.All())
}

func (w *world) noticeText() string { return fmt.Sprint(w.reporter.All()) }

// takeReads returns how often the rows of a table were read since the last call.
func (w *world) takeReads(name string) (n int) {
	w.edit(func() {
		n = w.tables[name].reads
		w.tables[name].reads = 0
	})
	return n
}

// database has only the methods that a read-only account may call.
type database struct {
	capture.Database
	w       *world
	options *capture.Options
}

func (database) Close()                   {}
func (database) Dialect() capture.Dialect { return capture.Dialect{Connector: "postgresql"} }

func (d database) Find(_ context.Context, id capture.TableID) (presence capture.Presence, _ error) {
	d.w.edit(func() { presence = d.w.others[id.Name] })
	return presence, nil
}

func (database) Changed(_, now string) string {
	if strings.HasPrefix(now, "rewritten") {
		return "it was rewritten"
	}
	return ""
}

func (d database) Survey(context.Context) (all []capture.Observed, _ error) {
	d.w.edit(func() {
		for _, name := range slices.Sorted(maps.Keys(d.w.tables)) {
			t := d.w.tables[name]
			if !d.options.Wants(t.ID) {
				continue
			}

			o := t.Observed
			o.Stamp += fmt.Sprint(t.columns)
			for _, column := range t.columns {
				o.Columns = append(o.Columns, capture.EntryColumn{Name: column})
			}
			all = append(all, o)
		}
	})
	return all, nil
}

func (d database) Now(context.Context) (now capture.Moment, _ error) {
	d.w.edit(func() {
		now = capture.Moment{Micros: time.Now().UnixMicro(), End: uint64(d.w.lsn)}
		if d.w.hasGTIDs {
			now.LastGTID = fmt.Sprint("0-1-", d.w.lsn)
		}
		if d.w.isConfirmed {
			now.Confirmed = uint64(d.w.lsn - len(d.w.unsent))
		}
	})
	return now, nil
}

func (d database) Peek(context.Context, capture.TableID) (capture.Cut, error) { return d, nil }
func (database) Commit() uint64                                               { return 2 }

func (d database) Scan(_ context.Context, _ int, id capture.TableID, _ string) (_ capture.Scan, err error) {
	var hook func()
	d.w.edit(func() { hook = d.w.beforeRead })
	if hook != nil {
		hook()
	}

	s := &scan{w: d.w}
	d.w.edit(func() {
		t := d.w.tables[id.Name]
		var columns []capture.Column
		for _, name := range t.columns {
			column := capture.Column{Name: name, Type: capture.Int32}
			if special, ok := t.special[name]; ok {
				column.Type = special.kind
				column.Nullable = true
			}
			columns = append(columns, column)
		}

		s.special = t.special
		s.rows = maps.Clone(t.rows)
		s.takes = d.w.readTime
		s.shape, err = (&capture.Options{}).NewTable(id, columns, t.Key)
	})
	return s, err
}

type scan struct {
	capture.Scan
	w       *world
	shape   *capture.Table
	rows    map[int]int
	takes   time.Duration
	isRead  bool
	special map[string]specialColumn
}

func (s *scan) Table() *capture.Table { return s.shape }

func (s *scan) Origin() capture.Origin {
	return capture.Origin{Members: fmt.Appendf(nil, `"schema":"p","table":%q`, s.shape.ID.Name)}
}

func (s *scan) Next(context.Context, int) (capture.Range, error) {
	if s.isRead {
		return nil, nil
	}
	s.isRead = true
	return "all", nil
}

func (s *scan) Read(ctx context.Context, _ int, _ capture.Range, each func(*capture.Row) error) error {
	s.w.edit(func() { s.w.tables[s.shape.ID.Name].reads++ })
	select {
	case <-time.After(s.takes):
	case <-ctx.Done():
		return ctx.Err()
	}

	for id, value := range s.rows {
		var row capture.Row
		row.Add(strconv.AppendInt(row.Buf(), int64(id), 10))
		for _, column := range s.shape.Columns[1:] {
			text := strconv.Itoa(value)
			if special, ok := s.special[column.Name]; ok {
				text = special.stored(id)
			}
			row.Add(append(row.Buf(), text...))
		}

		if err := each(&row); err != nil {
			return err
		}
	}

	return nil
}
