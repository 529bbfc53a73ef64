package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/sink/sinktask"
)

// The checks in this file concern what the nodes of a cluster agree on.

const (
	// electWithin covers several elections, and a request to a node that does not answer.
	electWithin = 10 * time.Second
	// restFor covers two of the leader's rounds of balancing.
	restFor = 11 * time.Second
)

type member struct {
	ID            string
	Voter, Leader bool
}

// members returns the members that a node knows, or none if it does not answer.
func (m *machine) members() (members []member) {
	_ = m.ask("/sluice/v1/cluster/members", &members)
	return members
}

// leader returns the machine that the operator's node takes for the leader, or nil.
func (c *simCluster) leader() *machine {
	for _, m := range c.process.machine.members() {
		if m.Leader {
			return c.machine(m.ID)
		}
	}
	return nil
}

// machine returns the machine with a name, or nil.
func (c *simCluster) machine(name string) *machine {
	if i := slices.IndexFunc(c.machines, func(m *machine) bool { return m.name == name }); i >= 0 {
		return c.machines[i]
	}
	return nil
}

// watchLeader fails the run if a majority of the voters can reach each other, but has no leader. Nodes that have left are not listed as
// members, so they are no excuse.
func (c *simCluster) watchLeader() {
	sound := c.where((*machine).sound)
	lacksLeader := len(sound) > 0
	for _, m := range sound {
		members := m.members()
		voters := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return !m.Voter })
		present := slices.DeleteFunc(slices.Clone(voters), func(m member) bool { return !c.machine(m.ID).sound() })
		if len(present) <= len(voters)/2 || slices.ContainsFunc(members, func(m member) bool { return m.Leader }) {
			lacksLeader = false
			break
		}
	}

	switch {
	case !lacksLeader:
		c.leaderless = time.Time{}
	case c.leaderless.IsZero():
		c.leaderless = time.Now()
	case time.Since(c.leaderless) > electWithin:
		c.fatal("%v have had a majority for %v, but no leader: %+v", sound, electWithin, sound[0].members())
	}
}

// allHaveTheChanges returns an error unless all nodes list the same connectors, including all acknowledged ones, and have the last
// configuration of the sink.
func (c *simCluster) allHaveTheChanges() error {
	var first []string
	for _, m := range c.enabled() {
		var names []string
		if err := m.ask("/connectors", &names); err != nil {
			return err
		}
		for _, name := range c.acknowledged {
			if !slices.Contains(names, name) {
				return fmt.Errorf("the creation of %s was acknowledged, but %s lists %v", name, m, names)
			}
		}

		slices.Sort(names)
		if first != nil && !slices.Equal(names, first) {
			return fmt.Errorf("%s lists %v, but another node lists %v", m, names, first)
		}
		first = names
		var props map[string]string
		if err := m.ask("/connectors/"+sinkName+"/config", &props); err != nil {
			return err
		}

		for key, value := range c.fixes {
			if props[key] != value {
				return fmt.Errorf("%s=%s was acknowledged, but %s has %q", key, value, m, props[key])
			}
		}
	}

	return nil
}

// assignment is a task as the REST API lists it.
type assignment struct {
	Name, Node, Table string
	Epoch             uint64
}

// assignments returns the tasks of a connector as the operator's node knows them.
func (c *simCluster) assignments(connector string) (tasks []assignment, err error) {
	err = c.try("GET", "/sluice/v1/connectors/"+connector+"/tasks", nil, &tasks)
	return tasks, err
}

// owners returns the assignments of all tasks by name. It returns an error unless each task runs on its owner, and nowhere else.
func (c *simCluster) owners() (map[string]assignment, error) {
	runsOn := map[string][]string{}
	for _, m := range c.enabled() {
		var stats sinktask.Stats
		if err := m.ask("/sluice/v1/stats", &stats); err != nil {
			return nil, err
		}
		for _, t := range stats.Tasks {
			if t.State == cluster.Running {
				runsOn[t.Task.String()] = append(runsOn[t.Task.String()], m.name)
			}
		}
	}

	owners := map[string]assignment{}
	for _, connector := range append([]string{sourceName, sinkName, goldName}, c.moreConnectors...) {
		tasks, err := c.assignments(connector)
		if err != nil {
			return nil, err
		}

		for _, t := range tasks {
			if !slices.Equal(runsOn[t.Name], []string{t.Node}) {
				return nil, fmt.Errorf("%s belongs to %q, but runs on %v", t.Name, t.Node, runsOn[t.Name])
			}
			owners[t.Name] = t
		}
	}

	if len(runsOn) > len(owners) {
		return nil, fmt.Errorf("the nodes run %v, but the tasks are %v", runsOn, owners)
	}
	return owners, nil
}

// awaitRest waits until each task has exactly one owner, and has kept it for a while.
func (c *simCluster) awaitRest() {
	c.await(func() error {
		before, err := c.owners()
		if err != nil {
			return err
		}

		c.wait(restFor)
		after, err := c.owners()
		if err == nil && !maps.Equal(before, after) {
			return fmt.Errorf("tasks keep moving, from\n%v\nto\n%v", before, after)
		}
		return err
	})
	c.checkErased()
}
