package worker

import (
	"context"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// services has the class.Service of each connector whose run offers one. It is a prometheus.Collector.
type services struct{ sync.Map }

func (s *services) get(connector string) class.Service {
	found, _ := s.Load(connector)
	service, _ := found.(class.Service)
	return service
}

// Describe implements prometheus.Collector. It describes nothing, since the metrics are those of the classes.
func (*services) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *services) Collect(out chan<- prometheus.Metric) {
	for _, service := range s.Range {
		for _, m := range service.(class.Service).Metrics() {
			out <- m
		}
	}
}

func (h host) Serve(s class.Service) (stop func()) {
	all, name := &h.run.runtime.services, h.run.connector.Name
	all.Store(name, s)
	return func() { all.CompareAndDelete(name, s) }
}

// noteActive reports the topics of a task that has done some work.
func (r *Runtime) noteActive(id cluster.TaskID) {
	// The task that offers a service is named after one of Sluice's own topics. The other tasks of a sink report theirs.
	topics := []string{id.Topic}
	if s := r.services.get(id.Connector); s != nil && strings.HasPrefix(id.Topic, "_sluice.") {
		topics = s.Topics()
	}
	for _, topic := range topics {
		r.status.active(id.Connector, topic)
	}
}

// AskSource returns the answer of a source's task, as a value that becomes JSON. The error wraps cluster.ErrConflict if the task
// does not run on this node.
func (r *Runtime) AskSource(ctx context.Context, q class.Request) (any, error) {
	s := r.services.get(q.Connector)
	if s == nil {
		return nil, cluster.Errorf(cluster.ErrConflict, "the task of %s is starting or moving; try again in a moment", q.Connector)
	}
	connectors, _, _ := r.opts.Ownership.Owned()
	return s.Answer(ctx, q, connectors)
}
