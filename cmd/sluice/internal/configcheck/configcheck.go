// Package configcheck finds the connectors whose configurations a node cannot load, usually because it is missing a secret.
package configcheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/delay"
	"sluice.io/sluice/internal/ownership"
)

const (
	// minPause limits the work while the cluster changes often, and retryInterval is how soon a changed secret is noticed.
	minPause      = 200 * time.Millisecond
	retryInterval = 3 * time.Second
	// restartTimeout limits the wait for the cluster.
	restartTimeout = 10 * time.Second
)

// Cluster is what a Monitor needs of the coordinator.
type Cluster interface {
	NodeID() string
	// Owned returns all connectors, and a channel that is closed when they may have changed.
	Owned() ([]ownership.Connector, []ownership.Assignment, <-chan struct{})
	Conditions(ctx context.Context) []ownership.Condition
	Status(name string) (ownership.ConnectorStatus, error)
	Restart(ctx context.Context, name string, o ownership.RestartOptions) (ownership.ConnectorStatus, error)
	RestartTask(ctx context.Context, name string, number int) error
}

// Options are the surroundings of a Monitor.
type Options struct {
	Cluster Cluster
	Secrets config.Secrets
	// Parse returns why tasks would refuse a configuration.
	Parse func(ownership.Connector) error
	Log   *slog.Logger
}

// Monitor loads every connector, whether or not the node has tasks of it. Heartbeats carry the result to the leader, which places the
// tasks elsewhere. A failure that all nodes share is the connector's fault, so it makes no node unfit or unready.
//
// The zero value has not checked anything yet. It is safe for concurrent use.
type Monitor struct {
	mu       sync.Mutex
	configs  ownership.Configs
	verdict  verdict
	compared bool // there is a verdict
	admitted bool // the node's start is over, so it stays ready
}

// Run checks the connectors until ctx ends. The node must have caught up with its cluster.
func (m *Monitor) Run(ctx context.Context, o Options) {
	loader := &loader{Options: o}
	same := func(a, b ownership.Connector) bool { return a.Version == b.Version && a.Target == b.Target }

	var checked []ownership.Connector
	var checkedAt time.Time
	for pause := time.Duration(0); delay.Sleep(ctx, pause); pause = minPause {
		connectors, _, changed := o.Cluster.Owned()
		if !slices.EqualFunc(connectors, checked, same) || time.Since(checkedAt) >= retryInterval {
			m.setConfigs(loader.loadAll(connectors))
			m.setVerdict(loader.compare(ctx, connectors))
			loader.restartRecovered(ctx)
			checked = connectors
			checkedAt = time.Now()
		}

		select {
		case <-changed:
		case <-time.After(retryInterval - time.Since(checkedAt)):
		case <-ctx.Done():
		}
	}
}

func (m *Monitor) setConfigs(configs ownership.Configs) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.configs = configs
}

func (m *Monitor) setVerdict(v verdict) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.verdict = v
	m.compared = true
	m.admitted = m.admitted || (!v.anotherLoadsAll && !v.provisional)
}

// AddTo adds the latest results to a node's fitness. A problem with Kafka or the lake remains its reason.
func (m *Monitor) AddTo(f *ownership.Fitness) {
	m.mu.Lock()
	defer m.mu.Unlock()

	configs := m.configs
	f.Configs = &configs
	f.Blocked = slices.Concat(f.Blocked, m.verdict.blocked)
	if f.Fit() && m.verdict.reason != "" {
		f.TasksFail = true
		f.Reason = m.verdict.reason
	}
}

// CheckStart returns why a starting node is not ready, or nil.
func (m *Monitor) CheckStart() error {
	m.mu.Lock()
	defer m.mu.Unlock()

	switch {
	case !m.compared:
		return errors.New("it is still loading the configurations of the connectors")
	case m.verdict.anotherLoadsAll && !m.admitted:
		return errors.New(m.verdict.reason)
	}
	return nil
}

// verdict compares this node with the others. The zero value is that of a node that loads all running connectors.
type verdict struct {
	// reason describes the running connectors that fail here, and are not known to fail on all other nodes. blocked has their tasks.
	reason  string
	blocked []ownership.TaskID
	// anotherLoadsAll reports whether one other node is known to load every running connector.
	anotherLoadsAll bool
	// provisional reports whether a node has not answered, or is still loading.
	provisional bool
}

// compare asks the other nodes what they load, if a running connector fails on this one.
func (l *loader) compare(ctx context.Context, connectors []ownership.Connector) (v verdict) {
	running := ownership.RunningOf(connectors)
	failed := slices.DeleteFunc(slices.Clone(running), func(c ownership.Connector) bool { return l.results[c.Name].cause == "" })
	if len(failed) == 0 {
		return v
	}

	var others []*ownership.Configs
	for _, node := range l.Cluster.Conditions(ctx) {
		configs := node.Fitness.Configs
		switch {
		case node.Node == l.Cluster.NodeID():
		case node.Problem != "", configs.IsBehind(running):
			v.provisional = true
		default:
			others = append(others, configs)
			v.anotherLoadsAll = v.anotherLoadsAll || (configs != nil && configs.CountFailures(running) == 0)
		}
	}

	failed = slices.DeleteFunc(failed, func(c ownership.Connector) bool {
		return !slices.ContainsFunc(others, func(other *ownership.Configs) bool { return !other.Fails(c.Name) })
	})
	for _, c := range failed {
		status, _ := l.Cluster.Status(c.Name) // It is empty if the connector was deleted meanwhile.
		for _, task := range status.Tasks {
			v.blocked = append(v.blocked, task.ID)
		}
	}

	v.reason = l.describe(failed)
	return v
}

// describe returns the reason of a node that cannot load some connectors.
func (l *loader) describe(failed []ownership.Connector) string {
	if len(failed) == 0 {
		return ""
	}

	name := failed[0].Name
	reason := fmt.Sprintf("it cannot load connector %s, and gets none of its tasks: %.500s. Give this node the same variables, files and "+
		"settings as the others", name, l.results[name].cause)
	if len(failed) > 1 {
		reason += fmt.Sprintf(". Its log lists all %d connectors that it cannot load", len(failed))
	}
	return reason
}
