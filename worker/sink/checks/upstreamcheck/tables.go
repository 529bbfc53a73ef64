package upstreamcheck

import (
	"context"
	"slices"

	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
)

// SilverTables implements upstream.Topics.
func (t *Topics) SilverTables(ctx context.Context, wanted func(topic string) bool) (map[string][]string, error) {
	topics, err := t.withOwnSettings(ctx)
	if err != nil {
		return nil, err
	}

	tables := map[string][]string{}
	for _, topic := range topics {
		path := t.Config.SilverTable(topic)
		if path == "" || !wanted(topic) {
			continue
		}
		if !layout.Of(t.Config, topic).HasManyTables() {
			tables[topic] = []string{path}
			continue
		}

		progress, err := layout.Of(t.Config, topic).Progress(layout.In(ctx, t.Lake))
		if err != nil {
			return nil, err
		}
		if progress != nil {
			tables[topic] = layout.MarkedTables(progress)
		}
	}

	return tables, nil
}

// withOwnSettings returns the topics in which the connector may hide other columns than in the rest. That includes those which it has
// stopped reading, because a list of topics is often changed along with a rename.
func (t *Topics) withOwnSettings(ctx context.Context) ([]string, error) {
	names := t.Config.Overridden()
	if !hiding.UsesPredicates(t.Config) {
		return names, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()

	client, release, err := t.Kafka(ctx, t.Config.ConsumerOverride)
	if err != nil {
		return nil, err
	}
	defer release()

	all, err := client.MatchingTopics(ctx, ".*")
	if err != nil {
		return nil, err
	}
	for _, topic := range all {
		if t.Config.Reads(topic.Name) || hiding.IsSelected(t.Config, topic.Name) {
			names = append(names, topic.Name)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}
