package source_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/clusterport"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/internal/source"
)

// The package worker imports source, so only an external test can run a sink.
func init() { source.StartSink = startSink }

// owned is a cluster in which one node owns all tasks.
type owned struct {
	clusterport.Standalone
	connector ownership.Connector
	tasks     []ownership.Assignment
}

func (o owned) Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{}) {
	return []ownership.Connector{o.connector}, o.tasks, nil
}
func (o owned) Connectors() []ownership.Connector                      { return []ownership.Connector{o.connector} }
func (owned) Report(context.Context, []ownership.TaskStatus) error     { return nil }
func (owned) AddActiveTopics(context.Context, string, ...string) error { return nil }

// kept is a lake that outlasts its users.
type kept struct{ store.Bucket }

func (kept) Close() error { return nil }

func startSink(t *testing.T, servers, topic string, keys map[string]string) source.Silver {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	lake := kept{mem.New("lake")}
	props := map[string]string{
		"name":               "lake",
		"connector.class":    "LakehouseSink",
		"topics":             topic,
		"lake.url":           "mem://lake",
		"commit.interval.ms": "20",
		"cdc.format":         "debezium",
	}

	for k, v := range keys {
		props[k] = v
	}

	sink, err := config.Parse(props, config.Defaults{})
	must(err)
	o := owned{connector: ownership.Connector{Name: "lake", Config: props, Target: ownership.TargetRunning, Version: 1}}
	for _, task := range []ownership.Task{
		{ID: ownership.TaskID{Connector: "lake", Kind: ownership.PartitionTask, Topic: topic}, Partitions: []int32{0, 1}},
		{ID: ownership.TaskID{Connector: "lake", Kind: ownership.TableTask, Table: sink.SilverTable(topic)}, Topics: []string{topic}},
	} {
		o.tasks = append(o.tasks, ownership.Assignment{Task: task, Node: "n", Epoch: 1})
	}

	open := func(context.Context, string) (store.Bucket, error) { return lake, nil }
	rt, err := worker.New(worker.Options{
		Node:        "n",
		Ownership:   o,
		Kafka:       kafka.Properties{"bootstrap.servers": servers},
		Formats:     formats.Default(),
		OpenLake:    open,
		DataDir:     t.TempDir(),
		MemoryLimit: 64 << 20,
		Registerer:  prometheus.NewRegistry(),
		Logger:      slog.New(slog.DiscardHandler),
	})

	must(err)
	done := make(chan error, 1)
	go func() { done <- rt.Run(t.Context()) }()
	t.Cleanup(func() { must(<-done) })
	chain, err := sink.Chain()
	must(err)
	decoder, err := formats.Default().New(sink.Format, cdc.OptionsOf(sink))
	must(err)
	return source.Silver{Sink: sink, Lake: lake, Decoder: smt.Wrap(decoder, chain)}
}
