// Package configcheck finds the connectors whose configurations a node cannot load, usually because it is missing a secret.
// It also compares the salts of a starting node with those that the others are using.
package configcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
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
	Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{})
	Conditions(ctx context.Context) []cluster.Condition
	Status(name string) (cluster.ConnectorStatus, error)
	Restart(ctx context.Context, name string, o cluster.RestartOptions) (cluster.ConnectorStatus, error)
	RestartTask(ctx context.Context, name string, number int) error
}

// Options are the surroundings of a Monitor.
type Options struct {
	Cluster  Cluster
	Defaults config.Defaults
	// Parse returns why tasks would refuse a configuration.
	Parse func(cluster.Connector) error
	Log   *slog.Logger
}

// Monitor loads every connector, whether or not the node has tasks of it. Heartbeats carry the result to the leader, which places the
// tasks elsewhere. A failure that all nodes share is the connector's fault, so it makes no node unfit or unready.
//
// The zero value has not checked anything yet. It is safe for concurrent use.
type Monitor struct {
	mu       sync.Mutex
	configs  cluster.Configs
	verdict  verdict
	compared bool // there is a verdict
	admitted bool // the node's start is over, so it stays ready
}

// Run checks the connectors until ctx ends. The node must have caught up with its cluster.
func (m *Monitor) Run(ctx context.Context, o Options) {
	loader := &loader{Options: o, comparesSaltsUntil: time.Now().Add(saltWindow)}
	same := func(a, b cluster.Connector) bool { return a.Version == b.Version && a.Target == b.Target }

	var checked []cluster.Connector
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

func (m *Monitor) setConfigs(configs cluster.Configs) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.configs = configs
}

func (m *Monitor) setVerdict(v verdict) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.verdict = v
	m.compared = true
	m.admitted = m.admitted || (!v.isOutdone && !v.provisional)
}

// AddTo adds the latest results to a node's fitness. A problem with Kafka or the lake remains its reason.
func (m *Monitor) AddTo(f *cluster.Fitness) {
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
	case m.verdict.isOutdone && !m.admitted:
		return errors.New(m.verdict.reason)
	}
	return nil
}

// verdict compares this node with the others. The zero value is that of a node that can run all running connectors.
type verdict struct {
	// reason describes the running connectors that fail here but not on all other nodes, or that have another salt. blocked has their tasks.
	reason  string
	blocked []cluster.TaskID
	// isOutdone reports whether another node is known to be able to run one of them.
	isOutdone bool
	// provisional reports whether a node has not answered, is still loading, or may be about to report a salt.
	provisional bool
}

// compare asks the other nodes what they load, if a running connector fails on this one or has a salt to compare.
func (l *loader) compare(ctx context.Context, connectors []cluster.Connector) (v verdict) {
	running := cluster.RunningOf(connectors)
	doubtful := slices.DeleteFunc(slices.Clone(running), func(c cluster.Connector) bool {
		return l.results[c.Name].cause == "" && (len(l.results[c.Name].salts) == 0 || time.Now().After(l.comparesSaltsUntil))
	})
	if len(doubtful) == 0 {
		return v
	}

	var others []cluster.Condition
	for _, node := range l.Cluster.Conditions(ctx) {
		switch {
		case node.Node == l.Cluster.NodeID():
		case node.Problem != "", node.Fitness.Configs.IsBehind(running):
			v.provisional = true
		default:
			others = append(others, node)
		}
	}

	for _, c := range doubtful {
		reason, isKnown := l.judge(c.Name, others)
		v.provisional = v.provisional || len(l.results[c.Name].salts) > 0
		if reason == "" {
			continue
		}

		v.reason = cmp.Or(v.reason, reason)
		v.isOutdone = v.isOutdone || isKnown
		status, _ := l.Cluster.Status(c.Name) // It is empty if the connector was deleted meanwhile.
		for _, task := range status.Tasks {
			v.blocked = append(v.blocked, task.ID)
		}
	}

	return v
}

// judge returns why other nodes are better suited to a connector, or "". isKnown is false if they are too old to say what they load.
func (l *loader) judge(connector string, others []cluster.Condition) (reason string, isKnown bool) {
	own := l.results[connector]
	for _, s := range own.salts {
		if user := s.contradictedBy(connector, others); user != "" {
			l.comparesSaltsUntil = time.Now().Add(saltWindow)
			return fmt.Sprintf("it has another salt in %s than node %s uses for connector %s, and gets none of its tasks. Correct the value on "+
				"node %s. To change the salt on purpose, pause the connector, finish the rollout, resume it, and rebuild its masked tables",
				strings.Join(s.references, " and "), user, connector, l.Cluster.NodeID()), true
		}
	}

	others = slices.DeleteFunc(slices.Clone(others), func(o cluster.Condition) bool { return o.Fitness.Configs.Fails(connector) })
	if own.cause == "" || len(others) == 0 {
		return "", false
	}

	reason = fmt.Sprintf("it cannot load connector %s, and gets none of its tasks: %.500s. Give node %s the same variables, files and "+
		"settings as the others. To rename one on purpose, pause the connector, finish the rollout, change its configuration, and resume it",
		connector, own.cause, l.Cluster.NodeID())
	return reason, slices.ContainsFunc(others, func(o cluster.Condition) bool { return o.Fitness.Configs != nil })
}
