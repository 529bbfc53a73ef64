package aggregate

import (
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/eventmodel/ask"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/sys/delay"
)

// deletedBefore reports whether an error means that Kafka has deleted the start of the log, and returns where the log starts.
func deletedBefore(err error) (start int64, is bool) {
	if gone, ok := errors.AsType[*kafka.PartitionError](err); ok && errors.Is(err, kafka.ErrRetentionLoss) {
		return gone.Start, true
	}
	return 0, false
}

// isLost reports whether an error is the answer to a request for deleted events.
func isLost(err error) bool {
	var no *ask.Fault
	return errors.As(err, &no) && no.Reason == ask.Lost
}

// unreadable returns the error of an owner that cannot read the records that follow the saved state.
func (p *Partition) unreadable(err error) error {
	start, is := deletedBefore(err)
	if !is {
		return fmt.Errorf("%w: %w", ErrLog, err)
	}
	return fmt.Errorf("%w: Kafka has deleted the records of %s-%d before offset %d (by retention, or on request), and the state of the "+
		"aggregates cannot be computed without those from offset %d on; %s", ErrLog, p.o.Topic, p.o.Partition, start, p.state.next,
		RestoreAdvice(p.o.Store))
}

// Save has the owner save what it knows in a snapshot soon, since the next one could not read it from the log. It does not wait.
func (p *Partition) Save() { delay.Wake(p.hurry) }
