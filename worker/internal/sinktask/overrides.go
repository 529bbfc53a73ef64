package sinktask

import (
	"errors"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/commit"
)

// Topics can have settings of their own (topic.override.<topic>.<key>). A silver table has those of the topics that feed it, which must
// agree. A task whose path depends on rows can have tables with different settings.

// checkSettings returns an error if the topics in some bronze tables have different settings for the table. Validation cannot foresee
// all topics of a table.
func (tb *table) checkSettings(feeds []string) error {
	topics := tb.run.router.topicsOf(feeds)
	for _, topic := range topics {
		if p, differ := tb.run.cfg.Disagreement(tb.path, topics[0], topic); differ {
			return commit.Permanent(errors.New(p.Reason))
		}
	}
	return nil
}

// digest identifies the settings by which the records of a topic are appended and transformed. Runs with the same digest share
// Appenders and feeds, whichever version of the configuration they began with.
func (u *run) digest(cfg *config.Sink, topic string) uint64 {
	if cfg.OfEventStore { // its properties are not in cfg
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
