package partitiontask

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
)

// Some brokers have no topic IDs. Suppose that a sink has read 10 records when its topic is recreated there. The task fails, since the
// partition now ends before offset 10. Once the new topic has 30 records, a restarted task would notice nothing, and skip the first 10. So
// the failure is stored in the table, and lasts until an operator has decided.

// storeShortenedPause is the pause between attempts to store that failure.
const storeShortenedPause = time.Second

// runUnlessShortened is run, but fails if a topic without an ID has ever been found without records that had been read from it.
func (p *partitionReader) runUnlessShortened(ctx context.Context) error {
	if p.topic.ID != "" || !canContinue(p.cfg) {
		return p.run(ctx)
	}
	if err := p.checkNotShortened(ctx); err != nil {
		return err
	}

	err := p.run(ctx)
	if !errors.Is(err, kafka.ErrEndBelow) && !errors.Is(err, kafka.ErrTruncated) {
		return err
	}
	writer := p.writer.Load()
	if writer.Committed() <= writer.Base() {
		return err // The next run starts at the beginning, and skips nothing.
	}

	p.storeShortened(ctx, writer.Base())
	return p.shortenedError(err)
}

func (p *partitionReader) openProgress(ctx context.Context) (*delta.Table, error) {
	return p.env.Runner.Tables.Open(ctx, p.group.Lake, p.cfg.ProgressTable(p.topic.Name))
}

func (p *partitionReader) checkNotShortened(ctx context.Context) error {
	table, err := p.openProgress(ctx)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		return err
	}

	s, err := table.Snapshot(ctx)
	if err != nil {
		return err
	}
	if bronze.WasShortened(s, p.topic.Name) {
		return p.shortenedError(class.BrokerError(kafka.ErrEndBelow))
	}
	return nil
}

// storeShortened stores the failure. It tries until the run ends, since no later run may be able to notice it.
func (p *partitionReader) storeShortened(ctx context.Context, base int64) {
	for {
		table, err := p.openProgress(ctx)
		if err == nil {
			err = bronze.SetShortened(ctx, table, p.topic.Name, base, true)
		}
		if err == nil || errors.Is(err, delta.ErrNotTable) || !delay.Sleep(ctx, storeShortenedPause) {
			return
		}
		p.env.Log.Warn("cannot store that the topic may have been recreated; trying again", "error", err)
	}
}

func (p *partitionReader) shortenedError(cause error) error {
	text := fmt.Sprintf("%s: a partition was found to end before the offset that was already reached, so the topic was probably recreated. "+
		"The broker has no topic IDs that could prove it. If it is still the same topic, stop the connector, and confirm the current offset "+
		"of one partition with `sluice connector offsets set`. %s", p.topic.Name, continueAdvice(p.cfg))
	return &recreatedError{text: text, cause: cause}
}
