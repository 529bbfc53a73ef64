package state

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/internal/ownership"
)

func TestEachRemovedTopicKeepsTheLastConfigurationThatReadIt(t *testing.T) {
	t.Parallel()
	c := &connector{tasks: map[ownership.TaskID]*task{}}
	for i, topics := range [][]string{{"a", "b", "c"}, nil, {"d"}, {"b", "e"}} {
		c.Config = map[string]string{"version": strconv.Itoa(i)}
		c.addRemoval(topics)
	}

	c.Config = map[string]string{"version": "present"}
	for table, topics := range map[string][]string{"one": {"a", "c"}, "two": {"e", "kept"}} {
		merging := &task{}
		merging.Topics = topics
		c.tasks[ownership.TaskID{Table: table}] = merging
	}

	unplanned := c.Connector
	c.markFinishing()
	planned := c.Connector
	c.endRemovals(func(topic string) bool { return topic == "a" || topic == "d" })

	// Readers keep the earlier values, which must not change.
	for want, view := range map[string]ownership.Connector{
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
