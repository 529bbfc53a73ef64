package eventkeys

import (
	"context"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/sys/delay"
)

// Kafka never compacts the segment that it appends to, and starts a new one only when a record arrives that is max.compaction.lag.ms
// newer than the segment's first. So a deleted key leaves a quiet topic only if something is written to it.

// stirKey is the name of what is written: the deletion of a key that no aggregate can have.
var stirKey = recordKey("sluice", eventmodel.KeyID{7: 1})

// settingsPollInterval is the longest interval between two looks at the settings of the topic.
const settingsPollInterval = 30 * time.Second

// stirEvery returns the interval between two records, which is what a deleted key may stay longer than the topic's lag.
func stirEvery(lag time.Duration) time.Duration { return min(max(lag/24, time.Second), time.Hour) }

// Stir writes to the topic now and then until ctx ends, so that Kafka removes deleted keys in time. It reads no keys.
func (r *Ring) Stir(ctx context.Context) {
	var last time.Time
	for pause := time.Second; ; {
		if !delay.Sleep(ctx, pause) {
			return
		}
		var err error
		pause, err = r.stir(ctx, &last)
		if err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("cannot write to the topic with the keys of personal data, so Kafka may keep erased ones longer; trying again",
				"topic", r.o.Topic, "error", err)
		}
	}
}

// stir writes a record if one is due after that at the time last. It returns the time to wait.
func (r *Ring) stir(ctx context.Context, last *time.Time) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, settingsPollInterval)
	defer cancel()
	client, release, err := r.o.Client(ctx)
	if err != nil {
		return settingsPollInterval, err
	}
	defer release()

	lag, err := client.CompactionLag(ctx, r.o.Topic)
	if err != nil {
		return settingsPollInterval, err
	}
	if last.IsZero() && lag > 24*time.Hour {
		r.o.Logger.Warn("max.compaction.lag.ms of the topic with the keys of personal data is more than a day, so Kafka may keep erased keys "+
			"longer: ask your provider when it compacts topics", "topic", r.o.Topic)
	}

	if time.Since(*last) >= stirEvery(lag) {
		if err := client.ProduceEverywhere(ctx, []connectors.Record{{Topic: r.o.Topic, Key: []byte(stirKey)}}); err != nil {
			return settingsPollInterval, err
		}
		*last = time.Now()
	}

	return min(stirEvery(lag), settingsPollInterval), r.sweepKnown(ctx)
}

// sweepKnown deletes the erased keys that the Ring has seen return, as they do when the topic is restored from a backup.
func (r *Ring) sweepKnown(ctx context.Context) error {
	r.topic.Lock()
	defer r.topic.Unlock()
	return r.sweep(ctx)
}
