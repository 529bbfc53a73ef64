package views

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// viewOf returns a view of the schema public. Its columns are written as "name:type".
func viewOf(name, definition string, columns ...string) capture.View {
	v := capture.View{Schema: "public", Name: name, Definition: " " + definition + ";"}
	for _, c := range columns {
		name, typ, _ := strings.Cut(c, ":")
		v.Columns = append(v.Columns, capture.ViewColumn{Name: name, Type: typ})
	}
	return v
}

// shop returns options for a lake in which the table public.orders has a path that does not end with its name.
func shop(t *testing.T) Options {
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Integer)},
		{Name: "placed", Type: schema.Of(schema.Timestamp)}, {Name: "sent", Type: schema.Of(schema.Timestamp)}}}
	if _, err := delta.Create(t.Context(), lake, "silver/orders_v2", delta.CreateOptions{Schema: columns}); err != nil {
		t.Fatal(err)
	}

	return Options{
		DefaultLake: "mem://lake",
		Lake:        func(context.Context, string) (objstore.Bucket, error) { return lake, nil },
		Silver: func(id capture.TableID) (Silver, error) {
			if id.Name == "secrets" {
				return Silver{}, errors.New("not captured")
			}
			return Silver{LakeURL: "mem://lake", Path: "silver/" + id.Name + "_v2"}, nil
		},
	}
}

func plansOf(t *testing.T, o Options, all ...capture.View) []capture.ViewPlan {
	t.Helper()
	plans, err := Plan(t.Context(), capture.Views{
		All:     all,
		Domains: map[string]string{"public.year": "integer"},
		Parents: map[capture.TableID]bool{{Schema: "public", Name: "events"}: true},
	}, o)
	if err != nil || len(plans) != len(all) {
		t.Fatalf("%d plans for %d views, %v", len(plans), len(all), err)
	}
	return plans
}

func TestViewsOnViewsComeLater(t *testing.T) {
	t.Parallel()
	plans := plansOf(t, shop(t),
		viewOf("late", `SELECT times."Order Id" FROM public.times WHERE (times.took > '2 days'::interval)`, "Order Id:integer"),
		viewOf("times", `SELECT (orders.id)::public.year AS "Order Id", (orders.sent - orders.placed) AS took FROM public.orders`,
			"Order Id:public.year", "took:interval"))

	times, late := plans[0], plans[1]
	if times.Table != "gold/times" || late.Table != "gold/late" || !slices.Equal(late.Needs, []string{"public.times"}) {
		t.Fatalf("the plans are %+v", plans)
	}
	if late.Config[config.GoldDialectKey] != "postgres" || late.Config["lake.url"] != "" {
		t.Errorf("the configuration is %v", late.Config)
	}
}

func TestProblems(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"function":  "user-defined function",
		"dependent": "reads the view public.function",
		"hidden":    "not captured",
		"system":    "system catalog",
		"uncopied":  "no table silver/items_v2 yet",
		"constant":  "needs FROM",
		"circle":    "cannot be kept",
		"a_b":       "same name as that of the view public.a b",
		"a b":       "",
		"inherited": "inherit from it",
	}

	for _, plan := range plansOf(t, shop(t),
		viewOf("dependent", "SELECT function.x FROM public.function", "x"),
		viewOf("function", "SELECT public.tax(orders.id) AS x FROM public.orders", "x"),
		viewOf("hidden", "SELECT secrets.x FROM public.secrets", "x"),
		viewOf("system", "SELECT pg_class.oid FROM pg_class", "oid"),
		viewOf("uncopied", "SELECT items.x FROM public.items", "x"),
		viewOf("inherited", "SELECT events.x FROM public.events", "x"),
		viewOf("constant", "SELECT 1 AS x", "x"),
		viewOf("circle", "SELECT circle.x FROM public.circle", "x"),
		viewOf("a b", "SELECT orders.id FROM public.orders", "id"),
		viewOf("a_b", "SELECT orders.id FROM public.orders", "id"),
	) {
		reason := want[strings.TrimPrefix(plan.View, "public.")]
		if !strings.Contains(plan.Problem, reason) || (reason == "") != (plan.Config != nil) {
			t.Errorf("%+v, want the problem %q", plan, reason)
		}
	}
}

func TestExistingConnectors(t *testing.T) {
	t.Parallel()
	o, v := shop(t), viewOf("ids", "SELECT orders.id FROM public.orders", "id")
	o.Connectors = map[string]map[string]string{"ids": plansOf(t, o, v)[0].Config, "sink_ids": {"connector.class": "LakehouseSink"}}
	if plan := plansOf(t, o, v)[0]; !plan.Exists {
		t.Errorf("with its connector: %+v", plan)
	}

	v.Definition = "SELECT orders.id FROM public.orders WHERE (orders.id > 1)"
	for prefix, want := range map[string]string{"": "another query", "sink_": "another connector", "new_": ""} {
		o.Prefix = prefix
		if plan := plansOf(t, o, v)[0]; plan.Exists || !strings.Contains(plan.Problem, want) || (want == "") != (plan.Connector == "new_ids") {
			t.Errorf("with the prefix %q: %+v", prefix, plan)
		}
	}
}
