package partitiontask

import (
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/sink/sinktask"
)

// toBronzeOffsets changes the offsets of a batch from Kafka's to those of bronze.
func toBronzeOffsets(batch kafka.Batch, base int64) kafka.Batch {
	if base == 0 {
		return batch
	}
	for i := range batch.Records {
		batch.Records[i].Offset += base
	}
	batch.Next += base
	batch.HighWater += base
	return batch
}

// trackLag makes the statistics follow a reader. They count in the offsets of bronze, since those are what silver reports.
func (p *partitionReader) trackLag(writer *bronze.Partition, reader interface{ HighWater() int64 }, base int64) {
	seen := p.env.Runner.Statistics.Partition(p.env.Task.ID.Connector, p.topic.Name, p.partition)
	if base > 0 {
		seen.Show(base) // the offsets that a generation jumps over are not lag
	}

	seen.Follow(writer.Committed, func() int64 {
		end := reader.HighWater()
		if end < 0 {
			return end
		}
		return base + end
	})
}

// recreatedError replaces the text of an error about a recreated topic with one that has the advice for a sink.
type recreatedError struct {
	text  string
	cause error
}

func (e *recreatedError) Error() string { return e.text }
func (e *recreatedError) Unwrap() error { return e.cause }

// canContinue reports whether `sluice connector offsets continue` applies to a connector.
func canContinue(cfg *config.Sink) bool { return sinktask.TracksGaps(cfg) && cfg.Format != events.Name }

func continueAdvice(cfg *config.Sink) string {
	return "To keep the tables and continue at the start of the new topic, run: " + notice.ContinueAdvice(cfg.Name)
}

// withContinueAdvice adds the way out to the error of a sink whose topic has another ID.
func withContinueAdvice(cfg *config.Sink, topic kafka.Topic, err error) error {
	hasOtherID := errors.Is(err, bronze.ErrTopicChanged) || errors.Is(err, kafka.ErrTopicRecreated)
	if !hasOtherID || !canContinue(cfg) {
		return err
	}

	text := fmt.Sprintf("%s: the topic "+phrase.Recreated+", or this is a different Kafka cluster: %s contains the records of a "+
		"topic with a different ID. %s", topic.Name, layout.Of(cfg, topic.Name).RecordsTable(), continueAdvice(cfg))
	return &recreatedError{text: text, cause: err}
}
