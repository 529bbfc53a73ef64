package tabletask

import (
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
	"sluice.io/sluice/worker/sink/sinktask"
)

// upstreamChecks returns what the audit of a silver table may ask about its topics.
func upstreamChecks(env *sinktask.TaskRun, cfg *config.Sink, lake objstore.Bucket) *upstreamcheck.Topics {
	return &upstreamcheck.Topics{Config: cfg, Lake: lake, Formats: env.Runner.Options.Formats, Kafka: env.Runner.Host.Kafka}
}
