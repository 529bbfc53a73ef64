package sinktask

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/class/sink"
	"sluice.io/sluice/worker/silver"
)

// Topics can have settings of their own (topic.override.<topic>.<key>). A silver table has those of the topics that feed it, which must
// agree. A task whose path depends on rows can have tables with different settings.

// settingsOf returns the configuration of a silver table that some topics feed. Validation cannot foresee all topics of a table.
func (t *tableRun) settingsOf(path string, topics []string) (*config.Sink, error) {
	for _, topic := range topics {
		if p, differ := t.cfg.Disagreement(path, topics[0], topic); differ {
			return nil, commit.Permanent(errors.New(p.Reason))
		}
	}
	return t.cfg.ForTopics(topics...), nil
}

// rebuildIfEmpty returns the error of opening a table. If the table contradicts its settings but has no row to lose, as after a first try
// with a wrong key, it requests a rebuild, which the next run begins. A rebuild whose settings have changed starts over likewise.
func (o *oneTable) rebuildIfEmpty(ctx context.Context, opening error) error {
	misfit, ok := errors.AsType[*silver.Misfit](opening)
	if !ok || o.t.rebuilt[o.path] == rebuildAbandoned {
		return opening
	}
	if o.rebuildDir != "" {
		if err := sink.RepeatRebuild(ctx, o.t.lake, o.path); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s has changed, so the rebuild of %s starts over", errClosed, misfit.Key, o.path)
	}
	t, err := delta.Open(ctx, o.t.lake, o.path)
	if err != nil {
		return err
	}
	if t.Cached().NumFiles() > 0 {
		return opening
	}
	if err := sink.RequestRebuild(ctx, o.t.lake, o.path); err != nil {
		return err
	}
	return fmt.Errorf("%w: %s is empty and %s, so it is rebuilt with the new %s", errClosed, o.path, misfit.Fact, misfit.Key)
}

// digest identifies the settings by which the records of a topic are appended and transformed. Runs with the same digest share
// Appenders and feeds, whichever version of the configuration they began with.
func (u *run) digest(cfg *config.Sink, topic string) uint64 {
	if cfg.Raw["name"] == "" { // made by another class, from keys that it does not have
		return u.version
	}
	return cfg.Digest(topic)
}

// decoders returns a function that provides the decoder for a topic. Topics with the same settings share one.
func (u *run) decoders(cfg *config.Sink) func(topic string) (connectors.Decoder, error) {
	made := map[*config.Sink]connectors.Decoder{}
	return func(topic string) (d connectors.Decoder, err error) {
		own := cfg.For(topic)
		if made[own] == nil {
			made[own], err = u.decoder(own)
			if err != nil {
				return nil, commit.Permanent(fmt.Errorf("topic %s: %w", topic, err))
			}
		}
		return made[own], nil
	}
}

// startTidying starts to vacuum the run's tables, each at the interval of its topics.
func (t *tableRun) startTidying(ctx context.Context) {
	var intervals []time.Duration
	for _, topic := range t.u.task.Topics {
		every := t.cfg.For(topic).SilverVacuumInterval
		if slices.Contains(intervals, every) {
			continue
		}
		intervals = append(intervals, every)
		tables := func() []string { return t.places.due(every) }
		t.u.tidy(ctx, t.cfg, t.lake, tables, every)
	}
}

// topicsOf returns the topics that are known to feed one of many tables.
func (m *manyTables) topicsOf(path string, more ...string) (topics []string) {
	for _, x := range m.t.feeds {
		if _, feeds := m.at[hasFeed(x.path, path)]; x.topic != "" && (feeds || slices.Contains(more, x.path)) {
			topics = append(topics, x.topic)
		}
	}
	return topics
}

// open returns one of many tables, which the bronze tables in feeds have changes for. It returns nil if the table waits for a rebuild.
func (m *manyTables) open(ctx context.Context, path string, feeds []string) (*oneTable, error) {
	if _, waits := m.waiting[path]; waits {
		m.wait(path, feeds)
		return nil, nil
	}
	o := m.tables[path]
	if o != nil && !slices.ContainsFunc(feeds, func(bronze string) bool { _, known := m.at[hasFeed(bronze, path)]; return !known }) {
		return o, nil
	}
	cfg, err := m.t.settingsOf(path, m.topicsOf(path, feeds...))
	if err != nil || o != nil {
		return o, err
	}
	o, err = m.t.open(ctx, path, cfg)
	if misfit := m.t.misfit(err); misfit != nil {
		m.t.noteMisfit(path, misfit)
		m.wait(path, feeds)
		return nil, nil
	}
	if err == nil {
		m.tables[path] = o
	}
	return o, err
}
