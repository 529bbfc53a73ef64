package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/tableio"
)

// tally is a class with one task, which appends a row to a table.
type tally struct{ name, path string }

func init() {
	classes.All = append(classes.All, class.Class{
		Name: "Tally",
		Parse: func(c cluster.Connector, _ config.Defaults) (class.Connector, error) {
			return tally{c.Name, c.Config["path"]}, nil
		},
	})
}

func (c tally) Claims([]string) []lineage.Claim {
	return []lineage.Claim{{Lake: "mem://lake", Path: c.path, Kind: "tally", Key: "path", WayOut: "give path another value"}}
}

func (c tally) Flows(_ []string, tasks []cluster.TaskID) []lineage.Flow {
	return []lineage.Flow{{Output: lineage.Place{Lake: "mem://lake", Path: c.path}, Kind: "tally", Tasks: tasks}}
}

func (c tally) Plan(context.Context, class.Node) ([]cluster.Topic, []cluster.Task, error) {
	return nil, []cluster.Task{{ID: cluster.TaskID{Connector: c.name, Kind: cluster.TableTask, Table: c.path}}}, nil
}

func (c tally) Run(ctx context.Context, t *class.Task) error {
	lake, err := t.Host.Lake(ctx, "mem://lake")
	if err != nil {
		return err
	}
	sc := schema.Schema{Fields: []schema.Field{{Name: "n", Type: schema.Of(schema.Long), Nullable: true}}}
	table, err := t.Host.Tables().OpenOrCreate(ctx, lake, c.path, delta.CreateOptions{Schema: sc})
	if err != nil {
		return err
	}

	b := columnar.NewBuilder(sc)
	b.AppendInt(0, 1)
	file, err := rows.WriteFile(ctx, table.Cached(), "one", sc, func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) },
		rows.WriteOptions{})
	if err != nil {
		return err
	}

	row := tableio.Append{Files: []delta.Add{file}, Steps: []tableio.Step{{App: "sluice/" + c.name + "/rows", From: -1, To: 1}}}
	if _, err := t.Host.Tables().Append(ctx, table, row); err != nil {
		return err
	}
	t.Status.Done(time.Hour)
	t.Status.Waiting("one row is enough")
	<-ctx.Done()
	return nil
}

var configured, connectorsOf = controlplanetest.Configured, controlplanetest.ConnectorsOf

func TestClassOfOnesOwn(t *testing.T) {
	t.Parallel()
	ctx, w := t.Context(), newWorld(t, mem.New("lake"))
	c := configured("t", "Tally path=counts/a")
	cs, _ := connectorsOf(w.lake, c)
	_, tasks, err := cs.Discover(ctx, c)
	if err != nil || len(tasks) != 1 {
		t.Fatalf("%v, %v", tasks, err)
	}

	w.start()
	w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{c}, own(1, tasks...) })
	until(t, "the status says what the task waits for", func() bool {
		s := w.c.status(tasks[0].ID)
		return s.State == cluster.Running && s.Trace == "one row is enough"
	})

	list := must(cs.SelectTables(ctx, apitypes.TableFilter{}))
	if len(list) != 1 || list[0].Kind != "tally" || list[0].Connector != "t" || list[0].Rows != 1 {
		t.Errorf("tables: %+v", list)
	}
	if page, err := cs.Page(ctx, "", "counts/a"); err != nil || page.Kind != "tally" || page.Connector != "t" {
		t.Errorf("page: %+v, %v", page, err)
	}
	if list, err := cs.Offsets(ctx, c); err != nil || list != nil {
		t.Errorf("offsets: %v, %v", list, err)
	}
	if err := cs.Move(ctx, c, nil); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "class Tally") {
		t.Errorf("move: %v", err)
	}
}

// refusal returns why second may not exist beside first, or "". Validation and writes must agree.
func refusal(t *testing.T, first, second string) string {
	t.Helper()
	a, b := configured("a", first), configured("b", second)
	cs, _ := connectorsOf(mem.New("lake"), a)
	err := cs.Validate(t.Context(), b, []cluster.Connector{a})
	if err == nil {
		return ""
	}
	if problems := cs.Check(t.Context(), b.Config); len(problems) != 1 || problems[0].Reason != err.Error() {
		t.Errorf("%s after %s: a write says %v, and validation %v", second, first, err, problems)
	}
	return err.Error()
}

func TestOneWriterForEachTable(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"bronze/r3", "silver/r3"} {
		all := []string{"LakehouseSink topics=r2,r3", "LakehouseSink topics.regex=r[0-9]", "LakehouseGold gold.path=" + path,
			"EventStore events.path=" + path, "Tally path=" + path}
		for _, first := range all {
			for _, second := range all {
				if why := refusal(t, first, second); !strings.Contains(why, " a already ") {
					t.Errorf("%s after %s: %q", second, first, why)
				}
			}
		}
	}

	const model = " events.history=true events.model=" + `{"order":{"events":{"Placed":{}}}}`
	for _, c := range []struct {
		first, second string
		refused       bool
	}{
		{"LakehouseSink topics.regex=r[0-9]", "LakehouseGold gold.path=silver/r33", false},
		{"LakehouseSink topics.regex=r[0-9] silver.enabled=false", "LakehouseGold gold.path=silver/r3", false},
		{"LakehouseSink topics=r3", "LakehouseGold gold.path=./silver//r3/", true},
		{"LakehouseSink topics=r3", "LakehouseGold gold.path=r3 lake.url=mem://lake/silver/", true},
		{"LakehouseSink topics=r3", "LakehouseGold gold.path=silver/r3 lake.url=mem://other", false},
		{"LakehouseSink topics=r3", "LakehouseGold gold.path=bronze/_dead_letters", true},
		{"LakehouseSink topics.regex=.* bronze.path=bronze/${topic}", "LakehouseSink topics=x bronze.path=b/x silver.path=s/x", false},
		{"LakehouseSink topics.regex=r.* silver.path=s/${connector}/${topic}.v1", "LakehouseGold gold.path=s/a/r.x.v1", true},
		{"LakehouseSink topics=r3 silver.path=silver/${schema}.${table}", "LakehouseGold gold.path=silver/orders", true},
		{"LakehouseSink topics=r3 silver.path=silver/${table}", "LakehouseSink topics=r4", false},
		{"LakehouseSink topics=r3 silver.path=${database}/${table}", "LakehouseGold", false},
		{"LakehouseSink topics.regex=r.*", "LakehouseSink topics.regex=s.*", false},
		{"EventStore" + model, "LakehouseGold gold.path=history/a.order", true},
		{"EventStore" + model, "LakehouseSink topics=a.order", true},
		{"EventStore" + model, "EventStore" + model, false},
		{"LakehouseGold", "EventStore events.path=bronze/events.b", true},
	} {
		why := refusal(t, c.first, c.second)
		if strings.Contains(why, " already ") != c.refused || (!c.refused && why != "") {
			t.Errorf("%s after %s: %q", c.second, c.first, why)
		}
	}
}

func TestEveryCommitIsSignalled(t *testing.T) {
	t.Parallel()
	ctx, w := t.Context(), newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.b.Topic("events.crm", 1)
	w.b.Put(&kgo.Record{Topic: "events.crm"}, fact(t, 0, 1, "C1", 1, "Created", `{}`))
	w.start()
	lake, err := w.rt.lakes.get(ctx, "mem://lake")
	if err != nil {
		t.Fatal(err)
	}

	watch := func(path string) (signalled func() bool) {
		news, stop := host{run: &taskRun{runtime: w.rt}}.Watch(lake, []string{path})
		t.Cleanup(stop)
		return func() bool { return len(news) > 0 }
	}
	watched := map[string]func() bool{}
	for _, path := range []string{"bronze/" + topic, "silver/" + topic, "gold/g", "events/crm"} {
		watched[path] = watch(path)
	}

	table := func(connector, path string) cluster.Task {
		return cluster.Task{ID: cluster.TaskID{Connector: connector, Kind: cluster.TableTask, Table: path}, Topics: []string{"events.crm"}}
	}
	other := watch("silver/other")
	w.c.set(func() {
		w.c.conns = []cluster.Connector{connector("c"), configured("g", "LakehouseGold"), configured("crm", "EventStore events.partitions=1")}
		w.c.mine = own(1, partitionTask(0, 0), tableTask(), table("g", "gold/g"), table("crm", "events/crm"),
			cluster.Task{ID: cluster.TaskID{Connector: "crm", Kind: cluster.PartitionTask, Topic: "events.crm", Group: 1}})
	})

	for i := range 2 {
		w.produce(0, i, 1)
		until(t, "the record is in bronze", func() bool { return w.progress(0) > int64(i) })
	}

	for path, signalled := range watched {
		until(t, "a commit to "+path+" is signalled", signalled)
	}

	compacted := watch("bronze/" + topic)
	bronze, err := delta.Open(ctx, lake, "bronze/"+topic)
	if err == nil {
		_, err = optimize.Run(ctx, bronze, optimize.Options{})
	}
	if err != nil || !compacted() || other() {
		t.Errorf("%v; the compaction is signalled: %t, another table: %t", err, compacted(), other())
	}
}

// TestTasksLeaveOtherTables checks the tasks themselves, since a table can appear after the validation.
func TestTasksLeaveOtherTables(t *testing.T) {
	t.Parallel()
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 3)
	w.start()
	w.c.set(func() {
		w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(1, partitionTask(0, 0), tableTask())
	})
	until(t, "silver has the rows", func() bool { return w.tableRows("silver/"+topic) == 3 })
	const taken = "bronze/" + topic
	w.b.Topic("events.e", 1)
	w.b.Put(&kgo.Record{Topic: "events.e"})
	tasks := map[string]cluster.Task{
		"gold.path":   {ID: cluster.TaskID{Connector: "g", Kind: cluster.TableTask, Table: taken}},
		"events.path": {ID: cluster.TaskID{Connector: "e", Kind: cluster.TableTask, Table: taken}, Topics: []string{"events.e"}},
	}

	w.c.set(func() {
		w.c.conns = []cluster.Connector{configured("g", "LakehouseGold gold.path="+taken),
			configured("e", "EventStore events.partitions=1 events.path="+taken)}
		w.c.mine = own(1, tasks["gold.path"], tasks["events.path"],
			cluster.Task{ID: cluster.TaskID{Connector: "e", Kind: cluster.PartitionTask, Topic: "events.e", Group: 1}})
	})

	for key, task := range tasks {
		until(t, "the task with "+key+" fails", func() bool {
			s := w.c.status(task.ID)
			return s.State == cluster.Failed && strings.Contains(s.Trace, "give "+key+" another value")
		})
	}

	if n := w.rows(); n != 3 {
		t.Errorf("the table has %d rows", n)
	}
}
