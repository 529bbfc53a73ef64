package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/eventstore"
)

func init() { eventstore.RestoreSpan, eventstore.WindowRecords = 0, 3 } // each call writes three records

// idleCluster has no tasks.
type idleCluster struct{ class.Cluster }

func (idleCluster) Status(string) (cluster.ConnectorStatus, error) {
	return cluster.ConnectorStatus{}, nil
}

// A restore gives each event its former offset, also those that only the old topic has, however often it is interrupted or disturbed.
func TestRestoreInSteps(t *testing.T) {
	for name, gone := range map[string]string{"from both tables": "nothing/", "from the event table": "bronze/events.crm/"} {
		t.Run(name, func(t *testing.T) {
			const topic = "events.crm"
			ctx, w := t.Context(), newWorld(t, mem.New("lake"))
			w.b.Topic(topic, 1)
			w.b.Put(&kgo.Record{Topic: topic}, fact(t, 0, 1, "C1", 1, "Made", `{"n":"5"}`), fact(t, 0, 9, "C1", 2, "Void", `{}`),
				&kgo.Record{Topic: topic, Key: []byte("a"), Value: []byte("stranger")}, fact(t, 0, 4, "C1", 2, "Moved", `{"to":{"x":[1]}}`),
				fact(t, 0, 5, "C2", 1, "Made", `{}`))
			c := cluster.Connector{
				Name:    "crm",
				Version: 1,
				Target:  cluster.TargetRunning,
				Config:  map[string]string{"connector.class": "EventStore", "lake.url": "mem://lake", "events.partitions": "1"},
			}

			run := func(epoch uint64, events int64) {
				w.c.set(func() {
					w.c.conns, w.c.mine = []cluster.Connector{c}, own(epoch,
						cluster.Task{ID: cluster.TaskID{Connector: "crm", Kind: cluster.PartitionTask, Topic: topic, Group: 1}},
						cluster.Task{ID: cluster.TaskID{Connector: "crm", Kind: cluster.TableTask, Table: "events/crm"}, Topics: []string{topic}})
				})
				until(t, "the event table has the events", func() bool { return w.tableRows("events/crm") == events })
				w.c.set(func() { w.c.conns, w.c.mine = nil, nil })
				until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
			}

			w.start()
			run(1, 3)
			w.b.Put(fact(t, 0, 6, "C2", 2, "Late", `{}`))

			client, err := kafka.Dial(ctx, kafka.Properties{"bootstrap.servers": w.b.Servers()}, kafka.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()

			events := func() (out []string) {
				past := client.Past(topic, 0)
				defer past.Close()

				if err := past.Read(ctx, 0, 7, func(records []connectors.Record) error {
					for i := range records {
						if _, standing, _ := events.Read(&records[i]); standing == events.Valid {
							out = append(out, fmt.Sprint(records[i].Offset, string(records[i].Value)))
						}
					}
					return nil
				}); err != nil {
					t.Fatal(err)
				}

				return out
			}

			want := events()
			var cut kadm.Offsets
			cut.AddOffset(topic, 0, 5, -1)
			if _, err := kadm.NewClient(w.b.Client()).DeleteRecords(ctx, cut); err != nil {
				t.Fatal(err)
			}

			for o, err := range w.lake.List(ctx, gone, "") {
				if err != nil || w.lake.Delete(ctx, o.Key) != nil {
					t.Fatal(err)
				}
			}

			cs := &controlplane.Connectors{
				Defaults: config.Defaults{},
				Cluster:  idleCluster{},
				Lake:     func(context.Context, string) (objstore.Bucket, error) { return w.lake, nil },
				Kafka:    func(context.Context, map[string]string) (*kafka.Client, error) { return client, nil },
			}

			stopped := c
			stopped.Target = cluster.TargetStopped
			if _, err := cs.Restore(ctx, c, true); err == nil || !strings.Contains(err.Error(), "sluice connector stop crm") {
				t.Fatalf("a running store is restored: %v", err)
			}
			if _, err := cs.Restore(ctx, stopped, false); err == nil || !strings.Contains(err.Error(), "--yes") {
				t.Fatalf("a topic with events is deleted without consent: %v", err)
			}

			var written []int64
			for needed := true; needed && len(written) < 9; {
				progress, err := cs.Restore(ctx, stopped, true)
				if err != nil {
					t.Fatal(err)
				}

				needed = progress.(class.Restore).Needed
				written = append(written, progress.(class.Restore).Written)
				if len(written) == 1 {
					if err := client.Produce(ctx, []connectors.Record{{Topic: topic, Value: []byte("stranger")}}); err != nil {
						t.Fatal(err)
					}
				}
			}

			if got := events(); !slices.Equal(got, want) || !slices.Equal(written, []int64{3, 3, 6, 7}) {
				t.Errorf("after the steps %v the topic has\n%q, want\n%q", written, got, want)
			}
			run(2, 4)
		})
	}
}
