package controlplanetest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/controlplane"
)

// Pipeline is a cluster whose statuses the test sets. Like the leader, it keeps the error of Discover as the trace of a connector.
type Pipeline struct {
	*Agreed
	t         *testing.T
	Answers   *controlplane.Connectors
	Statuses  map[string]*cluster.ConnectorStatus
	tasks     map[string][]cluster.Task
	Read      map[string][]cluster.Topic
	Reporters map[string]*notice.List
}

// NewPipeline returns a Pipeline without connectors.
func NewPipeline(t *testing.T, lake objstore.Bucket) *Pipeline {
	p := &Pipeline{
		t:         t,
		Statuses:  map[string]*cluster.ConnectorStatus{},
		tasks:     map[string][]cluster.Task{},
		Read:      map[string][]cluster.Topic{},
		Reporters: map[string]*notice.List{},
	}

	p.Answers, p.Agreed = ConnectorsOf(lake)
	p.Answers.Cluster = p
	return p
}

// Topics implements class.Cluster.
func (p *Pipeline) Topics(name string) []cluster.Topic { return p.Read[name] }

// Tasks implements class.Cluster.
func (p *Pipeline) Tasks(name string) ([]cluster.Task, error) { return p.tasks[name], nil }

// Reporter implements class.Cluster.
func (p *Pipeline) Reporter(name string, _ uint64) notice.Reporter { return p.Reporters[name] }

// Status implements class.Cluster.
func (p *Pipeline) Status(name string) (cluster.ConnectorStatus, error) {
	if s := p.Statuses[name]; s != nil {
		status := *s
		status.Notices = slices.Concat(s.Notices, p.Reporters[name].All())
		return status, nil
	}
	return cluster.ConnectorStatus{}, cluster.ErrNotFound
}

// Add adds a healthy connector.
func (p *Pipeline) Add(c cluster.Connector, tasks ...cluster.Task) {
	status := &cluster.ConnectorStatus{Name: c.Name, State: cluster.Running}
	for _, task := range tasks {
		status.Tasks = append(status.Tasks, cluster.TaskStatus{ID: task.ID, State: cluster.Running})
	}
	p.All = append(p.All, c)
	p.Statuses[c.Name] = status
	p.Reporters[c.Name] = &notice.List{}
	p.tasks[c.Name] = tasks
}

// Remove deletes a connector.
func (p *Pipeline) Remove(name string) {
	p.All = slices.DeleteFunc(slices.Clone(p.All), func(c cluster.Connector) bool { return c.Name == name })
	delete(p.Statuses, name)
	delete(p.tasks, name)
}

// AddSource adds a source whose topics begin with its name.
func (p *Pipeline) AddSource(name string) {
	id := cluster.TaskID{Connector: name, Kind: cluster.PartitionTask, Topic: "progress"}
	p.Add(Configured(name, "PostgresSource database.hostname=127.0.0.1 database.user=app database.dbname=d topic.prefix="+name),
		cluster.Task{ID: id})
	delete(p.All[len(p.All)-1].Config, "lake.url")
}

// AddSink adds a sink with a table for each topic. path is its silver.path.
func (p *Pipeline) AddSink(name, path string, topics ...string) {
	var tasks []cluster.Task
	for _, topic := range topics {
		id := cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: strings.ReplaceAll(path, "${topic}", topic)}
		tasks = append(tasks, cluster.Task{ID: id, Topics: []string{topic}})
		p.Read[name] = append(p.Read[name], cluster.Topic{Name: topic, Partitions: 1})
	}
	p.Add(Configured(name, "LakehouseSink silver.path="+path+" topics="+strings.Join(topics, ",")), tasks...)
}

// AddGold adds the connector of GoldOver.
func (p *Pipeline) AddGold(name, from string) { p.Add(GoldOver(name, from)) }

// Plan plans the gold connectors until their traces have spread through the pipeline.
func (p *Pipeline) Plan() {
	p.t.Helper()
	for changed := true; changed; {
		changed = false
		for _, c := range p.All {
			if c.Config["gold.query"] == "" {
				continue
			}
			_, tasks, err := p.Answers.Discover(p.t.Context(), c)
			if len(tasks) != 1 || errors.Is(err, cluster.ErrInvalid) {
				p.t.Fatalf("%s must keep running whatever its inputs do, but has the tasks %v: %v", c.Name, tasks, err)
			}

			trace := ""
			if err != nil {
				trace = err.Error()
			}
			changed = changed || trace != p.Statuses[c.Name].Trace
			p.Statuses[c.Name].Trace = trace
		}
	}
}

// Want checks that a connector needs attention for a reason that contains all texts. Without texts it must be healthy.
func (p *Pipeline) Want(name string, texts ...string) {
	p.t.Helper()
	want := cluster.HealthOK
	if len(texts) > 0 {
		want = cluster.HealthAttention
	}

	status, _ := p.Status(name)
	health, reason := p.Answers.Graph().Health(status)
	if health != want || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(reason, text) }) {
		p.t.Errorf("%s has the health %s (%q), want %s with %q", name, health, reason, want, texts)
	}
}

// GoldOver returns a gold connector that counts the rows of a FROM clause, and its task.
func GoldOver(name, from string) (cluster.Connector, cluster.Task) {
	c := Configured(name, "LakehouseGold")
	c.Config["gold.query"] = "SELECT count(*) AS n FROM " + from
	return c, cluster.Task{ID: cluster.TaskID{Connector: name, Kind: cluster.TableTask, Table: "gold/" + name}}
}
