package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/api"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/controlplane"
)

// sourcesPort answers REST for connectors that read databases, and passes requests on to the node that runs their task.
type sourcesPort struct {
	*controlplane.Connectors
	n *Node
}

var _ api.Sources = sourcesPort{}

// sourceAnswer is the answer to a class.Request.
type sourceAnswer struct {
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
	// Kind is the key of the error in sourceErrors, or empty.
	Kind string `json:"kind,omitempty"`
}

var sourceErrors = map[string]error{"invalid": cluster.ErrInvalid, "not-found": cluster.ErrNotFound, "conflict": cluster.ErrConflict}

// statusTimeout limits the wait for a status, which the task has at hand.
const statusTimeout = 3 * time.Second

// AskSource implements api.Sources.
func (p sourcesPort) AskSource(ctx context.Context, c cluster.Connector, op string, tables []string, id string) (json.RawMessage, error) {
	st, err := p.n.coord.Status(c.Name)
	if err != nil {
		return nil, err
	}

	// A source has only one task.
	serving := max(0, slices.IndexFunc(st.Tasks, func(t cluster.TaskStatus) bool { return t.ID.IsDebeziumTask() }))
	switch {
	case c.Target != cluster.TargetRunning:
		return nil, cluster.Errorf(cluster.ErrConflict, "connector %s is %s: run `sluice connector resume %[1]s` first", c.Name,
			strings.ToLower(string(c.Target)))
	case len(st.Tasks) == 0 || st.Tasks[serving].Node == "" || st.Tasks[serving].State == cluster.Failed:
		return nil, cluster.Errorf(cluster.ErrConflict, "the task of %s is not running: `sluice connector status %[1]s` shows why", c.Name)
	case op == "status" || op == "polled":
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, statusTimeout)
		defer cancel()
	}

	request := class.Request{Connector: c.Name, Op: op, Tables: tables, ID: id}
	a, err := cluster.Call[sourceAnswer](ctx, p.n.coord, st.Tasks[serving].Node, request)
	switch {
	case err != nil:
		return nil, err
	case sourceErrors[a.Kind] != nil:
		return nil, cluster.Errorf(sourceErrors[a.Kind], "%s", a.Error)
	case a.Error != "":
		return nil, errors.New(a.Error)
	}

	return a.Value, nil
}

// answerSource answers a request for a source that runs on this node.
func (n *Node) answerSource(ctx context.Context, q class.Request) (a sourceAnswer, err error) {
	var value any
	if w := n.running.Load(); w != nil {
		value, err = w.AskSource(ctx, q)
	} else {
		err = cluster.Errorf(cluster.ErrConflict, "node %s is starting; try again in a moment", n.o.Settings.NodeID)
	}

	if err == nil {
		a.Value, err = json.Marshal(value)
	}

	if err != nil {
		a.Error = err.Error()
		for name, kind := range sourceErrors {
			if errors.Is(err, kind) {
				a.Kind = name
			}
		}
	}

	return a, nil
}

// serveSources adds the routes and the metrics of sources.
func (n *Node) serveSources() error {
	n.api.ServeSources(sourcesPort{n.connectors, n})
	n.api.ServeStates(api.States{May: anonymousAccess(n.o.Settings), Lake: n.lakes.get})
	n.api.ServeCompleteness(n.completeness)
	n.api.ServeAdoption(adopter{n: n, busy: make(chan struct{}, 1)})
	n.idle = &controlplane.IdleSources{
		Connectors: n.connectors,
		Leads:      func() bool { return n.coord.LeaderInfo().Self },
		Logger:     n.loggers.Logger("worker"),
	}
	if err := n.metrics.Register(n.idle); err != nil {
		return fmt.Errorf("register metrics of sources: %w", err)
	}
	return nil
}
