package controlplane

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/sink/checks/dbcheck"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
	"sluice.io/sluice/worker/sink/snapshots"
	"sluice.io/sluice/worker/source/pipe"
)

// This file finds what a table is missing although it has all records that have reached its sink.

// blockingKinds are the kinds of notices that say that rows are missing or stale.
var blockingKinds = strings.Fields(`heartbeats-stopped bronze-gap source-log-lost source-table-stale source-table-incomplete
	source-table-differs snapshot-due rebuild-needed topic-gone source-deleted file-missing events-lost`)

// awaitedNotice describes the nearest notice that must end before a table can be complete, or returns "".
func awaitedNotice(stages []lineage.Stage) string {
	for _, stage := range stages {
		for _, n := range stage.Notices {
			if slices.Contains(blockingKinds, n.Kind) || dbcheck.IsUnpublished(n) {
				return fmt.Sprintf("the notice %s of connector %s must end: %s `%s` shows the fix", n.Kind, stage.Connector, n.Text,
					notice.Command("sluice", "connector", "notices", stage.Connector))
			}
		}
	}
	return ""
}

// addPolls adds to some stages the notices that their sinks have just found in the catalogs of their databases. Debezium sends nothing for
// a migration, so it returns a reason to wait unless each of those polls has begun after until.
func (cs *Connectors) addPolls(ctx context.Context, stages []lineage.Stage, until time.Time) (reason string) {
	for i, stage := range stages {
		if stage.Kind != lineage.SilverClaim {
			continue
		}

		asked := time.Now()
		poll, err := cs.lastPoll(ctx, stage.Writer)
		if err != nil {
			reason = fmt.Sprintf("connector %s must read the catalog of its database: %s", stage.Connector, redact.Text(err))
		} else if poll.Age > 0 && asked.Add(-poll.Age).Before(until) {
			reason = fmt.Sprintf("connector %s must look for migrations in its database, which it does once a minute", stage.Connector)
		}

		for _, n := range poll.Notices {
			if n.NeedsAttention() && !stage.HasDismissed(n.Key) {
				stages[i].Notices = append(stages[i].Notices, n)
			}
		}
	}

	return reason
}

// lastPoll asks a sink about the topics of a flow. It returns the zero value if the sink does not poll, or cannot say when it has.
func (cs *Connectors) lastPoll(ctx context.Context, w *lineage.Writer) (poll dbcheck.Poll, _ error) {
	c, err := cs.Cluster.Connector(w.Connector)
	if err != nil {
		return poll, err
	}
	if sink := cs.streamsOf(c.Name).sink; sink == nil || sink.DebeziumSource() == nil || c.Target != cluster.TargetRunning {
		return poll, nil
	}

	answer, err := cs.AskTask(ctx, c, "polled", w.Topics(), "")
	if errors.Is(err, cluster.ErrInvalid) { // Its node runs the previous release.
		return poll, nil
	}
	if err != nil {
		return poll, err
	}

	err = json.Unmarshal(answer, &poll)
	return poll, err
}

// abandonedUpstream describes an abandoned input of a gold table among some stages, or returns "". It also examines the inputs, since
// the leader raises the notice only when it next plans.
func (cs *Connectors) abandonedUpstream(ctx context.Context, g *lineage.Graph, stages []lineage.Stage) string {
	for _, stage := range stages {
		if stage.Kind != lineage.GoldClaim {
			continue
		}

		found, _ := cs.abandonedInputs(ctx, g, stage.Connector) // An input that cannot be read keeps its notice.
		for _, n := range slices.Concat(stage.Notices, found) {
			if n.Kind == kindInputAbandoned && !stage.HasDismissed(n.Key) {
				return n.Text + " To accept its last rows, run `" + dismissAbandoned(stage.Connector, n.Table) + "`"
			}
		}
	}

	return ""
}

// sinkStreams has the Debezium connectors in front of one configuration of a sink.
type sinkStreams struct {
	version uint64
	stamp   string // as for cachedFlows
	sink    *config.Sink
	catchUp *upstreamcheck.CatchUp
}

// awaitedDebezium returns a time at which Kafka had what the databases in front of some stages had committed before until. While that is
// unknown, it returns the reason.
func (cs *Connectors) awaitedDebezium(ctx context.Context, stages []lineage.Stage, until time.Time) (sent time.Time, reason string) {
	sent = until
	asked := map[string]bool{}
	for _, stage := range stages {
		if asked[stage.Connector] || len(stage.Topics()) == 0 {
			continue
		}
		asked[stage.Connector] = true

		at, why, err := cs.catchUp(ctx, stage.Writer, until)
		if err != nil {
			why = "Debezium's heartbeats cannot be read: " + redact.Text(err)
		}
		reason = cmp.Or(reason, why)
		if at.After(sent) {
			sent = at
		}
	}

	return sent, reason
}

// catchUp is awaitedDebezium for the connector of one flow.
func (cs *Connectors) catchUp(ctx context.Context, w *lineage.Writer, until time.Time) (sent time.Time, reason string, err error) {
	streams := cs.streamsOf(w.Connector)
	if streams.sink == nil {
		return until, "", nil
	}

	var topics []string
	for _, t := range cs.Cluster.Topics(w.Connector) {
		if t.ID != pipe.TopicID {
			topics = append(topics, t.Name)
		}
	}

	isDismissed := func(topic string) bool { return w.HasDismissed(upstreamcheck.HeartbeatsKey(topic)) }
	heartbeats := slices.DeleteFunc(upstreamcheck.HeartbeatTopics(streams.sink, topics), isDismissed)
	if len(heartbeats) == 0 {
		return until, "", nil
	}

	client, err := cs.Kafka(ctx, streams.sink.ConsumerOverride)
	if err != nil {
		return until, "", err
	}
	return streams.catchUp.Sent(ctx, snapshots.Options{Sink: streams.sink, Kafka: client, Formats: cs.Formats}, heartbeats, topics, until)
}

// streamsOf returns what is known about a connector. It has no sink if the connector is of another class, or is invalid.
func (cs *Connectors) streamsOf(name string) *sinkStreams {
	c, err := cs.Cluster.Connector(name)
	if err != nil {
		return &sinkStreams{}
	}

	streams := &sinkStreams{version: c.Version, stamp: cs.cacheStamp(c), catchUp: upstreamcheck.NewCatchUp()}
	stored, _ := cs.streams.Load(name)
	if known, ok := stored.(*sinkStreams); ok && known.stamp == streams.stamp {
		return known
	} else if ok && known.version == c.Version { // Only its references are resolved again.
		streams.catchUp = known.catchUp
	}

	for other := range cs.streams.Range {
		if _, err := cs.Cluster.Connector(other.(string)); err != nil {
			cs.streams.Delete(other)
		}
	}

	if sink, err := config.Parse(c.Named().Config, cs.Defaults.ForTasks()); err == nil {
		streams.sink = sink
	}
	cs.streams.Store(name, streams)
	return streams
}
