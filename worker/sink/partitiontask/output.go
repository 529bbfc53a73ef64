package partitiontask

import (
	"context"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/sinktask"
)

// Without bronze, records have no place to wait but Kafka. So the partition readers do not read while a table cannot take their rows.
//
// The Output of a reader's group writes the rows to silver. The Output is nil if the topic has bronze. bronze.ErrReseek makes a reader
// continue from the offset that is stored in the lake.

// waitTick is how often readers that wait show that they are alive.
const waitTick = 250 * time.Millisecond

// recheckInterval returns how often a run asks the lake whether its readers must still wait.
func recheckInterval(lake objstore.Bucket) time.Duration {
	if class.Costs(lake.URL()) {
		return sinktask.RestingPoll / 4
	}
	return waitTick
}

// handOver waits until the topic's progress is in the table that the setting of bronze.enabled calls for.
func handOver(ctx context.Context, readers []*partitionReader) error {
	if len(readers) == 0 {
		return nil
	}

	p := readers[0]
	_, err := waitWhile(ctx, readers, func() (string, error) {
		return p.env.Runner.HandOver(ctx, p.group.Lake, p.cfg, p.topic.Name)
	})
	return err
}

// awaitTables waits while a silver table cannot take the rows of a topic without bronze. If it has waited, it returns bronze.ErrReseek.
func (p *partitionReader) awaitTables(ctx context.Context) error {
	if p.group.Output == nil {
		return nil
	}

	var measuredAt time.Time
	waited, err := waitWhile(ctx, []*partitionReader{p}, func() (string, error) {
		reason, err := p.group.Output.Obstacle(ctx, recheckInterval(p.group.Lake))
		if reason != "" && time.Since(measuredAt) >= lagInterval {
			measuredAt = time.Now()
			p.measureLag(ctx)
		}
		return reason, err
	})
	if err == nil && waited {
		return bronze.ErrReseek
	}
	return err
}

// lagInterval is how often a reader that waits asks for the end of its partition, and lagTimeout limits that request.
const lagInterval, lagTimeout = time.Second, 5 * time.Second

// knownEnd is the end of a partition that no reader follows.
type knownEnd int64

// HighWater returns that end.
func (e knownEnd) HighWater() int64 { return int64(e) }

// measureLag updates the lag of a partition that has no kafka.Reader. It shows how many records depend on Kafka's retention.
func (p *partitionReader) measureLag(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	offsets, err := p.client.Offsets(ctx, p.topic.Name, p.partition)
	if err != nil {
		p.env.Log.Debug("cannot measure the lag of a partition that waits", "partition", p.partition, "error", err)
		return
	}

	writer := p.writer.Load()
	p.trackLag(writer, knownEnd(offsets[p.partition].End), writer.Base())
	p.env.Runner.Statistics.Partition(p.cfg.Name, p.topic.Name, p.partition).Show(writer.Committed())
}

// waitWhile lets some readers wait for as long as there is a reason, which their task shows. That is no stall.
func waitWhile(ctx context.Context, readers []*partitionReader, whyWait func() (string, error)) (waited bool, err error) {
	defer func() {
		for _, p := range readers {
			p.awaited.Store(nil)
		}
	}()

	for {
		reason, err := whyWait()
		if err != nil {
			return waited, err
		}
		if reason == "" {
			return waited, nil
		}

		waited = true
		for until := time.Now().Add(recheckInterval(readers[0].group.Lake)); time.Now().Before(until); {
			for _, p := range readers {
				p.awaited.Store(&reason)
				p.searched.Store(true)
				p.env.Watchdog.Hold(strconv.Itoa(int(p.partition)), time.Now())
			}
			if !delay.Sleep(ctx, waitTick) {
				return waited, ctx.Err()
			}
		}
	}
}

// watchNames raises the notices about misspelt columns that become due while no records arrive.
func watchNames(env *sinktask.TaskRun, group *sinktask.AppenderGroup) {
	if group.Output == nil {
		return
	}

	env.Polls.Repeat(time.Second, func(ctx context.Context) (time.Duration, error) {
		group.CheckNames(ctx, nil)
		return time.Second, nil
	})
}
