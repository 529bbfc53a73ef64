package sinktask

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/internal/evidence"
)

// upstream returns what the audit of a silver table may ask about its topics.
func (u *run) upstream(cfg *config.Sink, lake store.Bucket) *evidence.Topics {
	return &evidence.Topics{Config: cfg, Lake: lake, Formats: u.rt.o.Formats, Kafka: u.rt.host.Kafka}
}

// watchHeartbeats reports when Debezium's heartbeats in the run's topic cease. Only the run with the first partition does that.
func (u *run) watchHeartbeats(cfg *config.Sink, lake store.Bucket, client *kafka.Client) {
	if !slices.Contains(u.task.Partitions, 0) {
		return
	}
	name := u.task.ID.Topic
	topic := &evidence.SinkTopic{Config: cfg, Name: name, Client: client, Lake: lake, Tables: u.rt.tables,
		NewDecoder: func() (connectors.Decoder, error) { return u.decoder(cfg) }}
	watch := &evidence.Heartbeats{Name: name, Topic: topic, Notices: u.notices, MinSilence: 2 * u.rt.o.StallAfter, Log: u.log}
	u.polls.Repeat(0, watch.Poll)
}
