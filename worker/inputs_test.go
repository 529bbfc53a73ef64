package worker

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/source/pipe"
)

// A task whose path has variables writes tables whose names come from the rows, so no configuration names their writer. Any of the
// task's topics may have rows for any of its tables, so each table depends on all of them.
func TestGoldOverATableOfAPathWithVariables(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const template = "silver/${table}"
		lake, task := mem.New("lake"), tableTask()
		task.ID.Table = template
		appendToBronze(t, lake, inserts("orders", 1, 3)...)
		startSimNode(t, lake, sinkEverySecond("silver.path", template)).own(1, task)
		awaitRows(t, lake, "silver/orders", 3)

		for paused, texts := range map[string][]string{
			"c":    {"connector c", "silver/orders", "paused"},
			"shop": {"connector shop", topic, "paused"},
			"crm":  {"connector crm", "crm.people", "paused"},
			"erp":  nil,
		} {
			p := controlplanetest.NewPipeline(t, lake)
			p.AddSource("crm")
			p.AddSource("erp")
			p.AddSource("shop")
			p.AddSink("c", template, "crm.people", topic)
			p.AddGold("daily", "silver.orders")
			p.Statuses[paused].State = cluster.Paused
			p.Plan()
			p.Want("daily", texts...)
		}
	})
}

func TestGoldReportsADeletedWriter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		daily, dailyTask := controlplanetest.GoldOver("daily", `silver."`+topic+`"`)
		appendToBronze(t, lake, inserts("orders", 1, 3)...)
		startSimNode(t, lake, sinkEverySecond(), daily).own(1, tableTask(), dailyTask)
		awaitRows(t, lake, "gold/daily", 1)
		columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
		if _, err := delta.Create(t.Context(), lake, "silver/foreign", delta.CreateOptions{Schema: columns}); err != nil {
			t.Fatal(err)
		}

		p := controlplanetest.NewPipeline(t, lake)
		p.AddSink("c", "silver/${topic}", topic)
		p.Add(daily, dailyTask)
		p.AddGold("weekly", "gold.daily")
		p.AddGold("ofAnotherProgram", "silver.foreign")
		p.AddGold("ofNoTable", "silver.missing")
		p.Plan()

		for name := range p.Statuses {
			p.Want(name)
		}

		p.Remove("c")
		p.Plan()
		p.Want("daily", "connector c", ordersTable, "deleted")
		p.Want("weekly", "connector c", ordersTable, "deleted")

		p.AddSink("successor", "silver/${topic}", topic)
		p.Plan()
		p.Want("daily")
		p.Want("weekly")

		p.Remove("daily")
		p.Plan()
		p.Want("weekly", "connector daily", "gold/daily", "deleted")
	})
}

func TestTopicThatAPatternNoLongerFinds(t *testing.T) {
	t.Parallel()
	br := broker.Start(t)
	br.Topic("r1", 1)
	clients := newClients(slog.New(slog.DiscardHandler), kafka.NewBudget(1<<20))
	defer clients.closeAll()

	p := controlplanetest.NewPipeline(t, mem.New("lake"))
	p.Answers.Kafka = func(ctx context.Context, _ map[string]string) (*kafka.Client, error) {
		client, _, err := clients.get(ctx, kafka.Properties{"bootstrap.servers": br.Servers()})
		return client, err
	}

	sink := configured("sink", "LakehouseSink topics.regex=r[0-9]")
	p.Add(sink)
	p.Read["sink"] = []cluster.Topic{{Name: "r1"}, {Name: "r2"}, {Name: "r3"}, {Name: "r4", ID: pipe.TopicID}, {Name: "unselected"}}
	goneAfterPlan := func() (topics []string) {
		if _, _, err := p.Answers.Discover(t.Context(), sink); err != nil {
			t.Fatal(err)
		}
		for _, key := range p.Reporters["sink"].Keys("topic-gone") {
			topics = append(topics, key.Table)
		}
		return topics
	}

	p.Statuses["sink"].State = cluster.Paused
	if gone := goneAfterPlan(); gone != nil {
		t.Errorf("a paused connector misses %v", gone)
	}

	p.Statuses["sink"].State = cluster.Running
	sink.Version++
	if gone := goneAfterPlan(); gone != nil {
		t.Errorf("a new configuration misses %v, which are topics of the old one", gone)
	}
	if gone := goneAfterPlan(); !slices.Equal(gone, []string{"r2", "r3"}) {
		t.Errorf("the notices are for %v, want r2 and r3", gone)
	}

	p.Read["sink"] = p.Read["sink"][:1]
	br.Topic("r2", 1)
	until(t, "only the notice of the topic that is back ends", func() bool { return slices.Equal(goneAfterPlan(), []string{"r3"}) })
	sink.Config["topics.regex"] = "r[12]"
	sink.Version++
	if gone := goneAfterPlan(); gone != nil {
		t.Errorf("the connector misses %v, which it does not select", gone)
	}
}
