package controlplane_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
)

func TestSinkReportsASourceThatIsMissingOrPaused(t *testing.T) {
	t.Parallel()
	p := controlplanetest.NewPipeline(t, mem.New("lake"))
	errBroker := errors.New("the broker is down")
	p.Answers.Kafka = func(context.Context, map[string]string) (*kafka.Client, error) { return nil, errBroker }
	p.AddSink("sink", "silver/${topic}", "shop.orders")
	p.All[0].Config["transactions.source"] = "shop"

	plan := func() []notice.Notice {
		t.Helper()
		if _, _, err := p.Answers.Discover(t.Context(), p.All[0]); !errors.Is(err, errBroker) {
			t.Fatal(err)
		}
		return p.Reporters["sink"].All()
	}
	if open := plan(); len(open) != 1 || !strings.Contains(open[0].Text, "no source connector") {
		t.Errorf("without the source: %+v", open)
	}

	p.AddSource("shop")
	noMarks := notice.Key{Kind: barrier.KindBehind}
	p.Reporters["sink"].Raise(notice.Notice{Key: noMarks, Text: "the source is disconnected"})
	if open := plan(); len(open) != 1 || open[0].Key != noMarks {
		t.Errorf("with a source that runs: %+v", open)
	}

	p.All[1].Target = cluster.TargetPaused
	p.Statuses["shop"].State = cluster.Paused
	if open := plan(); len(open) > 0 {
		t.Errorf("with a paused source: %+v", open)
	}
	p.Want("sink", "shop", "paused")
}

func TestOnlyTheTablesOfTheSourceWaitForAState(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	p := controlplanetest.NewPipeline(t, lake)
	p.AddSink("sink", "silver/${topic}", "shop.public.orders", "clicks")
	p.All[0].Config["transactions.source"] = "shop"
	p.AddSource("shop")

	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	isPublished := func(*lineage.Writer, lineage.Place, consistent.Table) string { return "" }
	for path, want := range map[string]string{"silver/shop.public.orders": "no consistent state has version 0 yet", "silver/clicks": ""} {
		expect.Must(delta.Create(t.Context(), lake, path, delta.CreateOptions{Schema: columns}))
		for i := range p.Statuses["sink"].Tasks {
			p.Statuses["sink"].Tasks[i].Complete.AsOf = time.Now()
		}

		answer := expect.Must(p.Answers.Completeness(t.Context(), apitypes.CompletenessQuery{Table: path, Version: -1}, isPublished))
		expect.Equal(t, answer.WaitingFor, want, path)
		expect.Equal(t, answer.Complete, want == "", path)
	}
}
