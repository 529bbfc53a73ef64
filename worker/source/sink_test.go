package source_test

import (
	"context"
	"log/slog"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker"
	"sluice.io/sluice/worker/source"
)

// The package worker imports source, so only an external test can run a sink.
func init() { source.StartSink = startSink }

// owned is a cluster in which one node owns all tasks.
type owned struct {
	cluster.Standalone
	connector cluster.Connector
	tasks     []cluster.Assignment
}

func (o owned) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	return []cluster.Connector{o.connector}, o.tasks, nil
}
func (o owned) Connectors() []cluster.Connector                        { return []cluster.Connector{o.connector} }
func (owned) Report(context.Context, []cluster.TaskStatus) error       { return nil }
func (owned) AddActiveTopics(context.Context, string, ...string) error { return nil }

// kept is a lake that outlasts its users.
type kept struct{ objstore.Bucket }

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

	maps.Copy(props, keys)

	sink, err := config.Parse(props, config.Defaults{})
	must(err)
	o := owned{connector: cluster.Connector{Name: "lake", Config: props, Target: cluster.TargetRunning, Version: 1}}
	for _, task := range []cluster.Task{
		{ID: cluster.TaskID{Connector: "lake", Kind: cluster.PartitionTask, Topic: topic}, Partitions: []int32{0, 1}},
		{ID: cluster.TaskID{Connector: "lake", Kind: cluster.TableTask, Table: sink.SilverTable(topic)}, Topics: []string{topic}},
	} {
		o.tasks = append(o.tasks, cluster.Assignment{Task: task, Node: "n", Epoch: 1})
	}

	open := func(context.Context, string) (objstore.Bucket, error) { return lake, nil }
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
