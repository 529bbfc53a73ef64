package eventstore

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/tableio"
)

func TestOnlyItsOwnReadModelsAreRebuilt(t *testing.T) {
	model, err := eventmodel.Parse([]byte("customer:\n  events:\n    Made: {set: \"{'name': data.name}\"}\n"))
	if err != nil {
		t.Fatal(err)
	}

	const path = "silver/crm.customer"
	keys := map[string]string{"sluice.keys": "[]"}
	for name, c := range map[string]struct {
		app, column string
		props       map[string]string
		ours        bool
	}{
		"another program":         {"job", "aggregate_id", nil, false},
		"a sink":                  {"sluice/old/bronze/x", "aggregate_id", keys, false},
		"a sink of the same name": {"sluice/crm/bronze/x", "id", keys, false},
		"the store":               {"sluice/crm/bronze/events.crm", "aggregate_id", keys, true},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			lake := mem.New("lake")
			tables := tableio.NewTables(nil)
			table, err := tables.OpenOrCreate(ctx, lake, path, delta.CreateOptions{
				Configuration: c.props,
				Schema:        schema.Schema{Fields: []schema.Field{{Name: c.column, Type: schema.Of(schema.String), Nullable: true}}},
			})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := tables.Append(ctx, table, tableio.Append{Steps: []tableio.Step{{App: c.app, From: -1, To: 1}}}); err != nil {
				t.Fatal(err)
			}

			s, cfg := &config.EventStore{Name: "crm", Model: model}, &config.Sink{SilverPath: "silver/${connector}.${table}"}
			err = renewReadModels(ctx, &class.Task{Log: slog.New(slog.DiscardHandler)}, s, cfg, lake)
			if c.ours != (err == nil) || (err != nil && (tableio.Transient(err) || !strings.Contains(err.Error(), "not a read model"))) {
				t.Fatalf("error: %v", err)
			}
			folder, _ := admin.Anew(ctx, lake, path)
			if _, err := lake.Get(ctx, path+"/"+ModelObject); c.ours != (folder != "") || c.ours == errors.Is(err, objstore.ErrNotFound) {
				t.Fatalf("rebuild in %q; the mark: %v", folder, err)
			}
		})
	}
}

func TestValidationTellsUnreadTablesFromAbsentOnes(t *testing.T) {
	props := map[string]string{
		"name":            "crm",
		"connector.class": config.EventStoreClass,
		"events.model":    "customer:\n  events:\n    Made: {set: \"{'name': data.name}\"}\n",
	}
	c := &connector{EventStore: expect.Must(config.ParseEventStore(props, config.Defaults{LakeURL: "file:///lake"}))}
	lake := storetest.Wrap(mem.New("lake"))
	n := class.Node{Lake: func(context.Context, string) (objstore.Bucket, error) { return lake, nil }}

	taken, unread := c.checkTables(t.Context(), n)
	expect.Equal(t, len(taken)+len(unread), 0)

	lake.Fail(storetest.Any, "", objstore.ErrPermission)
	taken, unread = c.checkTables(t.Context(), n)
	expect.Equal(t, len(taken), 0)
	expect.Contains(t, strings.Join(unread, " "), c.Path+" silver/crm.customer")
}

type emptyCluster struct{ class.Cluster }

func (emptyCluster) Connector(string) (cluster.Connector, error) {
	return cluster.Connector{}, errors.New("no such connector")
}

func TestSlowTablesLeaveTheBrokerItsTime(t *testing.T) {
	ctx, expire := context.WithTimeout(t.Context(), time.Minute)
	defer expire()

	props := map[string]string{"name": "crm", "connector.class": config.EventStoreClass, "events.model": "a: {events: {B: }}"}
	c := &connector{EventStore: expect.Must(config.ParseEventStore(props, config.Defaults{LakeURL: "file:///lake"}))}
	problems := c.Check(ctx, class.Node{
		Cluster: emptyCluster{},
		Lake: func(ctx context.Context, _ string) (objstore.Bucket, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
		Kafka: func(ctx context.Context, _ map[string]string) (*kafka.Client, error) {
			expect.NoError(t, ctx.Err())
			expire()
			return nil, errors.New("the broker's answer")
		},
	})

	expect.Equal(t, len(problems), 2)
	expect.Equal(t, problems[0].Reason, "the broker's answer")
	expect.Contains(t, problems[1].Reason, "not checked: "+c.Path)
}
