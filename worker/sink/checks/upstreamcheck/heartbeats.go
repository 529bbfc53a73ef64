package upstreamcheck

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/internal/notice"
)

const kindHeartbeats = "heartbeats-stopped"

const (
	// missedBeats is the number of intervals without a heartbeat after which a connector counts as stopped.
	missedBeats = 3
	// pollsPerSilence is the number of polls within the shortest silence that is reported, and pollTimeout limits each.
	pollsPerSilence = 12
	pollTimeout     = 30 * time.Second
)

// HeartbeatTopic is a topic that may carry the heartbeats of a Debezium connector.
type HeartbeatTopic interface {
	// Likely reports whether it may. It sends no requests.
	Likely() bool
	// End returns a number that changes whenever Kafka receives a record of the topic.
	End(context.Context) (int64, error)
	// Rhythm describes the newest heartbeats in bronze.
	Rhythm(context.Context) (Rhythm, error)
	// ChangesEnd is like End for the sink's other topics that have a topic prefix.
	ChangesEnd(ctx context.Context, prefix string) (int64, error)
}

// Rhythm describes the heartbeats of a connector. The zero Rhythm means that there are no regular ones.
type Rhythm struct {
	// Prefix is the connector's topic.prefix.
	Prefix   string
	Last     time.Time
	Interval time.Duration
	// LastGap is the time before the last heartbeat.
	LastGap time.Duration
}

// Heartbeats keeps a notice open while the heartbeats in a topic have ceased. It measures the silence at the broker and by its own clock,
// so neither a sink that lags nor a connector's wrong clock raises the notice. It stores nothing, since bronze has the heartbeats.
type Heartbeats struct {
	Name    string
	Topic   HeartbeatTopic
	Notices notice.Reporter
	// MinSilence is the shortest silence that is reported. It leaves a connector the time to restart.
	MinSilence time.Duration
	Log        *slog.Logger

	end     int64
	hasEnd  bool
	silence silence
}

// silence is the time since the last sign of life.
type silence struct {
	since time.Time
	// inherited means that it began before this run, which may therefore report it sooner.
	inherited bool
	// examined reports whether rhythm and changesEnd are set.
	examined   bool
	rhythm     Rhythm
	changesEnd int64
	reported   bool
}

// Poll is an idle.Poll that never fails.
func (h *Heartbeats) Poll(ctx context.Context) (time.Duration, error) {
	if h.Topic.Likely() {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		if err := h.inspect(ctx); err != nil {
			h.Log.Debug("cannot check the heartbeats", "topic", h.Name, "error", err)
			h.silence = silence{since: time.Now()} // the connector may be unable to reach the broker, too
		}
	}
	return h.MinSilence / pollsPerSilence, nil
}

func (h *Heartbeats) inspect(ctx context.Context) error {
	end, err := h.Topic.End(ctx)
	if err != nil {
		return err
	}

	if !h.hasEnd || end != h.end {
		if h.hasEnd {
			h.Notices.Clear(h.key())
		}
		h.silence = silence{since: time.Now(), inherited: !h.hasEnd}
		h.end, h.hasEnd = end, true
		return nil
	}

	s := &h.silence
	switch {
	case time.Since(s.since) < h.MinSilence/3:
		return nil
	case !s.examined:
		return h.examine(ctx)
	case !h.isOverdue():
		return nil
	case !s.reported:
		changesEnd, err := h.Topic.ChangesEnd(ctx, s.rhythm.Prefix)
		if err != nil {
			return err
		}
		if changesEnd != s.changesEnd { // Debezium sends no heartbeats while it takes a snapshot
			*s = silence{since: time.Now()}
			return nil
		}
		s.reported = true
	}

	h.Notices.Raise(h.notice())
	return nil
}

// examine finds out what to expect of the connector.
func (h *Heartbeats) examine(ctx context.Context) (err error) {
	s := &h.silence
	s.rhythm, err = h.Topic.Rhythm(ctx)
	if err == nil && s.rhythm.Interval > 0 {
		s.changesEnd, err = h.Topic.ChangesEnd(ctx, s.rhythm.Prefix)
	}
	s.examined = err == nil
	return err
}

func (h *Heartbeats) isOverdue() bool {
	s := &h.silence
	limit := max(h.MinSilence, missedBeats*s.rhythm.Interval)
	if s.inherited && time.Since(s.rhythm.Last) > limit {
		limit /= 2
	}
	return s.rhythm.Interval > 0 && time.Since(s.since) >= limit
}

// HeartbeatsKey returns the key of the notice about a topic's heartbeats. It names no table, since transforms may send the connector's
// changes to any of the sink's topics.
func HeartbeatsKey(topic string) notice.Key { return notice.Key{Kind: kindHeartbeats, Subject: topic} }

func (h *Heartbeats) key() notice.Key { return HeartbeatsKey(h.Name) }

func (h *Heartbeats) notice() notice.Notice {
	r := h.silence.rhythm
	return notice.Notice{
		Key:            h.key(),
		Standing:       true,
		EndsWithConfig: true,
		Text: fmt.Sprintf("The Debezium connector with the topic prefix %s has sent no heartbeat to %s since %s, after sending one about every "+
			"%v. It has probably stopped, so its tables are not being updated.",
			r.Prefix, h.Name, r.Last.UTC().Format(time.RFC3339), r.Interval.Round(minInterval)),
		Repair: "# Find the connector's NAME and the cause in Kafka Connect, and start Kafka Connect if it does not answer:\n" +
			"# curl 'CONNECT_URL/connectors?expand=status'\n" +
			"# If it is paused or stopped: curl -X PUT CONNECT_URL/connectors/NAME/resume\n" +
			"# Otherwise: curl -X POST 'CONNECT_URL/connectors/NAME/restart?includeTasks=true'\n" +
			"# If the connector or its heartbeats were turned off on purpose, remove the heartbeat topic from this sink.",
	}
}
