package partitiontask

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/sink/checks/ddl"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
	"sluice.io/sluice/worker/sink/sinktask"
)

// watchHeartbeats reports when Debezium's heartbeats in the run's topic cease. Only the run with the first partition does that.
func watchHeartbeats(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket, client *kafka.Client) {
	if !slices.Contains(env.Task.Partitions, 0) {
		return
	}

	name := env.Task.ID.Topic
	topic := &upstreamcheck.SinkTopic{
		Config:     cfg,
		Name:       name,
		Client:     client,
		Lake:       lake,
		Tables:     env.Runner.Tables,
		NewDecoder: func() (connectors.Decoder, error) { return env.Decoder(cfg) },
	}

	watch := &upstreamcheck.Heartbeats{
		Name:       name,
		Topic:      topic,
		Notices:    env.Notices,
		MinSilence: 2 * env.Runner.Options.StallAfter,
		Log:        env.Log,
	}
	env.Polls.Repeat(0, watch.Poll)
}

// watchSchemaChanges reports the migrations that Debezium announces in the run's topic. Only the run with the first partition does that.
func watchSchemaChanges(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket) {
	if cfg.Appends() || !slices.Contains(env.Task.Partitions, 0) {
		return
	}

	watch := &ddl.Watch{
		Config:  cfg,
		Topic:   env.Task.ID.Topic,
		Formats: env.Runner.Options.Formats,
		Lake:    lake,
		Tables:  env.Runner.Tables,
		Topics:  func() []cluster.Topic { return env.Runner.Options.Ownership.Topics(cfg.Name) },
		Notices: env.Notices,
		Log:     env.Log,
	}
	env.Polls.Repeat(0, watch.Poll)
}
