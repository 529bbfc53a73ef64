package controlplane_test

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/controlplane"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
)

// condition is something that happens to a connector.
type condition struct {
	// apply changes the status. table is how the connector's notices name the table that gold depends on.
	apply func(s *cluster.ConnectorStatus, table string)
	// cause is a word in the reason that a gold table reports, or "" if it stays healthy.
	cause string
}

func inState(state cluster.State) func(*cluster.ConnectorStatus, string) {
	return func(s *cluster.ConnectorStatus, _ string) { s.State = state }
}

func withTask(state cluster.State, trace string) func(*cluster.ConnectorStatus, string) {
	return func(s *cluster.ConnectorStatus, _ string) {
		s.Tasks[0].State = state
		s.Tasks[0].Trace = trace
	}
}

func withNotice(kind, suffix string, dismissed bool) func(*cluster.ConnectorStatus, string) {
	return func(s *cluster.ConnectorStatus, table string) {
		s.Notices = []notice.Notice{
			{Kind: "catalog-incomplete", Table: table},
			{Kind: kind, Table: table + suffix, Dismissed: dismissed},
		}
	}
}

// conditionsWith returns the conditions that any connector can be in, and those of a notice that means that values are missing.
func conditionsWith(kind string) map[string]condition {
	return map[string]condition{
		"healthy":             {inState(cluster.Running), ""},
		"paused":              {inState(cluster.Paused), "paused"},
		"stopped":             {inState(cluster.Stopped), "stopped"},
		"failed":              {inState(cluster.Failed), "failed"},
		"task failed":         {withTask(cluster.Failed, "denied"), "failed"},
		"task stalled":        {withTask(cluster.Running, cluster.TraceStalled+"no progress"), "stalled"},
		"task retries":        {withTask(cluster.Running, "503"), ""},
		"task moves":          {withTask(cluster.Unassigned, ""), ""},
		"task has no input":   {withTask(cluster.Running, cluster.TraceNoInput+"bronze"), ""},
		"harmless notice":     {withNotice("standby-missing", "", false), ""},
		kind:                  {withNotice(kind, "", false), kind},
		kind + " (dismissed)": {withNotice(kind, "", true), ""},
	}
}

// Two databases feed one sink. The gold table daily reads a table of the first, weekly reads daily, and yearly reads weekly.
func shopPipeline(t *testing.T) *controlplanetest.Pipeline {
	p := controlplanetest.NewPipeline(t, mem.New("lake"))
	p.AddSource("crm")
	p.AddSource("shop")
	p.AddSink("sink", "silver/${topic}", "shop.orders", "crm.people")
	p.AddSink("other", "silver/${topic}", "clicks")
	p.AddGold("yearly", "gold.weekly")
	p.AddGold("weekly", "gold.daily")
	p.AddGold("daily", `silver."shop.orders"`)
	p.AddGold("visits", "silver.clicks")
	return p
}

func TestGoldReportsWhatHappensUpstream(t *testing.T) {
	t.Parallel()
	for _, upstream := range []struct {
		name, noticeKind, noticeTable string
		table                         string   // or topic that is not kept up to date
		readers                       []string // all name the connector with the cause
	}{
		{"shop", "source-table-stale", "shop.orders", "the topic shop.orders", []string{"daily", "weekly", "yearly"}},
		{"sink", "value-rescued", "silver/shop.orders", "silver/shop.orders", []string{"daily", "weekly", "yearly"}},
		{"daily", "column-lost", "silver/shop.orders", "gold/daily", []string{"weekly", "yearly"}},
	} {
		conditions := conditionsWith(upstream.noticeKind)
		if upstream.name != "daily" {
			conditions["notice of another table"] = condition{withNotice(upstream.noticeKind, "_old", false), ""}
		}

		for name, c := range conditions {
			t.Run(upstream.name+"/"+name, func(t *testing.T) {
				p := shopPipeline(t)
				status := p.Statuses[upstream.name]
				healthy := *status
				healthy.Tasks = slices.Clone(status.Tasks)
				c.apply(status, upstream.noticeTable)
				p.Plan()
				p.Want("visits")

				for _, reader := range upstream.readers {
					if c.cause == "" {
						p.Want(reader)
					} else {
						p.Want(reader, "connector "+upstream.name, upstream.table, c.cause)
					}
				}

				*status = healthy
				p.Plan()
				for _, reader := range upstream.readers {
					p.Want(reader)
				}
			})
		}
	}
}

func TestGoldIgnoresConnectorsThatItDoesNotDependOn(t *testing.T) {
	t.Parallel()
	p := shopPipeline(t)
	for _, name := range []string{"crm", "other", "yearly"} {
		p.Statuses[name].State = cluster.Failed
	}
	p.Plan()
	p.Want("daily")
	p.Want("weekly")
}

func TestGoldReportsEachTableOfAJoin(t *testing.T) {
	t.Parallel()
	for _, paused := range []string{"shop", "crm", "sink", "other"} {
		p := shopPipeline(t)
		p.AddGold("joined", `silver."shop.orders" o JOIN silver.clicks c ON o.id = c.id JOIN silver."crm.people" p ON p.id = o.id`)
		p.Statuses[paused].State = cluster.Paused
		p.Plan()
		p.Want("joined", "connector "+paused, "paused")
	}
}

func TestReadersLearnThatATopicHasLostItsSource(t *testing.T) {
	t.Parallel()
	for fate, change := range map[string]func(*controlplanetest.Pipeline){
		"is deleted": func(p *controlplanetest.Pipeline) { p.Remove("shop") },
		"now writes different topics": func(p *controlplanetest.Pipeline) {
			i := slices.IndexFunc(p.All, func(c cluster.Connector) bool { return c.Name == "shop" })
			p.All[i].Config["topic.prefix"] = "store"
			p.All[i].Version++
		},
	} {
		p := shopPipeline(t)
		p.AddGold("people", `silver."crm.people"`)
		err := p.Answers.Change("shop", func() error {
			change(p)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		sink, _ := p.Connector("sink")
		controlplane.ClearDeletedSources(p.Answers, p.Answers.Graph(), sink)
		for _, name := range []string{"sink", "daily", "yearly"} {
			p.Want(name, "connector shop", "shop.orders", fate)
		}
		p.Want("people")
		p.Want("other")

		p.Remove("shop")
		p.Answers.Graph() // a connector that is created again has another version, which this cluster does not model
		p.AddSource("shop")
		controlplane.ClearDeletedSources(p.Answers, p.Answers.Graph(), sink)
		p.Want("sink")
		p.Want("yearly")
	}
}

func TestATableThatItsSourceNoLongerReadsIsAbandoned(t *testing.T) {
	t.Parallel()
	lake := mem.New("lake")
	columns := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	for _, path := range []string{"bronze/shop.orders", "silver/shop.orders", "silver/shop.items", "all"} {
		if _, err := delta.Create(t.Context(), lake, path, delta.CreateOptions{Schema: columns}); err != nil {
			t.Fatal(err)
		}
	}

	p := controlplanetest.NewPipeline(t, lake)
	p.AddSource("shop")
	p.AddSink("sink", "silver/${topic}", "shop.orders", "shop.items")
	p.AddSink("joined", "all", "shop.orders", "shop.items") // one of its topics is still written
	p.AddGold("daily", `silver."shop.orders"`)
	p.AddGold("weekly", "gold.daily")
	wantAbandoned := func(when string, want ...string) {
		t.Helper()
		tables, err := p.Answers.SelectTables(t.Context(), apitypes.TableFilter{})
		if err != nil {
			t.Fatal(err)
		}

		var got []string
		for _, table := range tables {
			if !table.Abandoned {
				continue
			}
			got = append(got, table.Path)
			page, err := p.Answers.Page(t.Context(), "", table.Path)
			if err != nil || !page.Abandoned || page.Health != "attention" || !strings.Contains(page.HealthReason, "connector shop") {
				t.Errorf("%s: the page of %s has %+v: %v", when, table.Path, page.Report, err)
			}
		}

		if !slices.Equal(got, want) {
			t.Errorf("%s: the abandoned tables are %q, want %q", when, got, want)
		}
	}

	source := p.Statuses["shop"]
	source.Notices = []notice.Notice{{Kind: "source-table-gone", Table: "shop.orders"}}
	p.Plan()
	p.Want("shop")
	p.Want("sink")
	p.Want("daily", "silver/shop.orders", "no longer reads")
	wantAbandoned("the notice is open", "bronze/shop.orders", "silver/shop.orders")

	source.Notices[0].Dismissed = true
	p.Plan()
	wantAbandoned("the notice is dismissed", "bronze/shop.orders", "silver/shop.orders")
	p.Want("shop")
	p.Want("sink")
	p.Want("daily", "silver/shop.orders", "no longer reads")
	p.Want("weekly", "input-abandoned")

	source.Notices = nil
	p.Plan()
	wantAbandoned("the table is back")
	p.Want("daily")
	p.Want("weekly")
}

func TestEffectOfEachKindOfNotice(t *testing.T) {
	t.Parallel()
	p := shopPipeline(t)
	for _, kind := range append(notice.Kinds(), notice.Kind{Name: "from-a-newer-release", Effect: notice.Rows}) {
		n := notice.Notice{Kind: kind.Name, Table: "silver/shop.orders", Text: kind.Name}
		want := func(connector string, alarmed bool) {
			t.Helper()
			if alarmed {
				p.Want(connector, kind.Name)
			} else {
				p.Want(connector)
			}
		}

		for _, n.Information = range []bool{true, false} {
			p.Reporters["sink"].Raise(n)
			want("sink", kind.Effect != notice.Information && !n.Information)
			want("yearly", kind.Effect == notice.Rows && !n.Information)
		}

		p.Reporters["sink"].Clear(n.Key)
		p.Want("sink")
		p.Want("yearly")
	}
}

func TestATopicCountsAsGoneOnlyForAnUnchangedRunningSink(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		plannedVersions []uint64
		state           cluster.State
		want            int
	}{
		"a new leader":     {nil, cluster.Running, 1},
		"the same version": {[]uint64{1}, cluster.Running, 1},
		"another version":  {[]uint64{0}, cluster.Running, 0},
		"a paused sink":    {nil, cluster.Paused, 0},
	} {
		l := newLakehouse(t)
		l.sink("s", "", "t")
		l.Statuses["s"].State = c.state
		conn, _, err := classes.Parse(l.All[0], l.Answers.Defaults)
		expect.NoError(t, err)

		plan := func(version uint64, found []cluster.Topic) {
			controlplane.NoteGoneTopics(l.Answers, l.Answers.Graph(), cluster.Connector{Name: "s", Version: version}, conn.(class.Selector), found)
		}
		for _, version := range c.plannedVersions {
			plan(version, l.Read["s"])
		}
		plan(1, nil)
		expect.Equal(t, len(l.Reporters["s"].All()), c.want, name)
	}
}
