package controlplane_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/tableio"
)

// lakehouse is a cluster whose sinks append plain events. They have no running tasks, so the test stores the events itself.
type lakehouse struct {
	*controlplanetest.Pipeline
	t       *testing.T
	lake    objstore.Bucket
	version uint64
}

func newLakehouse(t *testing.T) *lakehouse {
	lake := mem.New("lake")
	return &lakehouse{Pipeline: controlplanetest.NewPipeline(t, lake), t: t, lake: lake}
}

// sink creates or replaces a sink. Its settings are separated by spaces.
func (l *lakehouse) sink(name, settings string, topics ...string) *config.Sink {
	c := controlplanetest.Configured(name, "LakehouseSink cdc.format=append topics.regex="+strings.Join(topics, "|")+" "+settings)
	l.version++
	c.Version = l.version
	cfg := expect.Must(config.Parse(c.Config, l.Answers.Defaults))

	l.Remove(name)
	l.Read[name] = nil
	var tasks []cluster.Task
	for _, topic := range topics {
		id := cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: cfg.SilverTable(topic)}
		tasks = append(tasks, cluster.Task{ID: id, Topics: []string{topic}})
		l.Read[name] = append(l.Read[name], cluster.Topic{Name: topic, Partitions: 1})
	}

	l.Add(c, tasks...)
	return cfg
}

func recordsOf(topic string, events []string) (records []connectors.Record) {
	for i, event := range events {
		records = append(records, connectors.Record{Topic: topic, Offset: int64(i), TimestampMs: 1, Value: []byte(event)})
	}
	return records
}

// append stores the first events of a topic in bronze.
func (l *lakehouse) append(cfg *config.Sink, topic string, events ...string) {
	a := bronze.New(bronze.Options{
		Connector:  cfg.Name,
		Topic:      topic,
		Interval:   time.Hour,
		MaxBytes:   1 << 20,
		Bucket:     l.lake,
		Path:       cfg.BronzeTable(topic),
		Tables:     tableio.NewTables(nil),
		NewDecoder: func() (connectors.Decoder, error) { return sink.Decoder(formats.Default(), cfg.For(topic)) },
	})

	ctx, cancel := context.WithCancel(l.t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()

	p := expect.Must(a.Join(ctx, 0, 1))
	p.Begin(0)
	expect.NoError(l.t, errors.Join(p.Add(ctx, kafka.Batch{Records: recordsOf(topic, events)}), p.Leave(ctx)))
	cancel()
	expect.NoError(l.t, <-ended)
}

// merge stores each event in its silver table, and lists that in the topic's progress if there are several.
func (l *lakehouse) merge(cfg *config.Sink, name string, events ...string) {
	ctx, topic := l.t.Context(), layout.Of(cfg, name)
	feed := cfg.BronzeTable(name)
	if !topic.HasRawRecords() {
		feed = progress.AppendedKey(name, 0)
	}

	for i, record := range recordsOf(name, events) {
		changes := expect.Must(expect.Must(sink.Decoder(formats.Default(), cfg.For(name))).Decode(nil, &record))
		path := topic.TableOf(&changes[0])
		m := expect.Must(silver.Open(ctx, silver.Options{Bucket: l.lake, Path: path, Connector: cfg.Name, Config: cfg.For(name)}))
		expect.Must(m.Merge(ctx, []silver.Batch{{ProgressKey: feed, Version: int64(i + 1), Changes: changes}}))
		expect.NoError(l.t, m.Close(ctx))

		if topic.HasManyTables() {
			mark := tableio.Append{Steps: []tableio.Step{{App: topic.Mark(path), From: -1}}}
			expect.Must(tableio.NewTables(nil).Append(ctx, l.progress(cfg, name), mark))
		}
	}
}

// progress returns the bronze table or the offsets table of a topic, and creates it if necessary.
func (l *lakehouse) progress(cfg *config.Sink, topic string) *delta.Table {
	return expect.Must(tableio.NewTables(nil).OpenOrCreate(l.t.Context(), l.lake, cfg.ProgressTable(topic), bronze.TableOptions(topic)))
}

// startBroker gives the cluster a broker.
func (l *lakehouse) startBroker() *broker.Broker {
	b := broker.Start(l.t)
	properties := kafka.Properties{"bootstrap.servers": b.Servers(), "fetch.max.wait.ms": "5"}
	client := expect.Must(kafka.Dial(l.t.Context(), properties, kafka.Options{}))
	l.t.Cleanup(client.Close)
	l.Answers.Kafka = func(context.Context, map[string]string) (*kafka.Client, error) { return client, nil }
	return b
}

// byKind gives each kind of event a table of its own.
const byKind = "silver.path=silver/${topic}.${table} format.append.table.field=kind "
