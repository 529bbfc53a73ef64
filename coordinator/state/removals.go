package state

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
)

// A *removal* keeps the configuration under which a sink last read some topics, until silver has all their records from bronze.

// Older binaries skip the fields that carry removals. That does not breach D10, since nothing else in the state depends on them.

// addRemoval keeps the present configuration for the topics that the next one does not read.
func (c *connector) addRemoval(topics []string) {
	if len(topics) == 0 {
		return
	}
	c.endRemovals(func(topic string) bool { return slices.Contains(topics, topic) })
	c.Removals = append(c.Removals, cluster.Removal{Config: c.Config, Topics: topics})
}

// endRemovals forgets some removed topics, and the configurations that have no topic left.
func (c *connector) endRemovals(ended func(topic string) bool) {
	var kept []cluster.Removal
	for _, r := range c.Removals {
		r.Topics = slices.DeleteFunc(slices.Clone(r.Topics), ended)
		r.Finishing = slices.DeleteFunc(slices.Clone(r.Finishing), ended)
		if len(r.Topics) > 0 {
			kept = append(kept, r)
		}
	}
	c.Removals = kept
}

// markFinishing records which removed topics have a table task. It is only called when the tasks are those of the present configuration.
func (c *connector) markFinishing() {
	merged := map[string]bool{}
	for _, t := range c.tasks { // The order does not matter for a set.
		for _, topic := range t.Topics {
			merged[topic] = true
		}
	}

	c.Removals = slices.Clone(c.Removals)
	for i, r := range c.Removals {
		c.Removals[i].Finishing = slices.DeleteFunc(slices.Clone(r.Topics), func(topic string) bool { return !merged[topic] })
	}
}
