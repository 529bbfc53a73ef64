package connectordir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/connectorfile"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/privacy/reveal"
)

// plan is the difference between the files and the cluster.
type plan struct {
	// current has the cluster's connectors by name.
	current map[string]cluster.Connector
	// puts are the arguments of Cluster.PutFromFile.
	puts    []cluster.Connector
	deletes []cluster.Connector
}

func (p plan) isEmpty() bool { return len(p.puts) == 0 && len(p.deletes) == 0 }

// plan compares the files with the cluster's connectors.
func (s *Syncer) plan(ctx context.Context, c contents, connectors []cluster.Connector) (plan, error) {
	p := plan{current: map[string]cluster.Connector{}}
	for _, k := range connectors {
		p.current[k.Name] = k
	}

	wanted := map[string]bool{}
	for _, d := range c.connectors {
		wanted[d.Name] = true
		old := p.current[d.Name]
		next, err := s.successor(ctx, d, old)
		if err != nil {
			return plan{}, describe(next, err)
		}
		if next.Origin != old.Origin || !maps.Equal(next.Config, old.Config) {
			p.puts = append(p.puts, next)
		}
	}

	for _, k := range connectors {
		if k.Origin.File == "" || wanted[k.Name] {
			continue
		}
		if slices.Contains(c.skipped, k.Origin.File) { // it was truncated, or has a typo
			return plan{}, fmt.Errorf("%s has neither topics nor connector.class any more: correct it, or remove it to delete connector %s",
				k.Origin.File, k.Name)
		}
		p.deletes = append(p.deletes, k)
	}

	return p, nil
}

// successor returns what replaces old, which is the zero value for a new connector. It has the name and the file even with an error.
func (s *Syncer) successor(ctx context.Context, d connectorfile.Definition, old cluster.Connector) (cluster.Connector, error) {
	state := cluster.TargetState(strings.ToUpper(d.Initial))
	next := cluster.Connector{Name: d.Name, Config: d.Config, Version: old.Version, Origin: cluster.Origin{File: d.From, State: state}}
	switch {
	case !slices.Contains([]cluster.TargetState{"", cluster.TargetRunning, cluster.TargetPaused, cluster.TargetStopped}, state):
		return next, fmt.Errorf("initial_state is %q: use RUNNING, PAUSED or STOPPED", d.Initial)
	case old.Name == "":
		next.Target = state
	case old.Origin.File == "": // An adopted connector is past its initial state.
		next.Target = cluster.TargetState(d.State)
	case state == "" && old.Origin.State == cluster.TargetRunning: // That must not end an operator's pause.
	case state != old.Origin.State: // Taking a pause out of the file ends it.
		next.Target = cmp.Or(state, cluster.TargetRunning)
	}

	completed, err := s.Rules.Complete(ctx, d.Config, old.Config)
	if err == nil {
		next.Config = completed
	}
	return next, err
}

// outcome returns the connectors that the cluster has after the plan.
func (p plan) outcome() []cluster.Connector {
	all := maps.Clone(p.current)
	for _, k := range p.deletes {
		delete(all, k.Name)
	}
	for _, k := range p.puts {
		all[k.Name] = k
	}
	return slices.SortedFunc(maps.Values(all), func(a, b cluster.Connector) int { return cmp.Compare(a.Name, b.Name) })
}

// revelations returns a phrase for everything that a plan may reveal.
func (s *Syncer) revelations(ctx context.Context, p plan) []string {
	return reveal.Find(ctx, reveal.Plan{Puts: p.puts, Deletes: p.deletes, Current: p.current, Deleted: s.Cluster.DeletedConnectors()}, s.Rules)
}

// check validates all connectors that the plan writes.
func (s *Syncer) check(ctx context.Context, p plan) error {
	check := s.Rules.Checker(p.outcome())
	var errs []error
	for _, k := range p.puts {
		if err := check(ctx, k); err != nil {
			errs = append(errs, describe(k, err))
		}
	}
	return errors.Join(errs...)
}

// describe adds the file and the name of a connector to an error, and removes its literal secrets, since any reader sees the status.
func describe(k cluster.Connector, err error) error {
	const shortestSecret = 4 // replacing shorter texts would garble the message
	text := err.Error()
	for key, value := range k.Config {
		if len(value) >= shortestSecret {
			text = strings.ReplaceAll(text, value, config.Hide(key, value))
		}
	}
	return fmt.Errorf("%s: connector %s: %s", k.Origin.File, k.Name, text)
}

// carryOut makes the changes of a plan. It deletes first, and repeats failed writes while others succeed, so that a connector can take
// over tables that another one gives up.
func (s *Syncer) carryOut(ctx context.Context, p plan, version string) error {
	for _, k := range p.deletes {
		remove := func() error { return s.Cluster.DeleteFromFile(ctx, k.Name, reveal.ToRemember(k.Config)) }
		if err := s.write(k, "deleted", version, remove); err != nil {
			return err
		}
	}

	for pending := p.puts; len(pending) > 0; {
		var failed []cluster.Connector
		var errs []error
		for _, k := range pending {
			action := "changed"
			if k.Version == 0 {
				action = "created"
			}
			if err := s.write(k, action, version, func() error { return s.Cluster.PutFromFile(ctx, k) }); err != nil {
				failed = append(failed, k)
				errs = append(errs, err)
			}
		}

		if len(failed) == len(pending) {
			return errors.Join(errs...)
		}
		pending = failed
	}

	return nil
}

// write makes one change, unless another node has become the leader, which may be applying a newer version.
func (s *Syncer) write(k cluster.Connector, action, version string, change func() error) error {
	if !s.leads() {
		return errors.New("the leader has changed")
	}
	if err := change(); err != nil {
		return describe(k, err)
	}
	s.Audit.Info("done", "caller", "connectors.dir", "connector", k.Name, "action", action, "file", k.Origin.File, "version", version)
	return nil
}
