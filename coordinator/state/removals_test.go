package state

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

func TestEachRemovedTopicKeepsTheLastConfigurationThatReadIt(t *testing.T) {
	t.Parallel()
	c := &connector{tasks: map[cluster.TaskID]*task{}}
	for i, topics := range [][]string{{"a", "b", "c"}, nil, {"d"}, {"b", "e"}} {
		c.Config = map[string]string{"version": strconv.Itoa(i)}
		c.addRemoval(topics)
	}

	c.Config = map[string]string{"version": "present"}
	for table, topics := range map[string][]string{"one": {"a", "c"}, "two": {"e", "kept"}} {
		merging := &task{}
		merging.Topics = topics
		c.tasks[cluster.TaskID{Table: table}] = merging
	}

	unplanned := c.Connector
	c.markFinishing()
	planned := c.Connector
	c.endRemovals(func(topic string) bool { return topic == "a" || topic == "d" })

	// Readers keep the earlier values, which must not change.
	for want, view := range map[string]cluster.Connector{
		"3 [a c d b e] []":      unplanned,
		"3 [a c d b e] [a c e]": planned,
		"2 [c b e] [c e]":       c.Connector,
	} {
		if got := fmt.Sprint(len(view.Removals), view.RemovedTopics(), view.FinishingTopics()); got != want {
			t.Errorf("the removals, their topics and the finishing ones are %s, want %s", got, want)
		}
	}

	for topics, want := range map[string]string{"kept c": "0", "e kept": "3", "b": "present", "a": "present"} {
		if got := c.Merging(strings.Fields(topics)).Config["version"]; got != want {
			t.Errorf("a table of %s has the configuration %s, want %s", topics, got, want)
		}
	}
}

func TestCommandsBeginAndEndARemoval(t *testing.T) {
	t.Parallel()

	s := New()
	apply := func(cmd *raftv1.Command) cluster.Connector {
		result, _, err := s.Apply(s.Index()+1, cmd)
		expect.NoError(t, errors.Join(err, result.Err))
		return s.Connectors()[0]
	}

	put := func(topics string, removed ...string) cluster.Connector {
		p := &raftv1.PutConnector{Name: "shop", Config: ConfigToProto(map[string]string{"topics": topics}), RemovedTopics: removed}
		return apply(&raftv1.Command{Body: &raftv1.Command_PutConnector{PutConnector: p}})
	}

	created := put("a,b,c,d")
	expect.Equal(t, []uint64{created.Version, created.Generation}, []uint64{1, 1})
	put("d", "a", "b", "c")
	expect.Prints(t, put("d,e").Removals, "[{map[topics:a,b,c,d] [a b c] []}]")

	merging := TaskToProto(cluster.Task{ID: cluster.TaskID{Kind: cluster.TableTask, Table: "silver/c"}, Topics: []string{"c"}})
	plan := &raftv1.SetTasks{Connector: "shop", Version: 3, Tasks: []*raftv1.Task{merging}, UnfinishedTopics: []string{"a", "c"}}
	expect.Prints(t, apply(&raftv1.Command{Body: &raftv1.Command_SetTasks{SetTasks: plan}}).Removals, "[{map[topics:a,b,c,d] [a c] [c]}]")
}
