package kafka

import "context"

// keyedSettings are the settings of a topic that keeps the last record of each key, and removes deleted ones completely
// after a day.
var keyedSettings = []setting{
	{"cleanup.policy", "compact", "the last record of each key must be kept"},
	{"max.compaction.lag.ms", "86400000", "deleted records must be removed within a day"},
	{"unclean.leader.election.enable", "false", "an unclean election discards acknowledged records"},
}

// CreateKeyed creates a topic with one partition that keeps the last record of each key. The error is ErrTopicExists if the topic exists.
func (c *Client) CreateKeyed(ctx context.Context, name string) error {
	return c.createSafe(ctx, name, 1, keyedSettings)
}

// CheckKeyed returns mistakes in the settings of such a topic, as sentences that include the solution. The error is
// ErrUnknownTopic if the topic does not exist.
func (c *Client) CheckKeyed(ctx context.Context, name string) ([]string, error) {
	return c.checkTopic(ctx, name, keyedSettings)
}
