package cluster

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestATopicIsFinishedWithTheConfigurationThatLastReadIt(t *testing.T) {
	first, second := map[string]string{"v": "1"}, map[string]string{"v": "2"}
	c := Connector{
		Name:   "shop",
		Config: map[string]string{"v": "3"},
		Removals: []Removal{
			{Config: first, Topics: []string{"a", "b"}, Finishing: []string{"b"}},
			{Config: second, Topics: []string{"c", "d"}, Finishing: []string{"c", "d"}},
		},
	}

	expect.Prints(t, c.RemovedTopics(), "[a b c d]")
	expect.Prints(t, c.FinishingTopics(), "[b c d]")
	expect.Equal(t, c.Merging([]string{"a", "kept"}), c)
	expect.Equal(t, c.Merging([]string{"b", "kept"}), Connector{Name: "shop", Config: first})
	expect.Equal(t, c.Merging([]string{"kept", "d"}), Connector{Name: "shop", Config: second})
}
