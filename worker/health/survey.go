package health

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/watchdog"
)

// survey is what the nodes and brokers have answered in a round. It began before the first question, and ended after the last answer.
type survey struct {
	began, ended time.Time
	reports      reports
	versions     versions
	ends         map[string]topicEnds // by connector
	unplanned    map[string]newTopics // by connector
	hub          *pipe.Hub            // nil without direct sources
}

// ask surveys the nodes and the brokers.
func (ob *Observer) ask(ctx context.Context, began time.Time) (*survey, error) {
	s := &survey{began: began, unplanned: map[string]newTopics{}}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	g := guard.New()
	g.Go(func() (err error) {
		s.reports, err = ob.askNodes(asking)
		return err
	})
	g.Go(func() error { return ob.askBrokers(asking, s) })

	var mu sync.Mutex
	for connector, p := range ob.plans {
		if !p.mayGetTopics() {
			continue
		}

		g.Go(func() error {
			found := ob.findNewTopics(asking, p)
			mu.Lock()
			defer mu.Unlock()

			s.unplanned[connector] = found
			return nil
		})
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}
	s.versions = ob.versionsByLake(ctx, s.reports)
	s.ended = time.Now()
	return s, nil
}

// runOf returns what the owner of a task has reported of its run, or the zero value.
func (s *survey) runOf(w *watch) watchdog.Progress {
	if r := s.reports[w.status.Node]; r != nil {
		return r.Runs[w.status.ID.String()]
	}
	return watchdog.Progress{}
}

// newTopics are the topics that a sink reads, but for which the leader has planned no tasks yet.
type newTopics struct {
	names     []string
	isUnknown bool
}

// mayFeed reports whether one of the topics may belong in the table of a stage.
func (ts newTopics) mayFeed(stage *class.Stage) bool {
	tableOf := stage.Sink.SilverTable
	if stage.Kind == lineage.BronzeClaim {
		tableOf = stage.Sink.ProgressTable
	}
	return ts.isUnknown || slices.ContainsFunc(ts.names, func(topic string) bool { return tableOf(topic) == stage.Path })
}

func (p *plan) lacks(topic string) bool { return !p.planned[topic] && p.sink.Reads(topic) }

// mayGetTopics reports whether a sink may read more topics than it has tasks for.
func (p *plan) mayGetTopics() bool {
	return p.sink != nil && (p.sink.TopicsRegex != "" || slices.ContainsFunc(p.sink.Topics, p.lacks))
}

func (ob *Observer) findNewTopics(ctx context.Context, p *plan) (found newTopics) {
	var topics []kafka.Topic
	client, err := ob.o.Kafka(ctx, p.sink.ConsumerOverride)
	switch {
	case err != nil:
	case p.sink.TopicsRegex != "":
		topics, err = client.MatchingTopics(ctx, p.sink.TopicsRegex)
	default:
		topics, err = client.Topics(ctx, p.sink.Topics...)
	}

	found.isUnknown = err != nil && !errors.Is(err, kafka.ErrAuthorization) // no consumer of the sink can read a denied topic
	for _, topic := range topics {
		if p.lacks(topic.Name) {
			found.names = append(found.names, topic.Name)
		}
	}
	return found
}

// findInputs gives each watch those of the tasks whose output it reads.
func (ob *Observer) findInputs() {
	rs, tables := ob.stages()
	writers := tableWriters{named: map[string][]*watch{}}
	var sources []*watch
	for id, w := range ob.watches {
		w.inputs = nil
		if w.stage != nil {
			writers.add(w)
		} else if ob.plans[id.Connector].writesTopic != nil {
			sources = append(sources, w)
		}
	}

	for topic, ofTopic := range rs {
		writing := slices.DeleteFunc(slices.Clone(sources), func(source *watch) bool {
			return !ob.plans[source.status.ID.Connector].writesTopic(topic.topic)
		})
		for _, w := range ofTopic {
			w.inputs = writing
		}
	}

	for _, w := range tables {
		w.inputs = rs.of(w)
		w.hasForeignInput, w.complete.mayLackInputs = false, false
		if w.stage.Kind != lineage.GoldClaim {
			continue
		}

		for _, path := range w.stage.Tables {
			found := writers.of(w.root + "/" + path)
			w.inputs = append(w.inputs, found...)
			if len(found) == 0 {
				w.hasForeignInput = true
				w.complete.mayLackInputs = w.complete.mayLackInputs || ob.mayBeOfUnloaded(path)
			}
		}
	}
}

// mayBeOfUnloaded reports whether the table at a path may belong to a connector that this node cannot load. One that has failed on all
// nodes gets no new tables, so its tasks tell which it has, unless a stop has cleared them.
func (ob *Observer) mayBeOfUnloaded(path string) bool {
	mayWrite := func(t cluster.TaskStatus) bool {
		if t.ID.Kind == cluster.TableTask {
			return config.PathMatches(t.ID.Table, path)
		}
		return strings.Contains(path, t.ID.Topic)
	}

	return slices.ContainsFunc(ob.unloaded, func(c cluster.ConnectorStatus) bool {
		return c.State != cluster.Failed || len(c.Tasks) == 0 || slices.ContainsFunc(c.Tasks, mayWrite)
	})
}

// tableWriters finds the tasks that write a table by its whole address.
type tableWriters struct {
	named  map[string][]*watch
	ofMany []*watch // their paths have variables
}

func (ws *tableWriters) add(w *watch) {
	address := w.root + "/" + w.stage.Path
	if w.stage.Kind == lineage.SilverClaim && layout.TaskHasManyTables(w.status.ID) {
		ws.ofMany = append(ws.ofMany, w)
	} else {
		ws.named[address] = append(ws.named[address], w)
	}
}

func (ws *tableWriters) of(address string) (found []*watch) {
	if named := ws.named[address]; named != nil {
		return named
	}

	for _, w := range ws.ofMany {
		if path, isInLake := strings.CutPrefix(address, w.root+"/"); isInLake && config.PathMatches(w.stage.Path, path) {
			found = append(found, w)
		}
	}
	return found
}
