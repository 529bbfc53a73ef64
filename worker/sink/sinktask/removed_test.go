package sinktask

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

// otherNodes is a cluster whose tasks all run on other nodes.
type otherNodes struct {
	cluster.Coordinator
	connectors []cluster.Connector
	tasks      []cluster.TaskStatus
}

func (c otherNodes) Connectors() []cluster.Connector { return c.connectors }

func (c otherNodes) Assignments() (all []cluster.Assignment) {
	for _, task := range c.tasks {
		all = append(all, cluster.Assignment{Task: cluster.Task{ID: task.ID}})
	}
	return all
}

func (c otherNodes) Status(name string) (status cluster.ConnectorStatus, err error) {
	status.Tasks = slices.DeleteFunc(slices.Clone(c.tasks), func(task cluster.TaskStatus) bool { return task.ID.Connector != name })
	return status, nil
}

func TestATableWaitsForAnyPartitionTaskOfItsTopics(t *testing.T) {
	task := func(connector, topic string, state cluster.State) cluster.TaskStatus {
		return cluster.TaskStatus{ID: cluster.TaskID{Connector: connector, Kind: cluster.PartitionTask, Topic: topic}, State: state}
	}
	r := &Runner{Options: Options{Ownership: otherNodes{tasks: []cluster.TaskStatus{
		task("other", "ended", cluster.Running),
		task("c", "busy", cluster.Paused),
		task("c", "busy", cluster.Running),
		task("c", "paused", cluster.Paused),
	}}}}

	for list, want := range map[string]struct{ isAppending, isRunning bool }{
		"ended":             {},
		"ended paused":      {isAppending: true},
		"paused busy ended": {true, true},
	} {
		topics := strings.Fields(list)
		isAppending, isRunning := r.IsAppending("c", topics), r.HasRunningPartitions("c", topics)
		if isAppending != want.isAppending || isRunning != want.isRunning {
			t.Errorf("%s: a partition task is assigned: %t, and running: %t", list, isAppending, isRunning)
		}
	}
}

func TestATaskLooksAtItsOwnSinkWhenItEnds(t *testing.T) {
	sink := func(name, topics string, target cluster.TargetState) cluster.Connector {
		props := map[string]string{"connector.class": config.LakehouseClass, "topics": topics, "lake.url": "mem://lake"}
		return cluster.Connector{Name: name, Config: props, Target: target, Version: 2}
	}
	r := &Runner{Options: Options{Ownership: otherNodes{connectors: []cluster.Connector{
		sink("paused", "a,b,c", cluster.TargetPaused),
		sink("running", "b", cluster.TargetRunning),
		sink("stopped", "a,c,d", cluster.TargetStopped),
	}}}}

	for name, want := range map[string]string{"paused": "[] true", "running": "[a c] false", "stopped": "[b] true", "deleted": "[] false"} {
		run := &TaskRun{Runner: r, version: 1, Task: cluster.Task{ID: cluster.TaskID{Connector: name}, Topics: []string{"a", "b", "c"}}}
		if got := fmt.Sprint(run.RemovedTopics(), run.IsResting()); got != want {
			t.Errorf("%s: the removed topics, and whether it rests, are %s, want %s", name, got, want)
		}
	}
}

// loneNode is a node that knows only its own tasks.
type loneNode struct {
	cluster.Standalone
	mine []cluster.Assignment
}

func (n loneNode) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	return nil, n.mine, nil
}

func TestANodeWithoutAClusterWaitsForItsOwnPartitionTasks(t *testing.T) {
	id := cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: "t"}
	r := &Runner{Options: Options{Ownership: loneNode{mine: []cluster.Assignment{{Task: cluster.Task{ID: id}}}}}}
	expect.Equal(t, r.IsAppending("c", []string{"t"}), true)
	expect.Equal(t, r.HasRunningPartitions("c", []string{"t"}), false)
}

func TestTheOnlyConnectorOfAClusterCanLoseATopic(t *testing.T) {
	props := map[string]string{"connector.class": config.LakehouseClass, "topics": "a", "lake.url": "mem://lake"}
	r := &Runner{Options: Options{Ownership: otherNodes{connectors: []cluster.Connector{{Name: "c", Config: props, Version: 2}}}}}
	run := &TaskRun{Runner: r, version: 1, Task: cluster.Task{ID: cluster.TaskID{Connector: "c"}, Topics: []string{"a", "b"}}}
	expect.Equal(t, run.RemovedTopics(), []string{"b"})
}
