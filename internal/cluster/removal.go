package cluster

import "slices"

// When a topic is removed from a sink, bronze may have records that silver lacks. The cluster therefore keeps the former configuration,
// under which a table task *finishes* the topic by merging those records.

// Removal has the topics that one change of a configuration has removed, as long as their tables may lack records that were already read.
// Its fields are shared and must not be changed.
type Removal struct {
	// Config is the last configuration that read the topics.
	Config map[string]string
	Topics []string
	// Finishing are those of Topics whose remaining records a table task is merging.
	Finishing []string
}

// RemovedTopics returns the topics of all removals, in their order.
func (c Connector) RemovedTopics() (topics []string) {
	for _, r := range c.Removals {
		topics = append(topics, r.Topics...)
	}
	return topics
}

// FinishingTopics returns the removed topics whose remaining records are being merged.
func (c Connector) FinishingTopics() (topics []string) {
	for _, r := range c.Removals {
		topics = append(topics, r.Finishing...)
	}
	return topics
}

// Before returns the connector as it was before a removal.
func (c Connector) Before(r Removal) Connector {
	c.Config = r.Config
	c.Removals = nil
	return c
}

// Merging returns the connector with the configuration that applies to a table of some topics. That is a former one while a removed topic
// is being finished.
func (c Connector) Merging(topics []string) Connector {
	for _, r := range c.Removals {
		if slices.ContainsFunc(topics, func(topic string) bool { return slices.Contains(r.Finishing, topic) }) {
			return c.Before(r)
		}
	}
	return c
}
