package tabletask

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/sinktask"
)

// closedFolder is a lake in which nothing can be written to a folder.
type closedFolder struct {
	objstore.Bucket
	prefix string
}

func (c *closedFolder) Put(ctx context.Context, key string, data []byte) error {
	if strings.HasPrefix(key, c.prefix) {
		return errors.New("the folder is closed")
	}
	return c.Bucket.Put(ctx, key, data)
}

func (c *closedFolder) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.HasPrefix(key, c.prefix) {
		return errors.New("the folder is closed")
	}
	return c.Bucket.PutIfAbsent(ctx, key, data)
}

// TestHistoryIsForgottenAfterTrouble: a lake that refuses the notes once does not keep the history as it is.
func TestHistoryIsForgottenAfterTrouble(t *testing.T) {
	ctx, b := t.Context(), broker.Start(t)
	b.Topic("events.crm.keys", 1)
	c, err := kafka.Dial(ctx, kafka.Properties{"bootstrap.servers": b.Servers()}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	ring := eventkeys.New(eventkeys.Options{
		Topic:   "events.crm.keys",
		Masters: []string{"the master key of this test and of no other"},
		Client:  func(context.Context) (*kafka.Client, func(), error) { return c, func() {}, nil },
	})
	defer ring.Close()

	if err := ring.Erase(ctx, "customer/C1"); err != nil {
		t.Fatal(err)
	}
	lake := &closedFolder{Bucket: mem.New("lake"), prefix: "history/crm.customer/_sluice/"}
	if _, err := delta.Create(ctx, lake, "history/crm.customer", delta.CreateOptions{
		Schema: schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.String), Nullable: true}}}}); err != nil {
		t.Fatal(err)
	}

	run := &tableRun{
		env:          &sinktask.TaskRun{Runner: &sinktask.Runner{}},
		lake:         lake,
		personalKeys: ring,
		cfg: &config.Sink{
			Name:       "crm",
			Topics:     []string{"events.crm"},
			SilverPath: "history/crm.${table}",
			Raw:        map[string]string{"events.model": `{customer: {personal: [name], events: {Named: {set: "{'name': data.name}"}}}}`},
		},
	}

	f := forgetful{run: run}
	for range 2 {
		if err := f.whenCaughtUp(ctx); err == nil || errors.Is(err, errRestart) {
			t.Fatalf("%v, want the error of the lake", err)
		}
	}

	lake.prefix = "none/"
	if err := f.whenCaughtUp(ctx); !errors.Is(err, errRestart) {
		t.Errorf("%v: the history is not rebuilt", err)
	}
	if s, err := lifecycle.Read(ctx, lake, "history/crm.customer"); err != nil || s.Pending != lifecycle.Rebuild {
		t.Errorf("nobody was asked to: %v", err)
	}
}

func TestAnErasureHasTheOldRowsOfItsReadModelRemoved(t *testing.T) {
	for kind, want := range map[string]bool{eventmodel.ErasedType: true, "Named": false} {
		run, isDue := runOfTwoTopics(), false
		run.cfg.EventKeys = &config.EventKeys{Masters: []string{"a master key"}}
		run.env.Runner.Options.ErasureDue = func() { isDue = true }

		record := &connectors.Record{Topic: "t", Value: fmt.Appendf(nil, `{"event_type":%q}`, kind)}
		batches := batchesOf("bronze/t", 1, packed.Of([]connectors.Change{{Kind: connectors.RowChange, Record: record}}))
		expect.NoError(t, expect.Must(newHooks(t.Context(), run)).afterMerge(t.Context(), batches))
		expect.Equal(t, isDue, want, kind)
		expect.Equal(t, expect.Must(anyObject(t.Context(), run.lake, "")), want, "the lake has a request", kind)
	}
}
