package dev

import (
	"maps"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/worker/sink/sinktask"
)

// These limits keep the directory of `sluice dev` below 1 GB at the default rate, however long it runs.
const (
	// shopVersionsFor replaces the half hour for which versions stay in any case. The shop commits so often that those would take 1.5 GB.
	shopVersionsFor = 2 * time.Minute
	// shopRetention is how long bronze keeps the shop's events, and silver remembers deleted keys.
	shopRetention = time.Hour
	// shopRecords is the number of records that the broker keeps in each partition of the shop's topics.
	shopRecords = 10_000
	// shopRows limits the orders and the customers in the shop's database.
	shopRows = 5_000
	// shopDeadLetters limits the malformed events, since dead letters never expire.
	shopDeadLetters = 5_000
	// shopStoreEvents limits the events in the event store, which never expire either.
	shopStoreEvents = 100_000
)

// shopLimits are the limits of a run. The zero value is for a lake that was begun without them, and keeps everything.
type shopLimits struct{ versionsMax int64 }

// versionsFor returns the value of node.Options.KeepVersionsFor.
func (l shopLimits) versionsFor() time.Duration {
	if l.versionsMax == 0 {
		return 0
	}
	return shopVersionsFor
}

// apply returns the configuration of one of the sample's connectors with the limits.
func (l shopLimits) apply(connector map[string]string) map[string]string {
	if l.versionsMax == 0 {
		return connector
	}
	limited := maps.Clone(connector)
	limited[config.VersionsMaxKey] = strconv.FormatInt(l.versionsMax, 10)
	return limited
}

// applyToSink is apply for the shop's sink, whose events expire as well.
func (l shopLimits) applyToSink(sink map[string]string) map[string]string {
	if l.versionsMax == 0 {
		return sink
	}
	limited := l.apply(sink)
	retention := strconv.FormatInt(shopRetention.Milliseconds(), 10)
	limited["bronze.retention.ms"] = retention
	limited["silver.tombstone.retention.ms"] = retention
	return limited
}

// sayLimits tells the user what the sample keeps.
func (o Options) sayLimits(l shopLimits) {
	if l.versionsMax == 0 {
		o.say("This lake keeps seven days of versions and grows by about 3 GB an hour. Delete %s to start a new lake that stays below 1 GB.",
			o.Data)
		return
	}
	o.say("To limit disk use, tables keep their latest %[1]d versions (versions.max=%[1]d), and the shop's bronze tables their last hour.",
		l.versionsMax)
}

// trimTopics deletes records that bronze has from the embedded broker, except for the last keep of each partition. It does so for the
// topics of the connector owner. If several connectors read a topic, the slowest counts.
func trimTopics(b *devbroker.Broker, topics []sinktask.TopicStats, owner string, keep int64) error {
	type partition struct {
		topic  string
		number int32
	}

	committed := map[partition]int64{}
	trimmed := map[string]bool{}
	for _, t := range topics {
		trimmed[t.Topic] = trimmed[t.Topic] || t.Connector == owner
		for _, p := range t.Partitions {
			key := partition{t.Topic, p.Partition}
			if slowest, ok := committed[key]; !ok || p.Committed < slowest {
				committed[key] = p.Committed
			}
		}
	}

	for p, offset := range committed {
		if !trimmed[p.topic] {
			continue
		}
		if err := b.Trim(p.topic, p.number, offset-keep); err != nil {
			return err
		}
	}
	return nil
}

// storeIsFull reports whether the event store has reached its limit.
func storeIsFull(topics []sinktask.TopicStats) bool {
	events := int64(0)
	for _, t := range topics {
		if t.Connector != storeConnector {
			continue
		}
		for _, p := range t.Partitions {
			events += max(p.Committed, 0)
		}
	}

	return events >= shopStoreEvents
}
